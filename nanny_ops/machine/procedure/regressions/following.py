"""The state of a counted symptom after a downgrade, until a failure or a success shows the effect."""

from datetime import timedelta

from nanny_ops.machine.procedure.regressions import changes
from nanny_ops.machine.procedure.regressions.period import Period
from nanny_ops.machine.procedure.regressions.symptom import seconds
from nanny_ops.protocol.logic import silence
from nanny_ops.protocol.regression import ENDED, FAILS, UNUSED, Regression


def last_step(period: Period) -> int:
    """Return the end of the last downgrade or step of a search; 0 if there was none."""
    return max((ended for _, ended in period.downgrades), default=0)


def after_downgrade(period: Period, known: Regression, read_at: float) -> str:
    """Return the state of an open symptom; ``read_at`` is the time until which the logs were read, or 0."""
    updates = [one for patch in period.installations for one in patch.updates]
    removed = [one for one in updates if not (changes.is_installed(period, one) or changes.is_superseded(period, one))]
    changed_at = max([last_step(period), *(period.changed_at.get(changes.bare(one.name), 0) for one in removed)])
    failed_at = seconds(known.last_at)
    if not changed_at or changed_at < failed_at:
        return FAILS
    if known.signal not in silence.SIGNALS or (interval := silence.mean_interval(known)) is None:
        return UNUSED
    required = silence.required(max(interval, timedelta(seconds=changed_at - failed_at)))
    return ENDED if read_at - changed_at >= required.total_seconds() else UNUSED
