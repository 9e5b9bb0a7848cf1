"""Jobs in transient units, begun in one process and through the helper under its own unit."""

import pytest

from nanny_ops.machine.interface.frame import HEAD, read_reply, write_verb
from nanny_ops.machine.interface.verbs import HelperAnswer, HelperVerb, JobPhase, RestartJob, StartJob
from nanny_ops.protocol.diagnosis import StepResults
from tests.machines.agent_node import PYTHON, AgentNode
from tests.support.job_contract import PUBLIC, Bench, Gated, JobContract, never_again, outcome, signed, wait
from tests.support.steps import step

pytestmark = pytest.mark.machine
#: Carries out each verb from a socket in a fork, which then ends; starting Python for each would cost far more.
HERE = """
import os, socketserver, sys
from pathlib import Path
from nanny_ops.errors import NannyError
from nanny_ops.machine.interface.frame import HEAD, read_verb, write_reply
from nanny_ops.machine.dispatch.perform_job import perform_job
class One(socketserver.StreamRequestHandler):
    def handle(self):
        verb = read_verb(self.rfile.read(HEAD.unpack(self.rfile.read(HEAD.size))[0]))
        try:
            answer = perform_job(verb, jobs_dir=Path(sys.argv[2]))
        except NannyError as wrong:
            answer = wrong
        self.wfile.write(write_reply(answer))
class Forking(socketserver.ForkingMixIn, socketserver.UnixStreamServer):
    pass
server = Forking(sys.argv[1], One)
os.chmod(sys.argv[1], 0o666)
if pid := os.fork():
    print(pid)
else:
    os.setsid()
    for stream in (1, 2):
        os.dup2(os.open(sys.argv[1] + ".log", os.O_WRONLY | os.O_CREAT | os.O_APPEND), stream)
    server.serve_forever()
"""
#: Asks at a socket, as the daemon's user.
ASK = """
import os, pwd, socket, sys
user = pwd.getpwnam("nannyagent")
os.setgroups([]); os.setgid(user.pw_gid); os.setuid(user.pw_uid)
with socket.socket(socket.AF_UNIX) as helper:
    helper.settimeout(60)
    helper.connect(sys.argv[1])
    helper.sendall(sys.stdin.buffer.read())
    while piece := helper.recv(65536):
        sys.stdout.buffer.write(piece)
"""
HELPER = "nanny-agent-helper.service"


class OnMachine:
    """Verbs that are carried out behind a socket of the machine."""

    socket: str

    def __init__(self, node: AgentNode) -> None:
        self.node = node
        self.folder = node.sh("mktemp -d /var/tmp/bench-XXXXXX").strip()
        self.sh = node.sh

    def ask(self, verb: HelperVerb) -> HelperAnswer:
        done = self.node.machine.run([PYTHON, "-c", ASK, self.socket], stdin=write_verb(verb))
        assert done.exit_code == 0, done
        assert HEAD.unpack(done.stdout[: HEAD.size])[0] == len(done.stdout) - HEAD.size
        return read_reply(done.stdout[HEAD.size :])

    def close(self) -> None:
        """End what a failed test may have left, and its traces."""
        self.sh(f"systemctl kill --signal=KILL 'nanny-job-*' 2>&1; rm -rf {self.folder}")


class InOneProcess(OnMachine):
    """Verbs that processes of root carry out themselves."""

    socket = "/run/bench.socket"

    def __init__(self, node: AgentNode) -> None:
        super().__init__(node)
        self.server = int(node.machine.must(PYTHON, "-c", HERE, self.socket, f"{self.folder}/jobs"))

    def end_caller(self) -> None:
        """It has ended by itself."""

    def close(self) -> None:
        super().close()
        errors = self.sh(f"kill {self.server}; cat {self.socket}.log; rm {self.socket} {self.socket}.log")
        assert "Traceback" not in errors, errors


class OverTheSocket(OnMachine):
    """Verbs that the helper carries out, which systemd starts."""

    socket = "/run/nanny-agent-helper.socket"

    def __init__(self, node: AgentNode) -> None:
        super().__init__(node)
        node.write("/etc/nanny-ops/trusted-keys", f"{PUBLIC}\n")
        node.write("/etc/nanny-ops/policy.toml", 'own_scripts = ["guests", "host"]')

    def end_caller(self) -> None:
        """Kill the helper's main process; the next verb has systemd start another one."""
        self.sh(f"systemctl kill --signal=KILL {HELPER}")

    def close(self) -> None:
        super().close()
        self.sh(f"systemctl stop {HELPER}; rm -rf /var/lib/nanny-agent-helper/*")


def test_diagnostic_command_runs_outside_the_helper_sandbox(node: AgentNode) -> None:
    bench = OverTheSocket(node)
    try:
        privileges = "grep -E '^(CapEff|NoNewPrivs|Seccomp)' /proc/{}/status"  # traces depend on them
        results = bench.ask(step("ip address", "smartctl -H /dev/sda", "cat /etc/shadow", privileges.format("self")))
        assert isinstance(results, StepResults)
        assert [result.status for result in results.command_results] == ["exited", "missing", "refused", "exited"]
        assert results.command_results[3].output.split() == node.sh(privileges.format(1)).split()
        assert node.machine.address in results.command_results[0].output
    finally:
        bench.close()


