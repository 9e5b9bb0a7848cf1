"""The record of a failure that the regression checks of a target found."""

from collections.abc import Iterator, Sequence

from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import ERROR_LINE, KnownRegression
from nanny_ops.diagnosis import failure_cause, foreign_words
from nanny_ops.protocol import held_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.image_name import is_image, short
from nanny_ops.protocol.regression import OF_THE_WEB, UNUSED, Regression, SuspectedUpdate
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.local_times import moment
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.text.shortening import shortened
from nanny_ops.protocol.updater import is_application, spelled_out

#: The further failures that the details list, and the characters of a log line in such a list.
NAMED, MAX_QUOTE = 3, 200


def of(own: FailureHistory, first: KnownRegression, named: str) -> Story:
    """Return the details of one failure, without their offer; ``named`` stands for the target in a command."""
    symptom = first.symptom
    of_patch = [one for one in symptom.suspects if one.patch_id == symptom.patch_id]
    is_foreign = any(one.foreign for one in (first.cause.updates if first.cause else of_patch))
    further = [one for one in own.regressions if one is not first and one.is_current and one.is_covered_by(first)]
    patched = f"; last patched at {moment(first.patched_at)}" if first.patched_at else ""
    by_hand = [
        Advice.of("repair the failure by hand, and then ", downgrade_offer.verify_step(named)),
        Advice.of("to accept the failure instead and patch now, run ", Action.ACCEPT_FAILURE(named)),
    ]
    story = Story(
        order_id="" if is_foreign else symptom.patch_id,
        symptom=f"{_what(symptom)} {symptom.before}".strip(),
        log_line=symptom.quote,
        # A web server may log for any application behind it.
        log_source="web server or application log"
        if symptom.signal in OF_THE_WEB
        else symptom.service or symptom.subject,
    )
    record = result_record.of(
        _headline(first),
        status=f"failing since {moment(first.since)}{patched}",
        cause=_cause(first),
        note=[*_updates(first), *_further_symptoms(further)],
        planned=_planned(first),
        action=by_hand if first.is_regression else None,
    )
    return story.with_record(result_record.merged(story.as_record(), record))


def notes(own: FailureHistory, but: KnownRegression | None = None) -> list[str]:
    """Return notes on the failures of a target, ``but`` for one, and on what its last check could not read."""
    others = [one for one in own.failures if one is not but]
    found = [f"another failure: {_line(one)}" for one in others[:NAMED]] if but else [*map(_line, others[:NAMED])]
    found += _rest(others)
    if own.unread:
        found.append(f"the last regression check was incomplete: {phrases.value(' '.join(own.unread))}")
    return found


def lines(failures: Sequence[KnownRegression]) -> list[str]:
    """Return one line for each of the first few failures, and one with the number of the others."""
    return [*map(_line, failures[:NAMED]), *_rest(failures)]


def _rest(failures: Sequence[KnownRegression]) -> list[str]:
    return [counted(len(failures) - NAMED, "further failure")] if failures[NAMED:] else []


def _line(known: KnownRegression) -> str:
    cause = f"; cause: {_cause(known)}" if known.cause else ""
    quote = f"; log: {shortened(known.symptom.quote, MAX_QUOTE)}" if known.symptom.quote else ""
    return f"{phrases.value(_what(known.symptom))} (since {moment(known.since)}){cause}{quote}"


def _headline(known: KnownRegression) -> str:
    if known.cause is None:
        return "failing for an unknown reason"
    return f"failing after the update of {spelled_out(known.cause.updates[0].name)}"


def _what(symptom: Regression) -> str:
    return symptom.text or f"{symptom.subject} fails."


def _further_symptoms(found: Sequence[KnownRegression]) -> list[str]:
    """Return the other symptoms of a failure; its error lines add nothing to the quoted line."""
    symptoms = [one.symptom for one in found if one.symptom.signal != ERROR_LINE]
    return [f"another symptom: {phrases.value(_what(one))}" for one in symptoms[:NAMED]]


def _cause(known: KnownRegression) -> str:
    if (cause := known.cause) is None:
        return ""
    certainty = "confirmed" if cause.evidence == "confirmed" else "likely"
    return f"{held_text.describe(known.likely[:1])} ({certainty}: {failure_cause.EVIDENCE[cause.evidence]})"


def _updates(known: KnownRegression) -> list[str]:
    """Return who installed the cause; without a known cause, whether the failing program itself was updated."""
    if known.cause is not None:
        return _installer(known.cause.updates[0])
    first = next((one for one in failure_cause.own_updates(known.symptom) if one.is_installed), None)
    if first is None:
        return []
    kind = "image" if is_image(first.name) else "application" if is_application(first.name) else "package"
    name = first.name if kind == "package" else first.name.partition(":")[2]
    own = f"the failing program's own {kind} {name} {short(first.version)}".rstrip()
    # With the number of all updates, a reader does not take the only named one for the cause.
    total = known.update_count if kind == "package" and first.patch_id == known.symptom.patch_id else None
    if total == 1:
        return [f"the only installed update was {own}"]
    updates = f"{counted(total, 'update')} were installed, including" if total else "the installed updates include"
    return [f"{updates} {own}; no update is confirmed as the cause", *_installer(first)]


def _installer(update: SuspectedUpdate) -> list[str]:
    return [phrases.value(foreign_words.installation(update.name, update.foreign))] if update.foreign else []


def _planned(known: KnownRegression) -> Iterator[str]:
    if known.is_out_of_sight:
        yield f"the node no longer monitors this failure, which was last seen at {moment(known.last_seen_at)}"
    elif known.symptom.state == UNUSED:
        yield "no client or job used the failed function since the installed versions changed"
    if lasting := [version for version in known.held if version not in known.held_once]:
        yield f"other guests and hosts skip {held_text.describe(lasting)}"
    if known.held_once:
        then = "and then install the update, unless a search for the faulty update has found it by then"
        yield f"other guests and hosts skip {held_text.describe(known.held_once)} for one run only, {then}"
    if known.is_regression:
        yield "nothing is downgraded automatically"
