"""A diagnosis on the terminal."""

from dataclasses import replace

from nanny_ops.cli.terminal.diagnosis_view import render
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, PlanStep

NOTHING = Diagnosis(root_cause="No cause found.", resolution_plan="Try later.", confidence="Low", partial="Time is up.")


def test_a_partial_result_says_so_first() -> None:
    assert render(NOTHING) == "Partial result\n  Time is up.\n\nResult\n  No cause found.\n  Try later."


def test_a_cause_has_its_evidence_without_control_characters() -> None:
    cause = Cause(rule="full", title="Full", confidence="High", evidence=["a\x1b[2J", "b"], plan=[PlanStep(text="c")])
    assert render(replace(NOTHING, causes=[cause], partial="")).splitlines() == [
        "Cause (full, high confidence)",
        "  Full",
        "  Evidence: a\ufffd[2J",
        "            b",
        "  Plan:     c",
    ]
