"""How long a crash or an error line must be absent to count as ended. No success can show the end of these failures."""

from datetime import timedelta

from nanny_ops.protocol.regression import Regression
from nanny_ops.protocol.text.clock import parse_reported

#: The signals that have no successes.
SIGNALS = ("process", "error_line")
#: After a downgrade, the restarted services may log errors for this long. Events in that time do not count.
RESTART_GRACE = timedelta(seconds=20)
#: At a steady rate, chance gives a silence of so many mean intervals in less than one of a hundred tests.
INTERVALS, MINIMUM = 5, timedelta(minutes=2)


def mean_interval(symptom: Regression) -> timedelta | None:
    """Return the mean time between the failures of a symptom; None unless it has failed at least twice."""
    since, last_at = parse_reported(symptom.since), parse_reported(symptom.last_at)
    if since is None or last_at is None or symptom.count_since is None or symptom.count_since.bad < 2:
        return None
    return max(last_at - since, timedelta()) / (symptom.count_since.bad - 1)


def required(interval: timedelta) -> timedelta:
    """Return the silence after a downgrade that shows the end of a failure with this interval."""
    return max(RESTART_GRACE + INTERVALS * min(interval, timedelta(days=365)), MINIMUM)
