"""Whether a target's own package manager can take a foreign update back; nobody has saved its packages."""

from contextlib import suppress
from dataclasses import replace

from nanny_ops.diagnosis import failure_cause
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.regressions.period import Period
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.protocol.regression import FAILS, MAX_ENTRIES, OLD_VERSION, Regression


def looked_up(readings: Readings, period: Period, symptom: Regression) -> Regression:
    """Return a symptom with the way back of its first foreign suspect. Each check asks, since apt drops versions."""
    cause = failure_cause.direct(symptom)
    first = next(
        (one for one in (cause.updates if cause else symptom.suspects) if one.foreign and one.is_installed), None
    )
    if symptom.state != FAILS or first is None or first.foreign is None:
        return symptom
    installed = (one for patch in period.foreign if patch.id == first.patch_id for one in patch.updates)
    wanted = [f"{one.name}={one.old_version}" for one in installed if one.update == first.update]
    with_way = replace(first, foreign=replace(first.foreign, old_versions=_arguments(readings, wanted)))
    return replace(symptom, suspects=[with_way if one == first else one for one in symptom.suspects])


def _arguments(readings: Readings, wanted: list[str]) -> list[str] | None:
    if not wanted or not all(map(OLD_VERSION.fullmatch, wanted)):
        return None
    query = shell.query("../regressions/old_versions", *wanted, seconds=40, max_output=17_000)
    with suppress(MachineError):  # the story then says that the way back is unknown
        (answer,) = readings.ask("Its earlier versions", query)
        match answer.output.split():
            case ["none"]:
                return []
            case ["found", *words] if len(words) <= MAX_ENTRIES and all(map(OLD_VERSION.fullmatch, words)):
                return words
    return None
