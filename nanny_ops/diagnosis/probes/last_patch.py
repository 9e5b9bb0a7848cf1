"""What fails since a recent patch, and whether the affected services use its updates."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from nanny_ops.diagnosis import failure_cause, foreign_words
from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources.question_focus import focus, is_named
from nanny_ops.diagnosis.sources.recent_patches import recent_patches
from nanny_ops.diagnosis.survey import Survey, optional
from nanny_ops.diagnosis.suspected_changes import troubled_units
from nanny_ops.protocol.image_name import names_one_image
from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.text.plural import counted, first_of

SUBJECT = "recent patches"
MAX_NAMED = 5
#: The name of a package, as opposed to an image or an application.
_PACKAGE = re.compile(r"[a-z0-9][a-z0-9+.-]*")


@dataclass(kw_only=True)
class PatchRegression:
    """A symptom of the regression check, with the update against which there is direct evidence, if any."""

    unit: str
    symptom: str
    before: str
    error: str
    change: str
    age: Seconds | None
    #: The sentence on the evidence.
    cause: str
    is_likely: bool
    later_changes: str
    #: With a cause, the list of the control plane, which alone knows the options that a downgrade needs; otherwise the
    #: search. Empty if a foreign update is the cause, or if the question is about something else.
    command: str
    #: Who has installed a foreign update.
    installer: str
    #: The check by which the control plane learns of the symptom.
    check: str
    is_foreign: bool
    #: Whether an image is the cause, or an application that has its own updater.
    is_image: bool
    is_application: bool
    named: bool
    #: It has a cause, was seen just now, and is the subject of the question.
    fits: bool


@dataclass(kw_only=True)
class UsedUpdates:
    """How many recent updates an affected service uses."""

    unit: str
    change: str
    age: Seconds
    command: str
    named: bool


def regressions(survey: Survey) -> Iterator[PatchRegression]:
    """Measure each symptom that still fails."""
    recent = recent_patches(survey)
    for reason in recent.unread:
        survey.skip(reason)
    for found in recent.regressions:
        if found.state == FAILS:
            age = next((patch.age for patch in recent.patches if patch.id == found.patch_id), None)
            yield _measured(survey, found, age, is_current=found.key in recent.current)


def _measured(survey: Survey, found: Regression, age: float | None, *, is_current: bool) -> PatchRegression:
    cause = failure_cause.direct(found)
    is_meant = _is_meant(survey, found, is_grave=cause is not None or failure_cause.is_outage(found))
    fact = PatchRegression(
        unit=found.service,
        symptom=found.text.rstrip("."),
        before=found.before.rstrip("."),
        error=found.quote,
        change="a patch",
        age=age,
        cause="There is no direct evidence that an update is the cause",
        is_likely=False,
        later_changes=_listed([one.name for one in found.later_changes]),
        command=f"{_command(survey)} --search" if is_meant else "",
        installer="",
        check=f"nanny-ops patch {survey.scope.vmid or 'NODE'} --dry-run" if is_meant else "",
        is_foreign=False,
        is_image=False,
        is_application=False,
        named=_is_asked(survey, found),
        fits=False,
    )
    if cause is None:
        return fact
    first = cause.updates[0]
    earlier = f" from {first.old_version}" if first.old_version else ""
    is_image = names_one_image(first.name)
    is_application = not (is_image or _PACKAGE.fullmatch(first.name))
    return replace(
        fact,
        change=f"the update of {first.name}{earlier} to {first.version or 'another version'}",
        age=next((patch.age for patch in recent_patches(survey).patches if patch.id == first.patch_id), age),
        cause=failure_cause.EVIDENCE[cause.evidence].capitalize(),
        is_likely=True,
        command=_command(survey) if is_meant and not (is_application or first.foreign) else "",
        installer=foreign_words.installation(first.name, first.foreign).rstrip(".") if first.foreign else "",
        is_foreign=first.foreign is not None,
        is_image=is_image,
        is_application=is_application,
        fits=is_meant and is_current,
    )


def used_updates(survey: Survey) -> Iterator[UsedUpdates]:
    """Measure the services without a judged symptom that fail or are asked about, or else all that run."""
    patches = recent_patches(survey).patches
    if not patches:
        return
    troubled = optional(troubled_units, survey) or {}
    users = [(patch, user) for patch in patches for user in patch.users]
    affected = [user.service for _, user in users if user.service in troubled or is_named(survey, user.service)]
    if not affected and focus(survey).open:
        by_count = sorted((user for _, user in users if not user.is_job), key=lambda user: -len(user.packages))
        affected = [user.service for user in by_count]
    judged = {one.service for one in recent_patches(survey).regressions if one.state == FAILS}
    for service in dict.fromkeys(name for name in affected if name not in judged):
        own = [(patch, user) for patch, user in users if user.service == service]
        yield UsedUpdates(
            unit=service,
            change=counted(len({name for _, user in own for name in user.packages}), "updated package"),
            age=own[0][0].age,
            command=f"{_command(survey)} --search",
            named=is_named(survey, service),
        )


def _is_meant(survey: Survey, found: Regression, *, is_grave: bool) -> bool:
    """Return whether the question is about a symptom. While another service is down, it may be about that instead."""
    troubled = optional(troubled_units, survey) or {}
    down = [unit for unit, fails in troubled.items() if fails]
    if down and found.service not in down:
        return _is_asked(survey, found) and not any(is_named(survey, unit) for unit in down)
    return _is_asked(survey, found) or (focus(survey).open and is_grave)


def _is_asked(survey: Survey, found: Regression) -> bool:
    if found.signal in ("request", "page") and "/" in found.subject and focus(survey).web:
        return True
    route = found.subject.split("/")[1:] if found.signal == "request" else []
    return any(is_named(survey, name) for name in (found.service, found.subject, *route) if name)


def _command(survey: Survey) -> str:
    return f"nanny-ops patch downgrade {survey.scope.vmid or 'NODE'}"


def _listed(names: list[str]) -> str:
    return first_of(list(dict.fromkeys(names)), MAX_NAMED) if names else ""


PROBES = (
    Probe("regression", SUBJECT, PatchRegression, regressions),
    Probe("used_updates", SUBJECT, UsedUpdates, used_updates),
)
