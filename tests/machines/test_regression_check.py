"""The days after a patch in a real container; Proxmox VE is a stand-in, and faults are put into Debian packages."""

import time
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.diagnosis import failure_cause
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.investigation import patch_reading
from nanny_ops.machine.procedure import target_network
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import stops, tracking
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.regression import ENDED, UNUSED
from tests.machines.server_guest import ServerGuest, server_guest
from tests.support.machines.regression_image import regression_image
from tests.unit.machine.procedure.regressions.week import Week

pytestmark = pytest.mark.lxc

SETUP = r"""
echo Welcome | write /usr/share/site/index.html
write /usr/share/site/notes/index.php <<'END'
<?php
require "smarty3/Smarty.class.php";
(new Smarty)->setCompileDir("/tmp")->display("string:Notes");
END
echo opcache.enable=0 >/etc/php/8.2/fpm/conf.d/off.ini
nginx_site 'location ~ \.php$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; }'
echo 'root /usr/share;' >/etc/nginx/conf.d/shared.conf
printf '#!/bin/sh\ncd /opt/export\nexec ./convert\n' | write /opt/export/run 755
printf '#!/bin/sh\necho "{}" | nice jq . > /srv/exported 2>&1\n' | write /opt/export/convert 755
printf '#!/usr/bin/env python3\nimport os, yaml\n' | write /usr/local/bin/report 755
echo '0 0 30 2 * root /usr/local/bin/report' >/etc/cron.d/report
own_unit export.service '[Service]' Type=oneshot ExecStart=/opt/export/run
own_unit export.timer '[Timer]' OnActiveSec=1d '[Install]' WantedBy=timers.target
mkdir /mnt/small; mount -t tmpfs -o size=64k small /mnt/small
for name in absent denied; do echo {} | write /srv/input/$name; done
echo Offer >/usr/share/site/offer.html
job() {
    own_unit $1.timer '[Timer]' OnActiveSec=1d '[Install]' WantedBy=timers.target
    printf '#!/bin/sh\npython3 /usr/local/bin/report\n%s\n' "$2" | write /usr/local/bin/$1 755
    own_unit $1.service '[Service]' Type=oneshot User=nobody ExecStart=/usr/local/bin/$1
}
job absent 'cat /srv/input/absent'
job denied 'cat /srv/input/denied'
job edited true
job full 'cp /etc/passwd /mnt/small && rm /mnt/small/passwd'
job peer 'curl -fsS "$(cat /tmp/peer)"'; echo http://localhost/ >/tmp/peer
start php8.2-fpm nginx memcached cron {export,absent,denied,edited,full,peer}.timer
mkdir /srv/new; cd /srv/new
for name in smarty3 jq python3-yaml memcached; do
    dpkg-deb --raw-extract "$(ls $DEBS/${name}_*.deb | head -n 1)" $name
    sed -i 's/^Version: .*/Version: 99/; /^Depends/s/ (= [^)]*)//' $name/DEBIAN/control
    dpkg-deb -Znone --build $name $name.sound
done
sed -i 's/this->_execute(/this->_execute broken(/' smarty3/usr/share/php/smarty3/*/smarty_internal_templatebase.php
cp /bin/false jq/usr/bin/jq
for name in */; do sed -i 's/^Version: .*/Version: 100/' $name/DEBIAN/control; dpkg-deb -Znone --build ${name%/}; done
"""
#: The pauses keep the events apart from the checks, since logs have whole seconds.
DAY = """
sleep 3
for turn in 1 2 3 4 5 6; do
    ask http://localhost/notes/ http://localhost/offer.html || true
    ask --user-agent scanner "http://localhost/$RANDOM.php" "http://localhost/notes/?turn=$turn" || true
done
systemctl start export absent denied edited full peer || true
sleep 2
"""
#: Each of these fails at its first use after the patch, and each job imports an updated module.
TROUBLES = """
rm /srv/input/absent /usr/share/site/offer.html; chmod 600 /srv/input/denied; echo false >>/usr/local/bin/edited
cat /dev/zero >/mnt/small/filler || true; echo http://localhost:9/ >/tmp/peer
"""
QUOTES = {
    "absent.service": "/srv/input/absent: No such file",
    "denied.service": "/srv/input/denied: Permission denied",
    "edited.service": "",
    "full.service": "space left on device",
    "peer.service": "Failed to connect",
    "GET /offer.html": "offer.html",
    "memcached.service": "",
}
UPDATES = ("smarty3", "jq", "python3-yaml", "memcached")
REQUEST, JOB, CACHE = "GET /notes/", "export.service", "memcached.service"


