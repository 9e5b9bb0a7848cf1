"""Each end of a search, as a record."""

from collections.abc import Collection, Sequence
from datetime import timedelta

from nanny_ops.control.downgrades import facts
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress, SearchProgress
from nanny_ops.control.downgrades.search import texts
from nanny_ops.control.failure_details import downgrade_offer, downgrade_search
from nanny_ops.control.failures.interface import MAX_NAMED_SERVICES
from nanny_ops.protocol import result_record
from nanny_ops.protocol.action import Action, Advice, OfferedAction
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import counted, first_of

_SEARCH = "search for the faulty update"
_NO_RESULT = f"{_SEARCH} had no reliable result"
_BEFORE = "before the search: "
_NOT_FIXED = "the failure is not fixed"
#: By the last health check of an automatic search: the status, and the headline unless the guest works.
_HEALTH = {
    "ended": ("the guest passes its health check", ""),
    "stays": ("the guest fails its health check", f"broken after the {_SEARCH}"),
    "unknown": ("the guest could not be checked after the last step", f"health unknown after the {_SEARCH}"),
}
#: By the reason for which a search leaves updates out: how to test them.
_WAYS = {
    downgrade_search.VENDOR: "to test {} too, check that the older version can read the present data",
    downgrade_search.HELD: "to test {} too, remove the hold",
    downgrade_search.NO_DOWNGRADE: "to test {} too, install the older version by hand",
}
NOT_FAILING = result_record.of(
    f"{_SEARCH} not needed; the test shows no failure", status="the test passes with all updates installed"
)
DESTROYED = result_record.of(f"{_SEARCH} aborted", status="the search stopped, because a downgrade damaged data")
WORKS_WITH_ALL = result_record.of(
    "the failure did not return; no update is faulty",
    cause="unknown; the failure occurred only when the updates were first installed",
)


def found(machine: Machine, progress: Progress, search: SearchProgress) -> ResultRecord:
    """Return the result of a search that found the faulty update."""
    faulty = [one for one in progress.downgraded if one.source in search.faulty]
    dependent = texts.names(one.source for one in progress.downgraded if one.source not in search.faulty)
    noun, others = "update" if len(search.faulty) == 1 else "updates", len(progress.cleared)
    record = result_record.of(
        f"faulty {noun} {facts.sources(faulty)} found and downgraded; the failure is fixed",
        status="the test passes now",
        failure=_failures(progress, _BEFORE),
        cause=f"{facts.versions(faulty)} (confirmed by {counted(len(search.steps), 'test')})",
        installed=f"{counted(others, 'other update is', 'other updates are')} installed again" if others else "",
        note=[dependent and f"downgraded only because of dependencies: {dependent}", facts.DATA_KEPT],
    )
    return result_record.merged(
        record,
        facts.of_downgraded(progress, progress.downgraded),
        facts.of_restarts(machine, progress),
        facts.of_earlier_downgrades(machine, progress),
        _skipped(search),
    )


def without_cause(
    progress: Progress, search: SearchProgress, why: ResultRecord, named: str, *, is_excluded: bool
) -> ResultRecord:
    """Return the result of an admin's search that found no faulty update, with the packages that the target has now."""
    is_finding = search.ending is not None and search.ending.is_finding
    prefix = "" if progress.symptom == "stays" else _BEFORE
    record = result_record.merged(
        result_record.of(failure=_failures(progress, prefix) or facts.failures(progress, search.reported, _BEFORE)),
        _untested(search, named, is_excluded=is_excluded) if progress.symptom != "ended" and is_finding else None,
        why,
        facts.of_downgraded(progress, progress.guilty),  # only a search that an upgrade aborted has these
        _skipped(search),
    )
    if progress.on_trial:
        return _still_downgraded(record, progress, search, named, is_excluded=is_excluded)
    if not progress.has_changed:
        return record.adding(note=facts.UNCHANGED)
    again = f"the same updates as before the search{', except the downgraded updates' if progress.guilty else ''}"
    return record.adding(installed=again, note=facts.DATA_KEPT)


