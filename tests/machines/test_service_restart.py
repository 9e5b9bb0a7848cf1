"""Services that use a replaced library, with the real systemd and apt."""

import os
from pathlib import Path

import pytest

from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.images.deb import Deb, build
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.packages.note import read
from nanny_ops.machine.procedure.health.remedy import restart
from nanny_ops.patch_scripts.assembled import assembled
from tests.machines.conftest import need_machines

pytestmark = pytest.mark.machine

#: Each service sleeps with a copy of a library of the system loaded, which the package nanny-demo-shared owns.
SET_UP = r"""set -e
library=/usr/lib/libshared.so.1
dpkg -i /root/shared.deb
cd /etc/systemd/system
cp -L /usr/lib/*/libz.so.1 $library
for name in named unnamed stopped midnight; do printf '[Service]\nExecStart=/bin/sleep 999\n' >$name.service; done
printf '[Service]\nExecStart=/usr/bin/tail -f /dev/null\n' >listed.service
mkdir -p /etc/needrestart; echo '$nrconf{blacklist} = [qr(^/usr/bin/tail$)];' >/etc/needrestart/needrestart.conf
for name in web picky mine corosync once base db dhcpcd; do
    printf '[Service]\nEnvironment=LD_PRELOAD=%s\nExecStart=/bin/sleep 999\n' $library >$name.service
done
echo 'ExecStartPre=/usr/bin/test ! -e /run/replaced' >>picky.service
echo 'Type=oneshot' >>once.service
printf '[Unit]\nRequires=base.service\n' >>corosync.service
printf '[Unit]\nBindsTo=db.service\n' >>mine.service
systemctl daemon-reload
systemctl start web picky mine corosync dhcpcd named unnamed midnight listed
systemctl start --no-block once
systemd-run --unit=100 --scope --slice=qemu env LD_PRELOAD=$library sleep 999 >/dev/null 2>&1 &
systemd-run --unit=login --scope env LD_PRELOAD=$library sleep 999 >/dev/null 2>&1 &
until [ "$(grep -l libshared /proc/[0-9]*/maps 2>/dev/null | wc -l)" -ge 10 ]; do sleep 0.1; done
cp $library $library.new; mv $library.new $library; touch /run/replaced
"""


def test_stale_services_are_restarted_unless_they_must_not_be(tmp_path: Path) -> None:
    need_machines()
    cache = cache_dir(dict(os.environ))
    (tmp_path / "apt.sh").write_bytes(assembled("apt.sh"))
    deb = build(Deb("nanny-demo-shared", "1", {"usr/lib/libshared.so.1": ""}), tmp_path)
    with SystemdMachine(prepared_image(cache, base=machine_image(cache, "bookworm")), tmp_path) as machine:
        machine.put(tmp_path / "apt.sh", "/root/apt.sh")
        machine.put(deb, "/root/shared.deb")
        machine.must("sh", "-c", SET_UP)
        started = "systemctl show -p InvocationID web corosync mine named unnamed stopped midnight listed"
        before = machine.must("sh", "-c", started).split()
        options = ("--restart-services", "--restart-except=mi*", "--inventory=none", "--only=nanny-demo-tls")
        options += ("--restart-also=named.service,web.service,stopped.service,midnight.service,absent.service,un*",)
        options += ("--restart-also=listed.service,qemu.slice",)
        foreseen = read(machine.run(["sh", "/root/apt.sh", "--dry-run", *options]).stdout)
        assert machine.must("sh", "-c", started).split() == before
        postponed = read(machine.run(["sh", "/root/apt.sh", *options, "--reboot=always"]).stdout)
        assert machine.must("sh", "-c", started).split() == before
        # The run above has installed the update; no reboot is required, so this run restarts the services.
        done = machine.run(["sh", "/root/apt.sh", *options, "--reboot=if-required"])
        after = machine.must("sh", "-c", started).split()
        machine.must("dpkg", "--unpack", "/root/shared.deb")  # replaces the library again, and stays unconfigured
        assert machine.run(["sh", "/root/apt.sh", *options]).exit_code == 6
        assert machine.must("sh", "-c", started).split() == after
        lost = [f"{name}.service" for name in ("web", "corosync", "base", "mine", "listed", "once")]
        assert machine.must(*restart.query(lost, ["mi*"]).argv).split() == ["web.service"]
        assert set(after) - set(machine.must("sh", "-c", started).split()) == {after[0]}

    left = {"corosync.service": "protected", "once.service": "protected", "qemu:100": "protected"}
    left |= {"mine.service": "excepted", "sleep": "no_service", "dhcpcd.service": "protected"}
    left |= {"base.service": "protected", "db.service": "excepted"}  # their restart would take corosync and mine along
    assert {item.name: item.why for item in foreseen.stale} == left | {"web.service": "", "picky.service": ""}
    assert {package for item in foreseen.stale for package in item.packages} == {"nanny-demo-shared"}
    waiting = dict.fromkeys(["web.service", "picky.service"], "reboot")
    assert ({item.name: item.why for item in postponed.stale}, postponed.restarted) == (left | waiting, [])
    notes = read(done.stdout)
    assert {item.name: item.why for item in notes.stale} == left | {"picky.service": "failed"}
    assert (done.exit_code, sorted(notes.restarted)) == (4, ["named.service", "web.service"])
    assert done.stderr.decode().endswith("these services did not start again: picky.service\n")
    assert [old == new for old, new in zip(before, after, strict=True)] == [False, True, True, False, *[True] * 4]
