"""Services and their log lines without systemd, from files in the forms of OpenRC 0.56 and BusyBox 1.37."""

from datetime import datetime
from pathlib import Path

import pytest

from nanny_ops.diagnosis.sources import decisive_line
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.probe import run_probes
from nanny_ops.machine.run import run
from nanny_ops.protocol.probe import Probe
from tests.support.processes import TIME_LIMIT
from tests.support.shells import path_for
from tests.unit.machine.procedure.stage import Play, ended
from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.process

#: The number, the name and the parent.
PROCESSES = [(111, "supervise-daemo", 1), (112, "worker", 111), (113, "a) b", 112), (50, "sshd", 1), (51, "ash", 50)]
FILES = {
    "run/openrc/softlevel": "default",
    "run/openrc/deptree": "depinfo_0_service='worker'\ndepinfo_0_ineed_0='queue'\n",
    "run/openrc/daemons/worker/001": "exec=/usr/bin/worker\nargv_0=/usr/bin/worker\npidfile=/run/supervise-worker.pid",
    "run/openrc/options/worker/child_pid": "112",
    "run/openrc/options/worker/start_count": "27",
    "run/openrc/options/worker/start_time": "2026-12-31 12:32:07",
    "run/supervise-worker.pid": "111\n",
    "run/openrc/daemons/queue/001": "exec=/usr/bin/queued\npidfile=/run/queued.pid\n",
    "run/queued.pid": "90\n",
    "run/sshd.pid": "50\n",
    **{f"etc/init.d/{name}": "" for name in ("worker", "queue", "hostname", "late")},
    **{f"run/openrc/started/{name}": "" for name in ("worker", "queue", "hostname")},
    **{f"etc/runlevels/default/{name}": "" for name in ("worker", "late")},
    **{f"proc/{pid}/stat": f"{pid} ({name}) S {parent}{' 0' * 20}\n" for pid, name, parent in PROCESSES},
}
SYSLOG = """\
Dec 31 23:59:58 db1 daemon.info supervise-daemon[70]: Supervisor command line: supervise-daemon late --start -- secret
Dec 31 23:59:59 db1 user.notice late: the licence has run out
Jan  1 00:00:01 db1 daemon.warn supervise-daemon[71]: /usr/bin/late, pid 72, exited with return code 1
Jan  1 00:00:01 db1 daemon.warn supervise-daemon[71]: respawned "/usr/bin/late" too many times, exiting
Jan  1 00:00:02 db1 auth.err stranger: error: of no service
2027-01-01T00:00:03.123456+01:00 db1 queued[90]: error: disk full
"""


@pytest.fixture
def guest(tmp_path: Path) -> Path:
    for path, text in FILES.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
    return tmp_path


def table(awk: Path, guest: Path) -> set[str]:
    return {" ".join(row.split()[:7]) for row in call(awk, ("init_scripts",), "root=$work; script_services", guest)}


@pytest.mark.safeguard
def test_a_service_is_its_daemon_and_not_its_supervisor(awk: Path, guest: Path) -> None:
    assert table(awk, guest) == {
        "service worker running 112 supervisor 27 enabled",
        "service queue crashed 90 openrc 0 needed",
        "service hostname done 0 openrc 0 disabled",
        "service late stopped 0 openrc 0 enabled",
        "service sshd running 50 pidfile 0 -",
        *(f"process {pid} worker" for pid in (111, 112, 113)),
        "process 50 sshd",
    }
    (guest / "proc/112/stat").unlink()
    (guest / "proc/113/cgroup").write_text("0::/openrc.queue\n")
    (guest / "run/openrc/rc.starting").mkdir()
    assert table(awk, guest) >= {
        "service worker respawning 112 supervisor 27 enabled",
        "service late queued 0 openrc 0 enabled",
        "process 113 queue",
    }


def test_syslog_gives_each_service_its_lines_across_zone_and_year(awk: Path, guest: Path) -> None:
    (guest / "messages").write_text(SYSLOG)
    now = int(datetime.fromisoformat("2027-01-01T00:00:10+01:00").timestamp())
    setup = f"""root=$work; . {shell.FOLDER}/init/scripts.sh
        read_syslog() {{ cat "$work/messages"; }}; date() {{ echo {now} 2027 +0100; }}
    """
    lines = call(awk, ("init_scripts",), f"{setup}log_of late --since {now - 12}", guest)
    assert len(lines) == 4
    assert "secret" not in lines[0]
    assert decisive_line.since_change([], lines) == "the licence has run out"
    latest = call(awk, ("init_scripts",), f"{setup}log_of_all {now - 8}", guest)
    assert latest == ["Thu 2026-12-31 23:00:03 UTC queue: error: disk full"]


def test_the_probe_of_a_unit_needs_no_systemd(guest: Path) -> None:
    names = ("worker.service", "hostname", "queue", "late", "absent")
    play = Play(guest, Plan(probes=[Probe(kind="unit", unit=name) for name in names]))
    environ = {"root": str(guest), "PATH": path_for(["busybox"])}
    play.target.one = lambda argv: ended(127) if argv[0] == "systemctl" else run(argv, timeout=TIME_LIMIT, env=environ)
    assert [one.healthy for one in run_probes(play.context(), "before")] == [True, True, False, False, False]


@pytest.mark.parametrize(("has_proc", "healthy"), [(True, False), (False, None)])
def test_the_probe_sees_the_death_of_the_only_service(tmp_path: Path, has_proc: bool, healthy: bool | None) -> None:
    (tmp_path / "run").mkdir()
    (tmp_path / "run/shop.pid").write_text("90\n")
    if has_proc:
        (tmp_path / "proc/1").mkdir(parents=True)
        (tmp_path / "proc/1/stat").write_text(f"1 (init) S 0{' 0' * 20}\n")
    play = Play(tmp_path, Plan(probes=[Probe(kind="unit", unit=name) for name in ("shop", "under-runit")]))
    environ = {"root": str(tmp_path), "PATH": path_for(["busybox"])}
    play.target.one = lambda argv: ended(127) if argv[0] == "systemctl" else run(argv, timeout=TIME_LIMIT, env=environ)
    assert [one.healthy for one in run_probes(play.context(), "before")] == [healthy, None]
