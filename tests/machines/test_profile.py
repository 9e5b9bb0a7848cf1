"""The profile of a machine with systemd, and of one with BusyBox and no systemd."""

import os
import shutil
from collections.abc import Iterator, Sequence

import pytest

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Profile
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.investigation import profile_reading
from nanny_ops.machine.packages import note
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.scope_exec import ScopeExec
from nanny_ops.patch_scripts.assembled import FOLDER, profile_script
from nanny_ops.protocol.diagnosis import Scope
from tests.diagnosis_faults.play import PACKAGES
from tests.machines.conftest import need_machines

#: Arguments: addresses to listen on. It reads its host from /etc/host, and takes as long to start as /etc/delay says.
SERVER = """
import os, socket, sys, time
time.sleep(float(open("/etc/delay").read()))
kept = []
for word in sys.argv[1:]:
    if word.startswith("/"):
        if os.path.exists(word): os.unlink(word)
        kept.append(socket.create_server(word, family=socket.AF_UNIX))
    else:
        kept.append(socket.create_server((open("/etc/host").read().strip(), int(word))))
time.sleep(3600)
"""
UNITS = r"""
echo 0.0.0.0 >/etc/host; echo 0 >/etc/delay; cd /etc/systemd/system
unit() { name=$1; shift; printf '%s\n' "$@" '[Install]' WantedBy=multi-user.target >"$name"; }
unit broker.service [Service] 'ExecStart=/usr/bin/python3 /opt/server 1883 0 /run/broker.sock /run/ipc-48213.sock'
unit broken.service [Service] ExecStart=/bin/false
unit dump.timer [Timer] OnActiveSec=1d
unit dump.service [Service] 'ExecStart=/usr/bin/python3 /opt/server 2001 /run/dump.sock'
unit once.service [Service] Type=oneshot 'ExecStart=/usr/bin/python3 /opt/server 2002'
unit idle.socket [Socket] ListenStream=2003
unit idle.service [Service] 'ExecStart=/bin/sleep 3600'
systemctl enable broker; systemctl start broker broken dump.timer dump idle.socket idle; systemctl start --no-block once
for try in $(seq 600); do
    [ "$(ss -Htln | grep -c -E ':(1883|200[123]|5432) ')" -ge 5 ] &&
        [ -S /run/dump.sock -a -S /run/ipc-48213.sock ] && exit
    sleep 0.1
done; exit 1
"""


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SystemdMachine]:
    need_machines()
    image = machine_image(cache_dir(dict(os.environ)), "bookworm", more=PACKAGES)
    with SystemdMachine(image, tmp_path_factory.mktemp("profile")) as made:
        (made.rootfs / "opt/server").write_text(SERVER)
        shutil.copy(FOLDER / "profile.sh", made.rootfs / "opt")
        shutil.copy("/bin/busybox", made.rootfs / "opt")
        made.must("sh", "-c", UNITS)
        yield made


def take(machine: SystemdMachine) -> Profile:
    def run_inside(argv: Sequence[str], timeout: float, **_options: object) -> ProcessResult:
        return machine.run(argv, timeout=timeout)

    return profile_reading.take(ScopeExec(Scope(), "/usr/bin", run_inside), [])


def test_profile_includes_persistent_services_and_omits_transient_ones(machine: SystemdMachine) -> None:
    before = take(machine)
    assert {
        "service broker.service running python3 broker.service",
        "port tcp/1883 0.0.0.0 python3 broker.service",
        "socket /run/broker.sock listening python3 broker.service",
        "service broken.service failed - -",
        "service idle.service on_demand sleep idle.service",
        "port tcp/2003 :: systemd -",
        "timer dump.timer running - -",
        "cluster 15/main 5432 postgres postgresql@15-main.service",
        "socket /run/postgresql/.s.PGSQL.5432 listening postgres postgresql@15-main.service",
        "boot broker.service",
    } <= set(before.rows())
    assert sum(item.unit == "broker.service" for item in before.items) == 3
    machine.must("systemctl", "stop", "dump.service", "once.service", "idle.service")
    assert profile.compare(before, take(machine)) == []


def test_profile_waits_for_a_slow_start_and_reports_lost_services(machine: SystemdMachine) -> None:
    change = "echo 2 >/etc/delay; echo 127.0.0.1 >/etc/host; systemctl restart broker; pg_ctlcluster 15 main stop"
    script = f"set -u; . /opt/profile.sh; report_profile before false; {change}; report_profile after true"
    printed = note.read(machine.run(["sh", "-c", script], timeout=150).stdout).profiles
    before, after = profile.parse(printed["before"]), profile.parse(printed["after"])
    assert before
    assert after
    assert [(one.item.name, one.how, len(one.parts)) for one in profile.compare(before, after)] == [
        ("postgresql@15-main.service", "gone", 3),
        ("tcp/1883", "loopback", 0),
    ]


def test_without_systemd_services_are_those_with_a_pid_file(machine: SystemdMachine) -> None:
    script = """
        mount -t tmpfs none /run; mkdir /run/bin /run/web; /opt/busybox --install -s /run/bin; PATH=/run/bin
        ip link set lo up; httpd -f -p 127.0.0.1:8080 & echo $! >/run/web/web.pid; echo 99999 >/run/stale.pid
        until netstat -ltn | grep -q 8080; do sleep 0.1; done; sh -c "$1"
    """
    alone = ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc"]
    rows = machine.run([*alone, "sh", "-c", script, "sh", profile_script()]).stdout.decode().splitlines()
    assert sorted(rows[:-1]) == [
        "cluster 15/main down - -",
        "port tcp/8080 127.0.0.1 httpd web",
        "service web running httpd web",
    ]
    assert profile.parse(rows)
