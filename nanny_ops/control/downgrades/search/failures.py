"""The reported failures as the test of a search."""

from collections.abc import Mapping
from datetime import timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.interface import ERROR_LINE
from nanny_ops.protocol.downgrade_run import DowngradeRequest, SymptomState, TestResult

#: How long a test waits for a client or a job, and how often it checks meanwhile.
PATIENCE, CHECK_INTERVAL = timedelta(minutes=20), timedelta(seconds=40)


def reported(tx: Tx, machine: Machine) -> dict[str, str]:
    """Return the key and the description of each open failure, in the order in which a search follows them.

    The newest failure comes first, because the last e-mail offered the search for it. Error lines come last, because
    only a long silence shows their end. The damage of a patch has no competitor.
    """
    leading = symptoms.keys(tx, machine, DowngradeRequest(agent_id=machine.agent.id, search=True))
    known, own = symptoms.known(tx, machine), failure_history.of(machine.status)
    current = [one for one in own.regressions if one.symptom.key in leading[:1]]
    if not current:
        return {key: known[key] for key in leading[:1]}
    current += [one for one in own.failures if one.symptom.key != leading[0] and not current[0].is_covered_by(one)]
    current.sort(key=lambda one: (one.symptom.signal == ERROR_LINE, -one.found_at.timestamp()))
    return {one.symptom.key: one.symptom.text for one in current}


def first_result(states: Mapping[str, SymptomState], *, can_wait: bool) -> tuple[TestResult, list[str]]:
    """Return the result of the test with all updates installed, and the failures that the search follows from now."""
    still_open = [key for key, state in states.items() if state != "ended"]
    failing = [key for key, state in states.items() if state == "stays"]
    if not still_open:
        return "works", list(states)
    if failing and (failing[0] == still_open[0] or not can_wait):
        return "fails", failing
    return "unclear", list(states)


def later_result(states: Mapping[str, SymptomState], *, can_wait: bool) -> tuple[TestResult, list[str]]:
    """Return the same for a later test. The first failure that a downgrade ends decides all further tests.

    So a failure that no update has caused cannot hide another failure that an update has caused.
    """
    keys, found = list(states), list(states.values())
    if "ended" in found:
        return "works", [keys[found.index("ended")]]
    is_failing = found[0] == "stays" and not (can_wait and "unknown" in found)
    return "fails" if is_failing else "unclear", keys
