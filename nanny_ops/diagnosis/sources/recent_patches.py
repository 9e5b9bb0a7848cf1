"""Read the patches that the node still observes, and what the regression check finds since them."""

from dataclasses import dataclass, field

import msgspec

from nanny_ops.diagnosis.survey import Survey, Unchecked, shared
from nanny_ops.protocol.regression import Regression, ServiceUpdates

#: The last line of ``profile kept`` if the target has such patches. NannyAgent knows neither it nor the command.
OBSERVED = "observed"


@dataclass(frozen=True, kw_only=True)
class RecentPatch:
    """A patch, with the users of its updates that are still installed."""

    id: str
    #: In seconds.
    age: float
    users: list[ServiceUpdates]


@dataclass(frozen=True, kw_only=True)
class RecentPatches:
    """The answer to ``profile patches``."""

    #: The latest first.
    patches: list[RecentPatch] = field(default_factory=list)
    regressions: list[Regression] = field(default_factory=list)
    #: The keys of those that were seen just now, and not only by the last regression check.
    current: list[str] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)


@shared
def recent_patches(survey: Survey) -> RecentPatches:
    """Return the patches of the observation period; without any, nothing runs in the target. Raises Unchecked."""
    if OBSERVED not in survey.run("profile kept").lines:
        return RecentPatches()
    try:
        return msgspec.convert(survey.run("profile patches").json(), RecentPatches)
    except msgspec.ValidationError:
        raise Unchecked("the node's list of recent patches is malformed") from None
