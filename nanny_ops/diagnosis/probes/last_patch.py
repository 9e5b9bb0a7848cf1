"""What fails since a recent patch, and which of its updates the affected services use."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources.question_focus import focus, is_named
from nanny_ops.diagnosis.sources.recent_patches import recent_patches
from nanny_ops.diagnosis.survey import Survey, optional
from nanny_ops.diagnosis.suspected_changes import troubled_units
from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.verdict import CERTAINTY

SUBJECT = "recent patches"
MAX_NAMED = 5
#: The name of a package, as opposed to an image or an application, which no downgrade takes back.
_PACKAGE = re.compile(r"[a-z0-9][a-z0-9+.-]*")


@dataclass(kw_only=True)
class PatchRegression:
    """A symptom of the regression check, with its likeliest update; ``why`` is as in ``Suspect``."""

    unit: str
    symptom: str
    before: str
    error: str
    change: str
    age: Seconds | None
    why: str
    certainty: str
    others: str
    later_changes: str
    #: The command that takes the update back; empty if there is none.
    command: str
    named: bool
    #: It is firm, was seen just now, can explain the question, and no later change competes with the update.
    fits: bool


@dataclass(kw_only=True)
class UsedUpdates:
    """The recent updates that an affected service uses, the closest first."""

    unit: str
    change: str
    age: Seconds
    command: str
    named: bool


def regressions(survey: Survey) -> Iterator[PatchRegression]:
    """Measure each symptom with an update that is still installed, however long its service has run with that."""
    recent = recent_patches(survey)
    for reason in recent.unread:
        survey.skip(reason)
    for found in recent.regressions:
        suspects = [one for one in found.suspects if one.is_installed]
        if found.state != FAILS or not suspects:
            continue
        first, named = suspects[0], _is_asked(survey, found)
        is_firm = (
            found.key in recent.current and not found.later_changes and (first.why == "named" or not found.is_weak)
        )
        earlier = f" from {first.old_version}" if first.old_version else ""
        yield PatchRegression(
            unit=found.service,
            symptom=found.text.rstrip("."),
            before=found.before.rstrip("."),
            error=found.quote,
            change=f"the update of {first.name}{earlier} to {first.version or 'another version'}",
            age=next((patch.age for patch in recent.patches if patch.id == first.patch_id), None),
            why=first.why,
            certainty=CERTAINTY.get(first.why, "possible"),
            others=_listed([one.name for one in suspects[1:]]),
            later_changes=_listed([one.name for one in found.later_changes]),
            command=f"{_command(survey)} {first.name}" if _PACKAGE.fullmatch(first.name) else "",
            named=named,
            fits=is_firm and (named or (focus(survey).open and not found.is_weak)),
        )


def used_updates(survey: Survey) -> Iterator[UsedUpdates]:
    """Measure the services that fail or are asked about; a question about none stands for all that run."""
    patches = recent_patches(survey).patches
    if not patches:
        return
    troubled = optional(troubled_units, survey) or {}
    users = [(patch, user) for patch in patches for user in patch.users]
    affected = [user.service for _, user in users if user.service in troubled or is_named(survey, user.service)]
    if not affected and focus(survey).open:
        by_count = sorted((user for _, user in users if not user.is_job), key=lambda user: -len(user.packages))
        affected = [user.service for user in by_count]
    for service in dict.fromkeys(affected):
        own = [(patch, user) for patch, user in users if user.service == service]
        yield UsedUpdates(
            unit=service,
            change=_listed([name for _, user in own for name in user.packages]),
            age=own[0][0].age,
            command=_command(survey),
            named=is_named(survey, service),
        )


def _is_asked(survey: Survey, found: Regression) -> bool:
    if found.signal in ("request", "page") and "/" in found.subject and focus(survey).web:
        return True
    return any(is_named(survey, name) for name in (found.service, found.subject) if name)


def _command(survey: Survey) -> str:
    return f"nanny-ops patch downgrade {survey.scope.vmid or 'NODE'}"


def _listed(names: list[str]) -> str:
    return first_of(list(dict.fromkeys(names)), MAX_NAMED) if names else ""


PROBES = (
    Probe("regression", SUBJECT, PatchRegression, regressions),
    Probe("used_updates", SUBJECT, UsedUpdates, used_updates),
)
