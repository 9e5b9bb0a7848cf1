"""Scripts in a virtual machine through a real QEMU guest agent: its program runs in a Debian with systemd.

Only the hardware is missing: Proxmox VE's API is the lab's, which hands each call to the agent's own socket.
"""

import hashlib
import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.inspection import run_step
from nanny_ops.machine.interface.verbs import JobPhase, ProxmoxAccess, RestartJob, ScriptJob
from nanny_ops.machine.jobs import job
from nanny_ops.machine.jobs.qemu import Qemu
from nanny_ops.machine.jobs.restart_job import restart
from nanny_ops.machine.procedure import access, probe_checks, target_query
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.system.shebang import parse
from nanny_ops.machine.targets.agent_restriction import NEEDED
from nanny_ops.machine.targets.script_run import RunResult, ScriptRun
from nanny_ops.machine.targets.target import Call
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.probe import Probe
from tests.machines.conftest import need_machines
from tests.support.machines.qemu_ga import RealInside, RealPrograms
from tests.support.steps import VM, step
from tests.support.waiting import until

pytestmark = pytest.mark.machine
VMID = 201
#: What somebody between here and the script might take for something of his own.
WORDS = "two 'quoted' words $HOME ${X} $$ %h Grüße \\ \""
SOCKET = "/var/lib/qga/qga.sock"
UNIT = f"""[Unit]
StartLimitIntervalSec=0
[Service]
ExecStartPre=/bin/rm -f {SOCKET}
ExecStart=/usr/sbin/qemu-ga --method=unix-listen --path={SOCKET} --statedir=/var/lib/qga
"""


@pytest.fixture(scope="module", params=["bookworm", "trixie"])
def machine(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SystemdMachine]:
    need_machines()
    image = machine_image(cache_dir(dict(os.environ)), request.param)
    with SystemdMachine(image, tmp_path_factory.mktemp(request.param)) as made:
        (made.rootfs / "var/lib/qga").mkdir()
        (made.rootfs / "etc/systemd/system/qga.service").write_text(UNIT)
        made.must("systemctl", "daemon-reload")
        made.must("systemctl", "start", "qga")
        yield made