def after_repair(
    progress: Progress, search: SearchProgress, why: ResultRecord, named: str, *, is_excluded: bool
) -> ResultRecord:
    """Return the result of an automatic search that found no faulty update; its first words say if the guest works."""
    status, headline = _HEALTH[progress.symptom]
    left, is_finding = progress.on_trial, search.ending is not None and search.ending.is_finding
    record = result_record.merged(
        result_record.of(headline or why.headline, status=status, failure=_failures(progress, _BEFORE)),
        why.only("failure", "log", "cause", "note").adding(note=() if is_finding else why.values("status")),
        search.restore_failure if search.has_given_up else None,
    ).replacing(headline or why.headline)
    exclusion = downgrade_offer.overriding(is_excluded=is_excluded)
    if search.unfinished:
        repair = Advice.of("fix the cause, then run ", Action.REPAIR(named, *exclusion))
        record = record.adding(failure=_interrupted(search), action=repair)
    if progress.symptom != "ended":
        record = result_record.merged(record, _untested(search, named, is_excluded=is_excluded))
        record = record.adding(action=Advice.of("to find what is broken, run ", Action.INVESTIGATE(named)))
    if not left:
        return record.adding(installed="all updates of the patch")
    if not search.is_held:
        return record.adding(
            downgraded=texts.names(one.source for one in left),
            pending=facts.missing_fixes(progress, left, "until the next patch"),
            planned="the next patch installs these updates again, and repairs the guest again if the failure returns",
        )
    record = result_record.merged(record, facts.of_downgraded(progress, left))
    if progress.symptom != "ended":
        return record
    again = downgrade_offer.reinstall_action(named, left, is_excluded=is_excluded)
    own = Action.SEARCH_BY_HAND(named, *exclusion)
    trigger = "; before each answer, do what triggered the failure, such as a reboot"
    return record.adding(
        note="the failure ended with the downgrade of these updates, so they stay held on this guest",
        action=Advice.of("to find the faulty one, run ", again, " and then ", own, trigger),
    )


def not_returned(machine: Machine) -> ResultRecord:
    """Return the finding that the failure did not return with all updates installed."""
    return result_record.of(
        "the failure did not return during the search; no faulty update found",
        status="the test passes with all updates installed, but they are not cleared",
        cause="unknown; a restart may have fixed the failure, or nothing triggered the failure during the search",
        action=_with_own_test(machine, "a test that triggers the failure"),
    )


def migrated(sources: Collection[str]) -> ResultRecord:
    """Return the finding of a search that had to leave out the updates which have migrated data meanwhile."""
    names = texts.names(sorted(sources))
    cause = f"unknown; {names} may have migrated data during the search, and was therefore not downgraded again"
    return result_record.of(_NO_RESULT, cause=cause)


def not_fixed(machine: Machine, search: SearchProgress, sources: Sequence[str]) -> ResultRecord:
    """Return the finding that the failure has another cause."""
    details = dict.fromkeys(one.detail for one in search.steps if one.detail)
    cleared = "the tested updates" if search.left_out else "the recent updates"
    return result_record.of(
        f"failure continues; {cleared} are not the cause",
        status="the test fails with and without the updates",
        failure=[f"your probe: {detail}" for detail in details],
        cause=f"unknown; downgrading {texts.names(sources)} did not fix the failure",
        action=[
            "if the probe failed for another reason, correct the probe and search again" if details else "",
            Advice.of("to look for another cause, run ", Action.INVESTIGATE(machine.named)),
        ],
    )


