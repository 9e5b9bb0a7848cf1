"""Limits of a step; tests/integration/test_inspection.py runs steps in containers."""

from dataclasses import replace

from nanny_ops.machine.inspection import MAX_COMMANDS, run_step
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.diagnosis import DiagnosticStep, TraceRequest
from tests.support.steps import CONTAINER, VM, step


def frozen(argv: list[str], **_: object) -> ProcessResult:
    return ProcessResult(argv=tuple(argv), exit_code=-9, stdout=b"", stderr=b"", timed_out=True)


def test_every_command_has_a_result_if_the_guest_is_frozen() -> None:
    request = step(*["uptime"] * (MAX_COMMANDS + 1), scope=CONTAINER)
    *results, surplus = run_step(request, path="/bin", run=frozen).command_results
    assert all(result.status == "failed" and "frozen" in result.error for result in results)
    assert (len(results), surplus.status) == (MAX_COMMANDS, "refused")


def test_a_trace_never_falls_back_to_the_whole_node() -> None:
    trace = DiagnosticStep(ebpf_programs=[TraceRequest(name="failed_syscalls")])
    requests = {"own kernel": step(scope=VM), "no process": step(scope=CONTAINER), "policy": step(commands=["df"])}
    for reason, request in requests.items():
        (result,) = run_step(replace(request, step=trace), path="/bin", run=frozen).ebpf_results
        assert reason in result.error
