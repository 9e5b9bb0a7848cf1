from nanny_ops.control.assistant.run_state import STEPS, RunState
from nanny_ops.protocol.assistant import Findings, RunResults, Triage


def test_a_run_continues_at_the_first_step_without_a_result() -> None:
    state = RunState(question="", results=RunResults(triage=Triage(requires_data=True), data=Findings()))
    assert state.next_step == "optimization"
    assert [step for step in STEPS if state.skips(step)] == ["optimization", "actions"]