def not_in_effect(machine: Machine, sources: Sequence[str], services: Sequence[str]) -> ResultRecord:
    """Return the finding of a test in which some services kept running the newer version."""
    running = first_of(services, MAX_NAMED_SERVICES)
    return result_record.of(
        f"failure continues; the search could not test {texts.names(sources)}",
        status="the test also failed with the updates downgraded",
        cause=f"unknown; {running} kept running the newer version, because a search does not restart such services",
        action=_by_name(machine, sources),
    )


def not_started(machine: Machine, services: Sequence[str]) -> ResultRecord:
    """Return the finding of a test for which a failed service was not started."""
    names = first_of(services, MAX_NAMED_SERVICES)
    return result_record.of(
        _NO_RESULT,
        status=_NOT_FIXED,
        cause=f"unknown; the search did not restart {names}, so the test could not show the effect of the downgrade",
        action=Advice.of(
            "run ",
            _offer(machine, Action.SEARCH_BY_HAND),
            ", and restart each failed service yourself before each answer",
        ),
    )


def unreliable(machine: Machine) -> ResultRecord:
    """Return the finding that the tests contradict each other."""
    return result_record.of(
        _NO_RESULT,
        status=_NOT_FIXED,
        cause="unknown; the test results contradict each other, or more than two updates are faulty",
        action=_with_own_test(machine, "a test that detects the failure more reliably"),
    )


def undecided(machine: Machine, search: SearchProgress, sources: Collection[str]) -> ResultRecord:
    """Return why the search could not finish, and the updates to which it narrowed the failure."""
    notes = (
        ["the package manager refused some steps, so the search could not test each update separately"]
        if search.refused
        else []
    )
    if search.why_unclear or any(one.result == "unclear" for one in search.steps):
        notes.append(f"the test gave no clear result{f': {search.why_unclear}' if search.why_unclear else ''}")
    record = result_record.of(_NO_RESULT, status=_last_known(search), note=notes)
    if not sources:
        return record.adding(cause="unknown", action=_with_own_test(machine, "your own test"))
    return record.adding(
        cause=f"suspected, not confirmed: {texts.names(sorted(sources))}", action=_by_name(machine, sources)
    )


def cancelled(machine: Machine) -> ResultRecord:
    """Return the end after a cancellation."""
    return _aborted("it was cancelled", _again(machine)).replacing(f"{_SEARCH} cancelled")


def forbidden(machine: Machine, refusal: str) -> ResultRecord:
    """Return the end after a pause has begun or the window of the guest has closed."""
    return _aborted("no further change was allowed", _again(machine)).adding(note=refusal)


def unanswered(machine: Machine, search: SearchProgress) -> ResultRecord:
    """Return the end after a question expired."""
    if search.question is not None and search.question.waits_for != "person":
        why = "your test command sent no result, so its terminal has probably gone"
        action = Advice.of(_again(machine, Action.SEARCH_WITH_COMMAND), ", in a terminal that stays open")
        return _aborted(why, action).adding(status=_last_known(search))
    action = Advice.of(
        _again(machine, Action.SEARCH_BY_HAND), ", and answer each question in that terminal or in the web console"
    )
    why = f'nobody answered the question "{texts.QUESTION}" in time'
    return _aborted(why, action).adding(status=_last_known(search))


def overdue(machine: Machine, limit: timedelta) -> ResultRecord:
    """Return the end after the deadline."""
    why = f"it did not finish within {counted(limit // timedelta(hours=1), 'hour')}"
    return _aborted(
        why, Advice.of("to search again with a faster test, run ", _offer(machine, Action.SEARCH_WITH_PROBE))
    )


def disturbed(machine: Machine) -> ResultRecord:
    """Return the end after another task or a person changed a candidate."""
    why = f"another task or a user changed the packages of {machine.name}, which invalidated the tests"
    return _aborted(why, _again(machine))


def failed(failure: ResultRecord) -> ResultRecord:
    """Return the end after a step failed or was refused."""
    return failure.replacing(f"{_SEARCH} failed", status="the search stopped before it found the cause")


