"""What fails since a recent patch, and which of its updates the affected services use."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis import blame_words
from nanny_ops.diagnosis.blame import Blame, judge
from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources.question_focus import focus, is_named
from nanny_ops.diagnosis.sources.recent_patches import recent_patches
from nanny_ops.diagnosis.survey import Survey, optional
from nanny_ops.diagnosis.suspected_changes import troubled_units
from nanny_ops.protocol.image_name import names_one_image
from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.text.plural import first_of

SUBJECT = "recent patches"
MAX_NAMED = 5
#: The name of a package, as opposed to an image or an application.
_PACKAGE = re.compile(r"[a-z0-9][a-z0-9+.-]*")


@dataclass(kw_only=True)
class PatchRegression:
    """A symptom of the regression check, for which an update is suspected."""

    unit: str
    symptom: str
    before: str
    error: str
    change: str
    age: Seconds | None
    #: The sentences on the update and on the evidence.
    cause: str
    is_likely: bool
    later_changes: str
    #: The list of the control plane, which alone knows the options that a downgrade needs, and prints its command.
    #: Empty for a foreign update, or if the question is about something else.
    command: str
    #: Who has installed a foreign update.
    installer: str
    #: The check by which the control plane learns of the symptom.
    check: str
    is_foreign: bool
    is_package: bool
    is_image: bool
    named: bool
    #: It has a likely update, was seen just now, and is the subject of the question.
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
        blame = judge(found)
        if found.state != FAILS or not blame.suspects:
            continue
        first = (blame.likely or blame.suspects)[0]
        earlier = f" from {first.old_version}" if first.old_version else ""
        update = f"the update of {first.name}{earlier} to {first.version or 'another version'}"
        is_package, is_meant = bool(_PACKAGE.fullmatch(first.name)), _is_meant(survey, found, blame)
        is_image = names_one_image(first.name)
        check = f"nanny-ops patch {survey.scope.vmid or 'NODE'} --dry-run"
        yield PatchRegression(
            unit=found.service,
            symptom=found.text.rstrip("."),
            before=found.before.rstrip("."),
            error=found.quote,
            change=update if blame.likely else "a patch",
            age=next((patch.age for patch in recent.patches if patch.id == first.patch_id), None),
            cause=blame_words.judgement(blame).rstrip("."),
            is_likely=bool(blame.likely),
            later_changes=_listed([one.name for one in found.later_changes]),
            command=_command(survey) if (is_package or is_image) and is_meant and not blame.is_foreign else "",
            installer=blame_words.installer(blame).rstrip("."),
            check=check if is_meant else "",
            is_foreign=blame.first_foreign is not None,
            is_package=is_package,
            is_image=is_image,
            named=_is_asked(survey, found),
            fits=bool(blame.likely) and is_meant and found.key in recent.current,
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
            change=_listed([name for _, user in own for name in user.packages]),
            age=own[0][0].age,
            command=_command(survey),
            named=is_named(survey, service),
        )


def _is_meant(survey: Survey, found: Regression, blame: Blame) -> bool:
    """Return whether the question is about a symptom. While another service is down, it may be about that instead."""
    troubled = optional(troubled_units, survey) or {}
    down = [unit for unit, fails in troubled.items() if fails]
    if down and found.service not in down:
        return _is_asked(survey, found) and not any(is_named(survey, unit) for unit in down)
    return _is_asked(survey, found) or (focus(survey).open and blame.level == "regression")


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
