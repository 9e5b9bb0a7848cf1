"""The sentences of a running search, and of its result."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import timedelta

from nanny_ops.control.downgrades import ending
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress, SearchProgress
from nanny_ops.control.patching.failure import downgrade_effect, downgrade_offer, downgrade_search
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.text.plural import counted, first_of

CANCELLED = "The search was cancelled."
NOT_FAILING = "The test passes with all updates installed, so there is no failure to search for."
NOT_RETURNED = (
    "The failure ended during the search, and did not return when all updates were installed again. "
    "A restart may have fixed it, or it may occur only at times. No update was found faulty."
)
UNRELIABLE = (
    "The test results contradict each other, or more than two updates are faulty. No update was found faulty. "
    "Repeat the search with a test that fails every time: --probe, --run or --ask."
)
NO_CLIENT = "no client or job used the failing function."
WAITING_FOR_CLIENT = "Waiting for a client or a job to use the failing function. Try that function now."


def names(sources: Iterable[str]) -> str:
    """Return a list of source packages that is shortened only if it is very long."""
    return first_of(list(dict.fromkeys(sources)), downgrade_search.MAX_LISTED)


def left_out(reasons: Mapping[str, str]) -> str:
    """Return the sentences on the updates that a search leaves out; empty without any."""
    text = downgrade_search.omission(reasons)
    if downgrade_search.VENDOR in reasons.values():
        return f"{text} --allow-vendor includes the updates that may have migrated data."
    return text


def state(progress: Progress, search: SearchProgress) -> str:
    """Return a clause on the updates that are downgraded at present."""
    count, total = len({one.source for one in progress.on_trial}), len({one.source for one in search.candidates})
    if not count:
        return "all updates are installed"
    if count == 1:
        return f"{progress.on_trial[0].source} is downgraded"
    return f"{count} of {counted(total, 'update')} are downgraded"


def question(name: str, clause: str) -> str:
    """Return the request to test a target."""
    return f"On {name}, {clause}. Try the failing function now. Does it work?"


def change(search: SearchProgress, down: Sequence[RecentUpdate], restore: Sequence[RecentUpdate]) -> str:
    """Return the result of the last test, and what the next step changes."""
    if search.ending is not None:
        return "Installing all updates again."
    last = search.steps[-1].result
    lines = [{"works": "The test passed.", "fails": "The test failed.", "unclear": "The test was unclear."}[last]]
    if restore:
        lines.append(f"Reinstalling {ending.sources(restore)}.")
    if down:
        lines.append(f"Downgrading {ending.sources(down)}.")
    return " ".join(lines)


def found(machine: Machine, progress: Progress, search: SearchProgress) -> str:
    """Return the result of a search that found the faulty update."""
    subject = "update is" if len(search.faulty) == 1 else "updates are"
    lines = [f"The faulty {subject} {names(search.faulty)}.", ending.older_versions(progress.downgraded)]
    if dependent := [one.source for one in progress.downgraded if one.source not in search.faulty]:
        lines.append(f"Downgraded only because of dependencies: {names(dependent)}.")
    lines.append("The test passes now.")
    if progress.cleared:
        lines.append(f"{counted(len(progress.cleared), 'other update is', 'other updates are')} installed again.")
    lines += [ending.HELD, ending.REBOOT if progress.needs_reboot else "", ending.until_reboot(machine, progress)]
    return _joined(*lines, ending.earlier_downgrades(machine, progress), _extent(search))


def without_cause(machine: Machine, progress: Progress, search: SearchProgress, why: str) -> str:
    """Return the result of a search that found no faulty update."""
    present = state_at_end(progress, search, machine.named, is_excluded=machine.is_excluded)
    return _joined(why, present, _extent(search))


def state_at_end(progress: Progress, search: SearchProgress, named: str, *, is_excluded: bool) -> str:
    """Return whether all updates are installed, or else those that are not, with the command that installs them."""
    kept = ending.older_versions(progress.guilty) if progress.guilty else ""  # only a search of 0.8.0 has these
    if not progress.on_trial:
        done = f"All {'other ' if kept else ''}updates that the search downgraded are installed again."
        return _joined(kept, done if progress.has_changed else "No package was changed.")
    command = downgrade_offer.reinstall_command(named, progress.on_trial, is_excluded=is_excluded)
    sources = ", ".join(dict.fromkeys(one.source for one in progress.on_trial))
    listed = f"These updates {'may still be' if search.is_uncertain else 'are still'} downgraded: {sources}."
    return _joined(kept, search.restore_error, listed, f"To install them, run '{command}'.")


def not_fixed(machine: Machine, sources: Sequence[str]) -> str:
    """Return the finding that the failure has another cause."""
    return (
        f"Downgrading these updates does not fix the failure: {names(sources)}. "
        f"To look for another cause, run 'nanny-ops investigate {machine.named}'."
    )


def not_in_effect(machine: Machine, sources: Sequence[str], services: Sequence[str]) -> str:
    """Return the finding of a test in which some services kept running the newer version."""
    return (
        f"The test also failed with the updates downgraded, but the search could not test {names(sources)}: "
        f"it does not restart {first_of(services, downgrade_effect.NAMED)}. {_by_name(machine, sources)}"
    )


def undecided(machine: Machine, search: SearchProgress, sources: Collection[str]) -> str:
    """Return why the search could not finish, and the updates to which it has narrowed the failure."""
    lines = []
    if search.refused:
        lines.append("apt refused some steps, so the search could not test each update separately.")
    if any(one.result == "unclear" for one in search.steps):
        lines.append(f"The test gave no clear result{f': {search.why_unclear}' if search.why_unclear else '.'}")
    if sources:
        lines += [f"The tests point to {names(sorted(sources))}, but confirm no update.", _by_name(machine, sources)]
    else:
        lines.append(f"Repeat '{_search(machine)}' with a test of your own: --probe, --run or --ask.")
    return _joined(*lines)


def unanswered(machine: Machine) -> str:
    """Return the reason after a question has expired."""
    return f"The search got no answer in time. To start again, run '{_search(machine, '--ask')}'."


def overdue(machine: Machine, limit: timedelta) -> str:
    """Return the reason after the deadline."""
    hours = counted(limit // timedelta(hours=1), "hour")
    return f"The search did not finish within {hours}. Repeat '{_search(machine)}' with a faster test, such as --probe."


def disturbed(machine: Machine) -> str:
    """Return the reason after another order or a person has changed a candidate."""
    return (
        f"Something else changed the packages of {machine.name} during the search, so the tests are not valid. "
        f"To start again, run '{_search(machine)}'."
    )


def upgraded(machine: Machine) -> str:
    """Return the reason for a search that an earlier release started."""
    return f"The control plane was upgraded during the search. To start again, run '{_search(machine)}'."


def _extent(search: SearchProgress) -> str:
    tests = f"The search ran {counted(len(search.steps), 'test')}." if search.steps else ""
    return _joined(tests, left_out(search.left_out))


def _by_name(machine: Machine, sources: Collection[str]) -> str:
    if not (plain := sorted(filter(downgrade_offer.is_plain_name, sources))):
        return ""
    return f"To test that yourself, run '{_command(machine, *plain)}'."


def _search(machine: Machine, *options: str) -> str:
    return _command(machine, "--search", *options)


def _command(machine: Machine, *words: str) -> str:
    return downgrade_offer.command(machine.named, *words, *(["--ignore-exclusion"] if machine.is_excluded else []))


def _joined(*sentences: str) -> str:
    return " ".join(filter(None, sentences))