def _last_known(search: SearchProgress) -> str:
    """Return what the tests say of the failure with all updates installed, which is how the search leaves a target."""
    clear = [one.result for one in search.steps if not one.downgraded and one.result != "unclear"]
    if clear[-1:] == ["fails"]:
        return f"{_NOT_FIXED}, according to the last test with all updates installed"
    return "it is unknown whether the failure still occurs"


def _aborted(why: str, action: Advice) -> ResultRecord:
    return result_record.of(
        f"{_SEARCH} aborted", status=f"the search stopped without a result, because {why}", action=action
    )


def _still_downgraded(
    record: ResultRecord, progress: Progress, search: SearchProgress, named: str, *, is_excluded: bool
) -> ResultRecord:
    sources = list(dict.fromkeys(one.source for one in progress.on_trial))
    state = "possibly still downgraded" if search.is_uncertain else "still downgraded"
    repair = ["--repair"] if search.unfinished else []
    command = downgrade_offer.reinstall_action(named, progress.on_trial, *repair, is_excluded=is_excluded)
    headline = f"{record.headline}; {counted(len(sources), 'update')} {state}"
    left = result_record.of(
        f"{headline}; the installation was interrupted" if search.unfinished else headline,
        failure=_interrupted(search),
        downgraded=f"{state}: {', '.join(sources)}",
        pending=facts.missing_fixes(progress, progress.on_trial, "until you install the update again"),
        action=Advice.of("to install these updates again, run ", command),
        note="these updates are not held, so the next patch installs them too",
    )
    return result_record.merged(left, record, search.restore_failure).adding(note=facts.DATA_KEPT)


def _interrupted(search: SearchProgress) -> str:
    return search.unfinished and f"the package manager was interrupted, and has not finished {search.unfinished}"


def _untested(search: SearchProgress, named: str, *, is_excluded: bool) -> ResultRecord:
    """Return how to test the updates that a search has left out."""
    by_reason = {why: [name for name, own in search.left_out.items() if own == why] for why in _WAYS}
    options = ["--allow-vendor"] if by_reason[downgrade_search.VENDOR] else []
    then = Advice.of(", and run ", Action.SEARCH(named, *options, *downgrade_offer.overriding(is_excluded=is_excluded)))
    actions = [
        Advice.of(_WAYS[why].format(texts.names(names)), "" if why == downgrade_search.NO_DOWNGRADE else then)
        for why, names in by_reason.items()
        if names
    ]
    return result_record.of(action=actions)


def _failures(progress: Progress, prefix: str) -> list[str]:
    return facts.failures(progress, progress.symptoms, prefix)


def _skipped(search: SearchProgress) -> ResultRecord:
    return result_record.of(note=f"not tested: {texts.skipped(search.left_out)}" if search.left_out else "")


def _by_name(machine: Machine, sources: Collection[str]) -> Advice | None:
    plain = sorted(filter(downgrade_offer.is_plain_name, sources))
    downgrade = _offer(machine, Action.DOWNGRADE, *plain)
    return Advice.of(f"to test {texts.names(plain)} yourself, run ", downgrade) if plain else None


def _with_own_test(machine: Machine, test: str) -> Advice:
    return Advice.of(
        f"to search again with {test}, run ",
        _offer(machine, Action.SEARCH_WITH_PROBE),
        " (the page must load), ",
        _offer(machine, Action.SEARCH_WITH_COMMAND),
        " (it runs where you type it, and must exit with 0) or ",
        _offer(machine, Action.SEARCH_BY_HAND),
        " (you answer)",
    )


def _again(machine: Machine, search: Action = Action.SEARCH) -> Advice:
    return Advice.of("to search again by downgrading and reinstalling updates, run ", _offer(machine, search))


def _offer(machine: Machine, action: Action, *words: str) -> OfferedAction:
    return action(machine.named, *words, *downgrade_offer.overriding(is_excluded=machine.is_excluded))
