"""The words for the regressions of a target, and for what else its regression checks have found."""

from collections.abc import Iterator, Sequence

from nanny_ops.control.patching.failure import condition, held_versions
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.known_regression import ERROR_LINE, KnownRegression
from nanny_ops.control.support.name_list import join_names
from nanny_ops.diagnosis import blame_words
from nanny_ops.diagnosis.blame import judge
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.regression import FAILS, OF_THE_WEB, UNUSED, LaterChange, Regression
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.text.plural import counted

#: Further symptoms that a story names.
NAMED = 3
#: Messages and reports turn this form into local time.
_TIME = "%Y-%m-%d %H:%M UTC"


def of(own: FailureHistory, first: KnownRegression, named: str) -> Story:
    """Return the story of one regression, with the others as notes; ``named`` stands for the target in a command."""
    symptom = first.symptom
    fault = "a fault" if first.is_regression else "a new error"
    start = "It passed the health check after its patch, but now has"
    if own.damage:
        start = "It also has"
    elif judge(first.symptom).is_foreign:
        start = "It was patched without the health check of nanny-ops, and has"
    summary = f"{start} {fault}, first seen {first.since:{_TIME}}."
    return Story(
        order_id="" if judge(first.symptom).is_foreign else symptom.patch_id,
        summary=summary,
        symptom=_what(first),
        log_line=symptom.quote,
        log_source=_log_source(symptom),
        cause=" ".join(_cause(first)),
        notes=notes(own, but=first),
        outlook=" ".join(_outlook(own, first)),
        next_step=(
            f"If you repair it by hand, 'nanny-ops patch {named} --dry-run' checks it again. "
            f"If it is fine as it is, 'nanny-ops patch {named} --accept-loss' accepts the fault and patches it now."
        ),
    )


def notes(own: FailureHistory, but: KnownRegression | None = None) -> list[str]:
    """Return lines on the open regressions of a target, ``but`` for one, and on what its last check could not read."""
    others = [one for one in _worth_telling(own) if one is not but]
    lines = [_in_brief(one, but) for one in others[:NAMED]]
    if others[NAMED:]:
        lines.append(f"It has {counted(len(others) - NAMED, 'further symptom')}.")
    if own.unread:
        lines.append(f"Its last regression check was incomplete: {' '.join(own.unread)}")
    return lines


def first_note(own: FailureHistory) -> str:
    """Return a line on the first symptom for which no update is blamed; empty without one."""
    found = [one for one in _worth_telling(own) if (not one.is_regression)]
    return blame_words.line(found[0].symptom) if found else ""


def _worth_telling(own: FailureHistory) -> list[KnownRegression]:
    """Return the open symptoms, error lines last; the lesser ones of a service with a regression add nothing."""
    failing = {one.symptom.service for one in own.regressions if one.symptom.is_open and one.is_regression} - {""}
    current = [one for one in own.regressions if one.is_current]
    found = [
        one
        for one in current
        if one.is_regression or (one.symptom.state == FAILS and one.symptom.service not in failing)
    ]
    failures = [one for one in found if one.symptom.signal != ERROR_LINE]
    quoted = {one.symptom.quote for one in failures}
    return [*failures, *(one for one in found if one.symptom.signal == ERROR_LINE and one.symptom.quote not in quoted)]


def _log_source(symptom: Regression) -> str:
    """Return who has written the quoted line; for a web server, that may be any application behind it."""
    if symptom.signal in OF_THE_WEB:
        return "A log"
    return symptom.service or symptom.subject


def _what(known: KnownRegression) -> str:
    symptom = known.symptom
    return f"{symptom.text or f'{symptom.subject} fails.'} {symptom.before}".strip()


def _in_brief(known: KnownRegression, told: KnownRegression | None) -> str:
    """Return one line, without what it shares with the regression that is ``told`` in full."""
    label = "Not put down to an update" if (not known.is_regression) else "Also"
    parts = [f"{label}, since {known.since:{_TIME}}: {_what(known)}"]
    if told is None or not known.suspects or (known.likely or known.suspects) != (told.likely or told.suspects):
        parts.append(blame_words.cause(judge(known.symptom)))
    if known.symptom.quote and (told is None or known.symptom.quote != told.symptom.quote):
        parts.append(f"Its log: {known.symptom.quote}")
    return " ".join(parts)


def _cause(known: KnownRegression) -> Iterator[str]:
    symptom = known.symptom
    yield blame_words.cause(judge(known.symptom))
    if symptom.later_changes:
        yield f"Changed after the patch, and not by nanny-ops: {_changes(symptom.later_changes)}."


def _changes(changes: Sequence[LaterChange]) -> str:
    names = []
    for change in changes:
        at = parse_reported(change.at)
        name = f"the stop of {change.name}" if change.kind == "stop" else change.name
        names.append(f"{name} ({at:{_TIME}})" if at else name)
    return join_names(names)


def _outlook(own: FailureHistory, known: KnownRegression) -> Iterator[str]:
    if known.is_out_of_sight:
        yield f"Its node no longer knows this symptom, which a check has last seen at {known.last_seen_at:{_TIME}}."
    elif known.symptom.state == UNUSED:
        yield "At the last check, no client or job had used that function since the suspect was replaced."
    if lasting := [version for version in known.held if version not in known.held_once]:
        yield f"Meanwhile, other guests and hosts do not get {held_versions.describe(lasting)}."
    if known.held_once:
        versions = held_versions.describe(known.held_once)
        proof = "" if judge(known.symptom).is_foreign else ", unless a downgrade proves it faulty"
        yield f"Other guests and hosts skip {versions} for one run only{proof}."
    if not known.is_regression:
        yield "This symptom holds no update back."
    if condition.needs_repair_check(own) or condition.is_given_up(own):
        yield "Nothing is downgraded automatically."
    else:
        yield "Nothing is downgraded automatically, and it still gets its patches."