def test_the_helper_restarts_a_service_and_checks_that_it_stays_up(node: AgentNode) -> None:
    bench = OverTheSocket(node)
    try:
        node.write("/etc/nanny-ops/policy.toml", "operations = ['restart']")
        node.sh("systemd-run --unit=steady sleep 600; systemd-run --wait --unit=broken false; true")
        node.write("/run/systemd/system/unused.service", "[Service]\nExecStart=/bin/true\n")
        template = "[Service]\nType=oneshot\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n"
        node.write("/run/systemd/system/each@.service", template)
        node.sh("systemctl enable --runtime each@on")
        before = node.sh("systemctl show -p MainPID steady")
        outcomes = {"steady": "ok", "broken": "script_failed", "unused": "refused"}
        for unit, expected in (outcomes | {"each@on": "ok", "each@off": "refused"}).items():
            job_id = unit.replace("@", "-")
            bench.ask(StartJob(job=RestartJob(job_id=job_id, vmid=None, unit=unit, timeout_seconds=60)))
            assert outcome(wait(bench, JobPhase.DONE, job_id=job_id)) == expected
        assert node.sh("systemctl show -p MainPID steady") != before
    finally:
        node.sh("systemctl stop steady; systemctl reset-failed broken; true")
        bench.close()


#: Runs its second argument as the helper runs a program outside its own sandbox.
UNSANDBOXED = """
import sys
from nanny_ops.machine.launch.launcher import unsandboxed_runner
run = unsandboxed_runner()
done = run(["sh", "-c", sys.argv[1], "sh", "${HOME}"], timeout=30, env={"PATH": "/usr/bin:/bin"})
sys.stdout.buffer.write(done.stdout)
sys.exit(done.exit_code)
"""


def test_systemd_does_not_expand_variables_in_a_command(node: AgentNode) -> None:
    """Else a shell's text that ends a job in a container would look for no process at all."""
    script = 'word=left; printf "%s|" "${word}" "$word" "$1" "${missing:-default}" $((6 * 7)) \'$$\''
    done = node.machine.run([PYTHON, "-c", UNSANDBOXED, script])
    assert (done.exit_code, done.stdout.decode()) == (0, "left|left|${HOME}|default|42|$$|"), done


@pytest.mark.rows("F9")
class TestJobs(JobContract):
    """The same as for detached groups, and what only units give."""

    @pytest.fixture(params=[pytest.param(InOneProcess, marks=pytest.mark.one_debian), OverTheSocket])
    def bench(self, request: pytest.FixtureRequest, node: AgentNode):  # type: ignore[no-untyped-def]
        made = request.param(node)
        yield made
        made.close()

    def test_job_unit_has_resource_limits_and_a_journal(self, bench: Bench, node: AgentNode) -> None:
        gated = Gated(bench)
        unit = "nanny-job-op-1.service"
        shown = node.machine.must("systemctl", "show", unit, "--property=TasksMax,RuntimeMaxUSec,KillMode,OOMPolicy")
        assert set(shown.split("\n")) >= {"TasksMax=4096", "KillMode=control-group", "OOMPolicy=continue"}
        assert "RuntimeMaxUSec=1h 1min" in shown
        total = int(node.sh("sed -n 's/^MemTotal: *\\([0-9]*\\) kB/\\1/p' /proc/meminfo")) * 1024
        assert abs(int(node.show(unit, "MemoryMax")) - total // 2) < 1 << 20
        assert int(gated.supervisor) == node.pid(unit)
        gated.open()
        wait(bench, JobPhase.DONE)
        node.wait(lambda: node.show(unit, "LoadState") == "not-found", "the unit is gone")
        journal = node.journal(unit)
        assert "event=job_supervised job=op-1" in journal
        assert "event=job_over job=op-1 outcome=nothing_to_do" in journal

    def test_script_runs_outside_the_helper_sandbox(self, bench: Bench) -> None:
        """The helper's own /usr can only be read, and its network is none."""
        body = "touch /usr/lib/written /etc/written && rm /usr/lib/written /etc/written\n"
        body += "umask >&2; readlink /proc/self/ns/net /proc/self/ns/mnt >&2\necho '[]'\n"
        bench.ask(StartJob(job=signed(body)))
        state = wait(bench, JobPhase.DONE)
        assert outcome(state) == "nothing_to_do"
        ours = bench.sh("readlink /proc/1/ns/net /proc/1/ns/mnt")
        assert bench.sh(f"cat {state.stderr_path}") == f"0022\n{ours}"

    def test_killing_or_stopping_the_job_unit_ends_its_script(self, bench: Bench) -> None:
        for number, deed in enumerate(("kill --signal=KILL", "stop")):
            bench.sh(f"rm -f {bench.folder}/pids")
            gated = Gated(bench, job_id=f"op-{number}")
            bench.sh(f"systemctl {deed} nanny-job-op-{number}.service")
            assert never_again(bench, gated.job) == "unknown"
            bench.sh(f"! kill -0 {gated.script} 2>&1")
