"""Steps in a real container that has only a loopback interface, with mawk, with gawk and with BusyBox."""

import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import VerbRefused
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.lab import Lab
from nanny_ops.machine.inspection import run_step
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.protocol.diagnosis import CommandResult, Scope
from tests.support.processes import TIME_LIMIT
from tests.support.shells import lent
from tests.support.steps import CONTAINER, step
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
FILES = """
mkdir -p /var/log/app /etc/app /srv/data; cd /var/log/app
echo 'marker visible' > plain.log
for file in /etc/app/tls.key /etc/app/owner.conf /srv/data/table; do echo 'marker hidden' > $file; done
chmod 600 /etc/app/owner.conf
mkdir -m 700 /etc/app/closed; echo 'marker hidden' > /etc/app/closed/db.conf
printf 'marker hidden\\n-----BEGIN PRIVATE KEY-----\\n' > /etc/app/bundle.pem
ln -s /etc/app/tls.key a.log; ln -s /etc/app/owner.conf b.log; ln -s /proc/1/environ c.log; ln -s /srv/data folder
ln -s plain.log current; mkfifo pipe
"""
NAME_SERVER = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.2", 53)); server.settimeout(60); print(flush=True)
query, client = server.recvfrom(512)
server.sendto(query[:2] + b"\\x81\\x83" + query[4:], client)
"""


@pytest.fixture(scope="module", params=["coreutils", "gawk", "busybox"])
def lab(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    if missing := lxc.missing():
        pytest.skip(" ".join(missing))
    with Lab(LabPlan(nodes=1, guests=2, real=1), tmp_path_factory.mktemp("lab")) as made:
        if request.param == "busybox":
            shutil.copy("/bin/busybox", made.guest(101).rootfs / "busybox")
            inside(made, "/busybox --install -s /usr/local/sbin; ln -s /bin/false /usr/local/sbin/perl")
        with lent(made.guest(101).rootfs, ["bash"]) if request.param == "gawk" else nullcontext():
            yield made


def inside(lab: Lab, script: str) -> str:
    done = run([str(lab.nodes[0].bin_dir / "pct"), "exec", "101", "--", "sh", "-ec", script], timeout=TIME_LIMIT)
    assert done.exit_code == 0, done
    return done.stdout.decode()


def inspect(lab: Lab, *lines: str, scope: Scope = CONTAINER, **options: Any) -> list[CommandResult]:
    return run_step(step(*lines, scope=scope), path=str(lab.nodes[0].bin_dir), **options).command_results


def test_one_pct_exec_runs_each_command_within_its_limits(lab: Lab) -> None:
    calls = []

    def counted(argv: list[str], **options: Any) -> ProcessResult:
        calls.append(argv[:3])
        return run(argv, **options)

    lines = "uname -n", "echo early; timeout 2 sleep 10", "zpool list | wc -l", "awk 'BEGIN {for (;;) print 1}'"
    name, late, absent, long = inspect(lab, *lines, run=counted)
    assert calls == [["pct", "exec", "101"]]
    assert name.output.strip() == lab.cluster.guests[101].name
    assert (late.status, late.output, absent.status) == ("timeout", "early\n", "missing")
    assert (long.truncated, len(long.output)) == (True, 65536)
    until(
        lambda: not inside(lab, "grep -ls 'nanny-[i]nspect\\|^[a]wk' /proc/[0-9]*/cmdline || true"), "no process left"
    )


def test_secrets_are_not_read_through_links_wildcards_or_recursion(lab: Lab) -> None:
    inside(lab, FILES)
    paths = [f"/var/log/app/{name}" for name in ("a.log", "b.log", "c.log", "folder/table", "pipe")]
    direct = inspect(lab, *(f"cat {path} 2>/dev/null | sort" for path in (*paths, "/etc/app/bundle.pem")))
    assert {(result.status, result.output) for result in direct} == {("refused", "")}
    lines = "cat /var/log/app/* /var/log/app/*/* /etc/app/*", "grep -R marker /var/log/app /var/log/app/f* /etc/app"
    for result in inspect(lab, *lines, "cat /var/log/app/current | sort"):
        assert "marker visible" in result.output
        assert "hidden" not in result.output


def test_a_hung_mount_delays_only_its_own_command(lab: Lab) -> None:
    enter = ["nsenter", "-m", "-p", "-t", str(lab.guest(101).pid())]
    with Path("/dev/fuse").open("r+b", buffering=0) as device:
        options = f"fd={device.fileno()},rootmode=40000,user_id=0,group_id=0"
        mount = ["/bin/mount", "-cin", "-t", "fuse", "-o", options, "unanswered", "/mnt"]
        subprocess.run([*enter, *mount], pass_fds=[device.fileno()], check=True, timeout=TIME_LIMIT)
        hung, root, every = inspect(lab, "timeout 1 stat -f /mnt", "stat -f /", "df -P")
    assert [hung.status, root.status, every.status] == ["timeout", "exited", "exited"]
    assert " /dev\n" in every.output
    assert "/mnt: the mount does not respond" in every.output


def test_network_checks_reach_only_hosts_in_use(lab: Lab) -> None:
    (lab.guest(101).rootfs / "etc/resolv.conf").write_text("nameserver 192.0.2.53\n")
    argv = ["nsenter", "-n", "-t", str(lab.guest(101).pid()), sys.executable, "-c", NAME_SERVER]
    assert run([*argv[:4], "ip", "link", "set", "lo", "up"], timeout=TIME_LIMIT).exit_code == 0
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as server:
        server.stdout.readline()
        local, used, other = inspect(
            lab, *(f"dns {host} example.com A" for host in ("127.0.0.2", "192.0.2.53", "192.0.2.54"))
        )
        server.kill()
    assert "status: NXDOMAIN" in local.output
    assert "unreachable" in used.output
    assert other.status == "refused"


def test_a_stopped_guest_is_examined_from_its_node_and_an_unknown_one_is_an_error(lab: Lab) -> None:
    lab.guest(101).stop()
    try:
        guest, node = inspect(lab, "uptime", "pct status 101")
    finally:
        lab.guest(101).start()
    assert (guest.status, guest.error, node.output) == (
        "failed",
        "The container 101 is not running.",
        "status: stopped\n",
    )
    with pytest.raises(VerbRefused, match="no container 999"):
        inspect(lab, "uptime", scope=Scope(type="container", vmid=999))
