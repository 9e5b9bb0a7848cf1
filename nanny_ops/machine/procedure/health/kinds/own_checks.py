"""The admin's own checks in ``checks.d``; see ``plugins.sh``."""

from collections.abc import Iterator

from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.finding import WRONG, Finding, Weight, loss, note, unknown
from nanny_ops.machine.procedure.health.kinds.kind import Kind, emptied, subject
from nanny_ops.machine.procedure.health.sample import CRITICAL, OK, WARNING, Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext

_STATES = {OK: "ok", WARNING: "a warning", CRITICAL: "critical"}


def _observe(look: Sample) -> Iterator[Observation]:
    for name, (code, said) in look.plugins.items():
        if code in _STATES:
            yield Observation("check", name, "not critical", code != CRITICAL, value=_STATES[code], quote=said)
            yield Observation("check", name, "ok", code == OK, value=_STATES[code], quote=said)


def _weigh(_scene: SampleContext, lost: Failure) -> Finding | None:
    if lost.is_absent:
        return None
    weight: Weight = "firm" if lost.seen.ability == "not critical" else "weak"
    return loss(subject(lost), "failed", f"is {lost.seen.value} now{_saying(lost.seen.quote)}", weight, WRONG)


def _uncompared(scene: SampleContext) -> Iterator[Finding]:
    """Yield the checks that could not run, and those that were no better before the patch."""
    for name, (was, _) in scene.before.plugins.items():
        item = Item("check", name, "")
        code, said = scene.now.plugins.get(name, (-1, "it is gone"))
        if code not in _STATES:
            yield unknown(item, f"could not run{_saying(said)}", WRONG if was in _STATES else 0)
        elif code != OK and was not in _STATES:
            yield unknown(item, f"could not run before the patch, and is {_STATES[code]} now{_saying(said)}", WRONG)
        elif OK < code <= was:
            how = "failed" if code == CRITICAL else "changed"
            yield note(item, how, f"is {_STATES[code]}, and was no better before the patch{_saying(said)}")


def _saying(said: str) -> str:
    return f": {said.rstrip('.')}" if said else ""


def unrunnable(look: Sample) -> str:
    """Return a sentence for each check in ``checks.d`` that could not run."""
    faults = ((name, said) for name, (code, said) in look.plugins.items() if code not in _STATES)
    return " ".join(f"The custom check {name} could not run: {said.rstrip('.')}." for name, said in faults)


KIND = Kind(_observe, _weigh, (_uncompared,), quotes={"plugin": emptied})
