"""Debian's update of PHP under a real Apache that is reloaded halfway, as the package of a web application does."""

import lzma
from pathlib import Path

import msgspec
import pytest

from benchmarks._verdicts.server_image import wordpress_image
from tests.machines.server_guest import server_guest
from tests.unit.machine.procedure.health.test_permanent_errors import check_php_update

pytestmark = pytest.mark.lxc

#: Not each update of PHP has modules that the old process cannot load, so one module is away during the reload too.
UPDATE = """cd /srv/debian
for name in $(dpkg-query -W -f '${source:Package} ${Package}\\n' | sed -n 's/^php8.2 //p'); do
    ls -v "$name"_*.deb | tail -n 1
done | xargs dpkg --unpack
module=$(echo /usr/lib/php/*/calendar.so)
mv "$module" /root; systemctl reload apache2
within 60 awk '/resuming normal/ { starts++ } END { exit starts < 2 }' /var/log/apache2/error.log
mv /root/calendar.so "$module"; sleep 1
dpkg --configure -a; systemctl restart apache2
"""


def test_only_the_errors_of_the_last_start_count(tmp_path: Path) -> None:
    with server_guest(tmp_path, "start apache2", wordpress_image) as guest:
        before = guest.read()
        guest.sh(UPDATE)
        healthy = guest.read(before)
        guest.sh("rm /usr/lib/php/*/ftp.so; systemctl restart apache2; curl -s localhost")
        looks = [before, healthy, guest.read(before)]
    # Copy this file to tests/recorded to renew the recording.
    (tmp_path / "php-update-looks.json.xz").write_bytes(lzma.compress(msgspec.json.encode(looks)))
    check_php_update(*looks)
