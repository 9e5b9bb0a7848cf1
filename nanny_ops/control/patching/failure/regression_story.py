"""The words for the failures that the regression checks of a target have found."""

from collections.abc import Iterator, Sequence

from nanny_ops.control.patching.failure import held_versions
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.known_regression import ERROR_LINE, KnownRegression
from nanny_ops.diagnosis import failure_cause, foreign_words
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.image_name import is_image, short
from nanny_ops.protocol.regression import OF_THE_WEB, UNUSED, Regression, SuspectedUpdate
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.text.shortening import shortened
from nanny_ops.protocol.updater import is_application

#: The further failures that a story lists, and the characters of a log line in such a list.
NAMED, MAX_QUOTE = 3, 200
#: Messages and reports turn this form into local time.
_TIME = "%Y-%m-%d %H:%M UTC"
_EVIDENCE = {
    "crash": "The updated program crashes.",
    "start": "The updated program does not start.",
    "earlier": "The error names a file of that update.",
    "load": "A file of that update cannot be loaded.",
    "confirmed": "An earlier downgrade of that version ended the failure.",
}


def of(own: FailureHistory, first: KnownRegression, named: str) -> Story:
    """Return the story of one failure, without its offer; ``named`` stands for the target in a command."""
    symptom = first.symptom
    summary = [f"The failure began at {first.since:{_TIME}}."]
    if first.patched_at:
        summary.append(f"{own.name} was last patched at {first.patched_at:{_TIME}}.")
    of_patch = [one for one in symptom.suspects if one.patch_id == symptom.patch_id]
    is_foreign = any(one.foreign for one in (first.cause.updates if first.cause else of_patch))
    further = [one for one in own.regressions if one is not first and one.is_current and one.is_covered_by(first)]
    by_hand = (
        f"After a repair by hand, 'nanny-ops patch {named} --dry-run' checks it again. "
        f"To accept the failure and patch now, run 'nanny-ops patch {named} --accept-loss'."
    )
    return Story(
        order_id="" if is_foreign else symptom.patch_id,
        summary=" ".join(summary),
        symptom=f"{_what(symptom)} {symptom.before}".strip(),
        log_line=symptom.quote,
        # A web server may log for any application behind it.
        log_source="A log" if symptom.signal in OF_THE_WEB else symptom.service or symptom.subject,
        cause=_cause(first),
        notes=[*_own_update(first), *_further_symptoms(further)],
        outlook=" ".join(_outlook(first)),
        next_step=by_hand if first.is_regression else "",
    )


def notes(own: FailureHistory, but: KnownRegression | None = None) -> list[str]:
    """Return lines on the failures of a target, ``but`` for one, and on what its last check could not read."""
    found = [f"Also: {text}" if but else text for text in lines([one for one in own.failures if one is not but])]
    return [*found, f"Its last regression check was incomplete: {' '.join(own.unread)}"] if own.unread else found


def lines(failures: Sequence[KnownRegression]) -> list[str]:
    """Return one line for each of the first few failures, and one with the number of the others."""
    more = [f"{counted(len(failures) - NAMED, 'further failure')}."] if failures[NAMED:] else []
    return [*map(_line, failures[:NAMED]), *more]


def _line(known: KnownRegression) -> str:
    quote = f"Log: {shortened(known.symptom.quote, MAX_QUOTE)}" if known.symptom.quote else ""
    parts = (_what(known.symptom), f"It began at {known.since:{_TIME}}.", _cause(known), quote)
    return " ".join(filter(None, parts))


def _what(symptom: Regression) -> str:
    return symptom.text or f"{symptom.subject} fails."


def _further_symptoms(found: Sequence[KnownRegression]) -> list[str]:
    """Return one line on the other symptoms of a failure; its error lines add nothing to the quoted line."""
    texts = [_what(one.symptom) for one in found if one.symptom.signal != ERROR_LINE]
    return [f"Further symptoms: {' '.join(texts[:NAMED])}"] if texts else []


def _cause(known: KnownRegression) -> str:
    if (cause := known.cause) is None:
        return ""
    first = cause.updates[0]
    sentences = [f"The cause is {held_versions.describe(known.likely[:1])}.", _EVIDENCE[cause.evidence]]
    return " ".join([*sentences, *_installer(first)])


def _own_update(known: KnownRegression) -> list[str]:
    """Return a line if a failure has no known cause, and the failing program itself was updated."""
    first = next((one for one in failure_cause.own_updates(known.symptom) if one.is_installed), None)
    if first is None or known.is_regression:
        return []
    kind = "image" if is_image(first.name) else "application" if is_application(first.name) else "package"
    name = first.name if kind == "package" else first.name.partition(":")[2]
    version = f" to {short(first.version)}" if first.version else ""
    return [" ".join([f"Its own {kind} {name} was updated{version}.", *_installer(first)])]


def _installer(update: SuspectedUpdate) -> list[str]:
    return [foreign_words.installation(update.name, update.foreign)] if update.foreign else []


def _outlook(known: KnownRegression) -> Iterator[str]:
    if known.is_out_of_sight:
        yield f"The node no longer monitors this failure, which was last seen at {known.last_seen_at:{_TIME}}."
    elif known.symptom.state == UNUSED:
        yield "No client or job has used that function since the updates were changed."
    if lasting := [version for version in known.held if version not in known.held_once]:
        yield f"Other guests and hosts do not get {held_versions.describe(lasting)}."
    if known.held_once:
        yield f"Other guests and hosts skip {held_versions.describe(known.held_once)} for one run only."
    if known.is_regression:
        yield "Nothing is downgraded automatically."
