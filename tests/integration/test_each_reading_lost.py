"""Each reading of each recorded fault and look-alike times out in turn, and no cause appears that is not there."""

from dataclasses import replace

import pytest

from nanny_ops.diagnosis import engine
from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.diagnosis.survey import Survey
from nanny_ops.protocol.diagnosis import StepResults
from tests.diagnosis_faults.play import FAULTS
from tests.diagnosis_faults.replay import replay


def without(history: list[StepResults], command: str) -> list[StepResults]:
    lost = {"status": "timeout", "exit_code": 124, "output": ""}
    return [
        StepResults(
            command_results=[replace(one, **lost) if one.command == command else one for one in step.command_results]
        )
        for step in history
    ]


@pytest.mark.parametrize("name", FAULTS)
def test_no_cause_is_invented(name: str) -> None:
    fault, played = FAULTS[name], replay(name)
    full = engine.examine(played.survey, load_rules())
    # An effect of the real cause is true, and moves up when that cause is not seen.
    true = {
        match.rule.name for match in full.verdicts if any(cause is match or cause.beats(match) for cause in full.causes)
    }
    # Losing an empty output changes no table.
    commands = {one.command for step in played.history for one in step.command_results if one.output}
    invented = [
        (cause.rule.name, command)
        for command in sorted(commands)
        for cause in engine.examine(
            Survey(fault.question, fault.scope, without(played.history, command), final=True), load_rules()
        ).causes
        if cause.rule.name not in true
    ]
    assert invented == []