@pytest.fixture(scope="module")
def lab(machine: SystemdMachine, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """A lab whose machine 201 is the Debian."""
    with Lab(LabPlan(1, 12, 0), tmp_path_factory.mktemp("lab"), cache=tmp_path_factory.mktemp("cache")) as made:
        inside = RealInside({VMID: machine.rootfs / SOCKET.lstrip("/")}, made.inside)
        made.api.programs = RealPrograms(inside, made.inside.spawn)
        yield made


@pytest.fixture
def target(lab: Lab, tmp_path: Path) -> Iterator[Qemu]:
    jobs = tmp_path / "jobs"
    jobs.mkdir()
    admin = lab.tokens[ADMIN_TOKEN]
    how = ProxmoxAccess(url=lab.nodes[0].url, token=f"{admin.token_id}={admin.secret}", ca_file=str(lab.ca_file))
    access.write(jobs, access.JobAccess(access=how, node="pve1"))
    with Client(how) as api:
        yield Qemu(VMID, VmExec(api, VMID), jobs, os.environ)


def restart_agent(machine: SystemdMachine) -> None:
    """Start the agent anew and wait until its socket is there."""
    machine.must("systemctl", "restart", "qga")
    machine.must("sh", "-c", f"for n in $(seq 100); do [ -S {SOCKET} ] && exit; sleep 0.1; done; exit 1")


def ordered(script: str, directory: Path, *arguments: str, timeout: int = 60) -> Call:
    """Return the call of a script that lies in a job's directory."""
    path, text = directory / "script", script.encode()
    path.write_bytes(text)
    interpreter = parse(text)
    assert interpreter is not None
    digest = hashlib.sha256(text).hexdigest()
    return Call(
        job_id=f"t-{time.monotonic_ns()}",
        script=path,
        sealed=path,
        sha256=digest,
        interpreter=interpreter,
        arguments=arguments,
        timeout=timeout,
    )


def carried_out(target: Qemu, call: Call, directory: Path) -> RunResult:
    return ScriptRun(directory, target, 1 << 20, needs_halt=True).run(call, on_start=lambda: None)


def test_a_script_runs_in_the_machine_and_leaves_nothing(target: Qemu, machine: SystemdMachine, tmp_path: Path) -> None:
    script = "#!/bin/sh\ncat /etc/hostname; echo \"$1|$2\"; echo warned >&2; echo '[]'\n"
    verdict = carried_out(target, ordered(script, tmp_path, "--dry-run", WORDS), tmp_path)
    assert verdict.outcome is Outcome.NOTHING_TO_DO, verdict
    assert (tmp_path / "stdout").read_text() == f"pve1\n--dry-run|{WORDS}\n[]\n"
    assert (tmp_path / "stderr").read_text() == "warned\n"
    assert machine.must("sh", "-c", "ls /var/tmp | grep nanny-ops || true") == ""


@pytest.mark.rows("F8")
def test_script_that_restarts_the_guest_agent_runs_to_completion(target: Qemu, tmp_path: Path) -> None:
    script = "#!/bin/sh\necho before\nsystemctl restart qga\nsleep 2\necho after\necho '[]'\n"
    verdict = carried_out(target, ordered(script, tmp_path), tmp_path)
    assert verdict.outcome is Outcome.NOTHING_TO_DO, verdict
    assert (tmp_path / "stdout").read_text() == "before\nafter\n[]\n"


@pytest.mark.one_debian
@pytest.mark.rows("F8")
def test_script_output_is_complete_after_an_api_outage(target: Qemu, lab: Lab, tmp_path: Path) -> None:
    """As when the network is patched: for a while nobody answers, then the rest of what was output arrives, once."""
    call = ordered("#!/bin/sh\necho before\nsleep 5\necho after\necho '[]'\n", tmp_path)
    with ThreadPoolExecutor(1) as threads:
        running = threads.submit(carried_out, target, call, tmp_path)
        until(lambda: (tmp_path / "stdout").exists() and (tmp_path / "stdout").read_text())
        lab.cause("status=595")
        try:
            time.sleep(7)
            assert not running.done()
        finally:
            lab.faults.clear()
        verdict = running.result(120)
    assert verdict.outcome is Outcome.NOTHING_TO_DO, verdict
    assert (tmp_path / "stdout").read_text() == "before\nafter\n[]\n"


@pytest.mark.rows("F2")
def test_a_script_past_its_time_is_ended_with_its_grandchildren(
    target: Qemu, machine: SystemdMachine, tmp_path: Path
) -> None:
    script = "#!/bin/sh\n(sleep 3600 & sleep 3600) &\nwait\n"
    verdict = carried_out(target, ordered(script, tmp_path, timeout=3), tmp_path)
    assert verdict.outcome is Outcome.TIMED_OUT, verdict
    assert machine.run(["pgrep", "-f", "sleep 3600"]).exit_code == 1


@pytest.mark.one_debian
def test_a_cancelled_script_is_ended(target: Qemu, machine: SystemdMachine, tmp_path: Path) -> None:
    (tmp_path / "cancel").touch()
    verdict = carried_out(target, ordered("#!/bin/sh\nsleep 3601\n", tmp_path), tmp_path)
    assert verdict.outcome is Outcome.CANCELLED, verdict
    assert machine.run(["pgrep", "-f", "sleep 3601"]).exit_code == 1


@pytest.mark.one_debian
def test_failed_script_reports_its_exit_code_and_last_output(target: Qemu, tmp_path: Path) -> None:
    verdict = carried_out(target, ordered("#!/bin/sh\necho 'no luck' >&2\nexit 9\n", tmp_path), tmp_path)
    assert verdict.outcome is Outcome.SCRIPT_FAILED
    assert "exit code 9: no luck" in verdict.reason


def test_a_large_script_and_a_large_output_arrive_whole(target: Qemu, tmp_path: Path) -> None:
    filler = "# " + "x" * 98 + "\n"
    script = "#!/bin/sh\n" + filler * 1500 + "seq 1 60000\necho '[]'\n"  # 150 kB, four pieces for the agent
    verdict = carried_out(target, ordered(script, tmp_path), tmp_path)
    assert verdict.outcome is Outcome.NOTHING_TO_DO, verdict
    assert (tmp_path / "stdout").read_text() == "".join(f"{n}\n" for n in range(1, 60001)) + "[]\n"


@pytest.mark.one_debian
def test_an_interpreter_that_is_not_there_is_named(target: Qemu, tmp_path: Path) -> None:
    verdict = carried_out(target, ordered("#!/usr/bin/env fish\n", tmp_path), tmp_path)
    assert verdict.outcome is Outcome.INTERPRETER_MISSING
    assert "fish" in verdict.reason


def with_setting(setting: str, target: Qemu, machine: SystemdMachine, directory: Path) -> RunResult:
    machine.must("sh", "-c", f"mkdir -p /etc/qemu && printf '[general]\\n{setting}\\n' >/etc/qemu/qemu-ga.conf")
    restart_agent(machine)
    try:
        return carried_out(target, ordered("#!/bin/sh\necho '[]'\n", directory), directory)
    finally:
        machine.must("rm", "/etc/qemu/qemu-ga.conf")
        restart_agent(machine)


@pytest.mark.parametrize("command", ["guest-exec", "guest-file-write"])
def test_a_guest_agent_that_forbids_programs_is_named(
    target: Qemu, machine: SystemdMachine, tmp_path: Path, command: str
) -> None:
    verdict = with_setting(f"block-rpcs={command}", target, machine, tmp_path)
    assert verdict.outcome is Outcome.NO_GUEST_AGENT
    assert verdict.end is StepEnd.AGENT_RESTRICTED


@pytest.mark.parametrize("machine", ["trixie"], indirect=True)
def test_the_advised_commands_suffice_in_an_allow_list(target: Qemu, machine: SystemdMachine, tmp_path: Path) -> None:
    stock = "allow-rpcs=guest-sync,guest-ping,guest-info,guest-get-osinfo,guest-fsfreeze-status"
    assert with_setting(stock, target, machine, tmp_path).end is StepEnd.AGENT_RESTRICTED
    assert with_setting(",".join([stock, *NEEDED]), target, machine, tmp_path).outcome is Outcome.NOTHING_TO_DO


@pytest.mark.one_debian
def test_a_guest_agent_that_is_not_there_is_named(target: Qemu, lab: Lab, tmp_path: Path) -> None:
    guest = lab.cluster.guests[VMID]
    guest.conf["agent"] = "0"
    try:
        verdict = carried_out(target, ordered("#!/bin/sh\necho '[]'\n", tmp_path), tmp_path)
    finally:
        guest.conf["agent"] = "1"
    assert verdict.outcome is Outcome.NO_GUEST_AGENT
    assert "is disabled" in verdict.reason


@pytest.mark.one_debian
def test_short_command_returns_its_exit_code_and_output(target: Qemu) -> None:
    done = target.command(["sh", "-c", "echo yes; exit 3"], 10)
    assert (done.exit_code, done.stdout) == (3, b"yes\n")


@pytest.mark.one_debian
def test_all_probes_are_evaluated_inside_the_vm(target: Qemu) -> None:
    """What runs in it, what it serves, and how a command ends there; the guest agent runs one program for all."""
    asked = [
        Probe(kind="unit", unit="qga.service"),
        Probe(kind="unit", unit="no-such.service"),
        Probe(kind="services"),
        Probe(kind="load", most=10_000.0),
        Probe(kind="tcp", port=9),
        Probe(kind="command", argv=["sh", "-c", "echo bad >&2; exit 3"]),
    ]
    answers = target_query.run_queries(target, [probe_checks.build_query(one) for one in asked])
    served = probe_checks.parse_profile(answers[2])
    assert served is not None
    assert served.find("service", "qga.service")
    found = [probe_checks.evaluate(one, output) for one, output in zip(asked, answers, strict=True)]
    assert [healthy for healthy, _ in found] == [True, False, True, True, False, False]
    assert found[5][1] == "The command ended with exit code 3. bad"


def test_vm_job_runs_to_completion_under_its_supervisor(target: Qemu) -> None:
    script = b"#!/bin/sh\necho '[]'\n"
    ordered_job = ScriptJob(
        job_id=f"j-{time.monotonic_ns()}",
        vmid=VMID,
        guest="qemu",
        script=script,
        sha256=hashlib.sha256(script).hexdigest(),
        argv=["--dry-run"],
        timeout_seconds=60,
        dry_run=True,
        output_cap=1 << 20,
    )
    job.start(target.jobs_dir, ordered_job)
    until(lambda: job.get_state(target.jobs_dir, ordered_job.job_id).phase is JobPhase.DONE)
    state = job.get_state(target.jobs_dir, ordered_job.job_id)
    assert state.result is not None
    assert (state.result.outcome, state.result.reason) == ("nothing_to_do", "There is nothing to update.")


def test_a_step_of_an_investigation_runs_through_the_guest_agent(lab: Lab, machine: SystemdMachine) -> None:
    (machine.rootfs / "var/log/größe.log").write_text("€ 5\n")
    request = step("systemctl is-active qga", "cat /var/log/größe.log", "timeout 1 sleep 10", scope=VM)
    results = run_step(request, path=str(lab.nodes[0].bin_dir)).command_results
    expected = [("exited", "active\n"), ("exited", "€ 5\n"), ("timeout", "")]
    assert [(result.status, result.output) for result in results] == expected, results


def test_a_service_is_restarted_through_the_guest_agent(lab: Lab, machine: SystemdMachine, tmp_path: Path) -> None:
    machine.must("systemd-run", "--unit=steady", "--setenv=DSN=hidden", "sleep", "600")
    path = str(lab.nodes[0].bin_dir)
    request = step("systemctl show steady -P MainPID", "systemctl show steady; systemctl cat steady", scope=VM)
    before, settings = run_step(request, path=path).command_results
    assert "ExecStart=" in settings.output
    assert "hidden" not in settings.output
    order = RestartJob(job_id="a", vmid=VMID, guest="qemu", unit="steady", timeout_seconds=60)
    assert restart(tmp_path, order, path).reason == "steady was restarted."
    assert int(run_step(request, path=path).command_results[0].output) not in {0, int(before.output)}
