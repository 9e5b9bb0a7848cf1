"""Saving a package changes no installed file, with GNU's ``cp`` and with that of uutils, which Ubuntu 26.10 has."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.lab.images.image import cache_dir, debootstrapped, lay_image, lift_image, made_once
from nanny_ops.patch_scripts.assembled import assembled
from tests.integration.apt_vendor import install
from tests.integration.debian_root import Root
from tests.integration.downgrades.saved import Package, back_to, shell, succeed, update
from tests.support.containers import need_real_containers

pytestmark = pytest.mark.lxc


def image() -> Path:
    """Return a Debian 14 with both implementations; the uutils of earlier Debians are too old to show the fault."""
    place = cache_dir(dict(os.environ)) / "uutils-forky"
    return made_once(place, lambda root: debootstrapped(root, "forky", "", ("rust-coreutils",)))


@pytest.fixture(params=["GNU", "uutils"])
def guest(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Root]:
    need_real_containers()
    root = Root(tmp_path / "root", ["sh"])
    lay_image(image(), root.path)
    try:
        (root.path / "root/apt.sh").write_bytes(assembled("apt.sh"))
        shell(root, "rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")
        if request.param == "uutils":
            shell(root, "ln -sf coreutils /usr/bin/cp")
        assert request.param in shell(root, "/bin/cp --version")
        yield root
    finally:
        lift_image(root.path)


def test_a_saved_package_and_its_installed_files_keep_their_modes(guest: Root) -> None:
    paths = ("/bin/setuid", "/usr/lib/app/shared", "/var/lib/app/private")
    install(guest, Package("app", "1", files=dict.fromkeys(paths, "1")))
    # The link in /srv shows what has happened to an installed file before the update replaced it.
    shell(
        guest,
        """chmod 4755 /bin/setuid; chmod 666 /usr/lib/app/shared
        chown -R news:news /var/lib/app; chmod 700 /var/lib/app
        ln /usr/lib/app/shared /srv; printf secret >/srv/secret; chmod 600 /srv/secret
        ln -s ../../../srv/secret /usr/lib/app/link; echo /usr/lib/app/link >>/var/lib/dpkg/info/app.list""",
    )
    look = f"stat -c '%n %a %U %F' {' '.join(paths)} /var/lib/app /usr/lib/app/link /usr/bin /srv/s*"
    before = shell(guest, look)
    succeed(guest, back_to(update(guest, Package("app", "2", files={paths[0]: "2"}))))
    assert shell(guest, look) == before
