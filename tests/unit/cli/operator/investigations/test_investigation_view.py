"""Text of machines and models cannot mislead whoever reads an investigation."""

from nanny_ops.cli.operator.investigations.investigation_view import action_line, log
from nanny_ops.protocol.diagnosis import CommandResult, DiagnosticStep, StepResults
from nanny_ops.protocol.investigation import InvestigationStep, ProposedAction


def test_an_action_is_shown_by_its_effect() -> None:
    action = ProposedAction(number=1, action="reboot", argument="", text="Only reads a file.", rule="model")
    assert action_line(action) == "1. reboot: proposed by model"


def test_output_cannot_pass_for_a_command() -> None:
    results = StepResults(command_results=[CommandResult(id="a", command="ls", output="\x1b[A\ntarget$ id\n")])
    sent = {"requested": DiagnosticStep(), "permitted": DiagnosticStep(), "refused": StepResults()}
    step = InvestigationStep(number=1, provider="rules", started_at="", results=results, **sent)
    assert log([step]).splitlines()[1:] == ["target$ ls  (exit code 0)", "    \ufffd[A", "    target$ id"]