class RealWeek(Week):
    """Its jobs run in the container, and skip their pauses."""

    def __init__(self, directory: Path, guest: ServerGuest) -> None:
        super().__init__(directory)
        self.guest = self.play.target = guest

    def context(self, plan: Plan, **job: object) -> JobContext:
        skipped = self.play.time
        pace = Pace(lambda: time.monotonic() + skipped.now, skipped.sleep)
        return replace(super().context(plan, **job), pace=pace)

    def install(self) -> list[dict[str, str]]:
        self.guest.sh("dpkg --install /srv/new/*.deb; touch /usr/share")
        return [{"name": name, "version": "100"} for name in UPDATES]


def the_patch_ends_and_lists_the_users_of_its_updates(week: RealWeek) -> None:
    week.guest.sh(DAY)
    report = week.run_patch(week.install)
    # The health check requests the frequent paths, and so sees one of the failures at once.
    failure = "page http://127.0.0.1/notes/ gave status 200 and now gives status 500."
    assert (report.watch.result, report.watch.reason) == ("degraded", failure)
    used = {one.service: (one.is_job, one.packages) for one in report.service_updates}
    assert used[JOB] == (True, ["jq"])
    assert used["cron:/usr/local/bin/report"] == (True, ["python3-yaml"])
    assert used["php8.2-fpm.service"] == (False, ["smarty3"])
    assert used[CACHE] == (False, ["memcached"])
    assert "cron.service" not in used


def a_service_that_the_admin_has_stopped_is_no_regression(week: RealWeek) -> None:
    week.guest.sh("systemctl stop memcached; nginx -s stop; while systemctl -q is-active nginx; do sleep 0.2; done")
    assert [one for one in week.firm().values() if one.signal != "error_line"] == []
    week.guest.sh("systemctl start memcached nginx")


def only_a_file_that_cannot_be_loaded_is_a_cause_although_the_old_logs_are_gone(week: RealWeek) -> None:
    week.guest.sh(": >/var/log/nginx/access.log; journalctl --rotate; sleep 2; journalctl --vacuum-time=1s")
    week.guest.sh(TROUBLES + DAY)
    week.guest.sh(
        "echo --unknown >>/etc/memcached.conf; systemctl kill memcached; within 90 systemctl is-failed memcached"
    )
    recent = patch_reading.compared(week.guest, week.period(), week.play.now())
    found = week.firm()
    causes = {subject: cause for subject, one in found.items() if (cause := failure_cause.direct(one))}
    assert REQUEST in causes, found[REQUEST]
    assert {one.name for cause in causes.values() for one in cause.updates} == {"smarty3"}, causes
    assert "jq" in [one.name for one in found[JOB].suspects]
    assert "jq" not in [one.name for one in found[REQUEST].suspects]
    assert {found[REQUEST].key, found[JOB].key} <= set(recent.current)
    assert "turn=" not in str(week.period())
    assert week.guest.sh("systemctl is-failed memcached") == "failed"


def everyday_troubles_are_reported_with_their_errors(week: RealWeek) -> None:
    found = week.firm()
    for subject, words in QUOTES.items():
        assert words in found[subject].quote
    assert "/etc/memcached.conf" in [one.name for one in found[CACHE].later_changes]
    assert "/usr/local/bin/edited" in [one.name for one in found["edited.service"].later_changes]


def the_symptoms_end_once_the_old_versions_are_used(week: RealWeek) -> None:
    week.guest.sh("dpkg --install /srv/new/{smarty3,jq}.sound")
    found = week.firm()
    assert [found[subject].state for subject in (REQUEST, JOB)] == [UNUSED, UNUSED]
    week.guest.sh("sed -i '$d' /etc/memcached.conf; systemctl reset-failed")
    week.guest.sh(f"dpkg --install /srv/new/memcached.sound; systemctl start memcached\n{DAY}")
    found = week.firm()
    assert {found[subject].state for subject in (REQUEST, JOB, CACHE)} == {ENDED}


def test_regressions_are_found_by_day_and_end_with_their_repair(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with server_guest(tmp_path, SETUP, regression_image) as guest:
        monkeypatch.setattr(target_network, "_pid", lambda _context: guest.container.pid())
        monkeypatch.setattr(stops, "STARTUP", 1)
        monkeypatch.setattr(tracking, "MAX_SEARCHES", 30)  # its troubles all come at once
        week = RealWeek(tmp_path / "node", guest)
        the_patch_ends_and_lists_the_users_of_its_updates(week)
        a_service_that_the_admin_has_stopped_is_no_regression(week)
        only_a_file_that_cannot_be_loaded_is_a_cause_although_the_old_logs_are_gone(week)
        everyday_troubles_are_reported_with_their_errors(week)
        the_symptoms_end_once_the_old_versions_are_used(week)
