"""The texts of a running search. ``results`` has its result."""

from collections.abc import Iterable, Mapping, Sequence

from nanny_ops.control.downgrades import facts
from nanny_ops.control.downgrades.progress import Progress, SearchProgress
from nanny_ops.control.failure_details import downgrade_search
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.text.plural import counted, first_of

QUESTION = "Does it work now?"
NO_CLIENT = "nobody repeated the request or job that failed"
WAS_OFF = "the guest was not running"
WAITING_FOR_CLIENT = "Waiting for a client or a job to repeat the action that failed. Repeat that action now."
WAITING_FOR_FAILURE = "Waiting to see whether the failure returns."


def names(sources: Iterable[str]) -> str:
    """Return a list of source packages that is shortened only if it is very long."""
    return first_of(list(dict.fromkeys(sources)), downgrade_search.MAX_LISTED)


def skipped(reasons: Mapping[str, str]) -> str:
    """Return the updates that a search skips, each with the reason."""
    return names(f"{name} ({why})" for name, why in reasons.items())


def skipped_in_plan(reasons: Mapping[str, str]) -> list[str]:
    """Return the sentences of a plan on the updates that a search skips."""
    lines = [f"The search skips {skipped(reasons)}."] if reasons else []
    if downgrade_search.VENDOR in reasons.values():
        lines.append("--allow-vendor includes the updates that may have migrated data.")
    return lines


def not_restarted(services: Sequence[str]) -> str:
    """Return why a passed test does not count."""
    return f"the search could not restart {names(services)}, so the test did not run the installed versions"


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
    return f"On {name}, {clause}. Repeat the action that failed. {QUESTION}"


def change(search: SearchProgress, down: Sequence[RecentUpdate], restore: Sequence[RecentUpdate]) -> str:
    """Return the result of the last test, and what the next step changes."""
    if search.ending is not None:
        return "Returning to the versions that worked." if search.ending.downgraded else "Installing all updates again."
    last = search.steps[-1]
    result = {"works": "passed", "fails": "failed", "unclear": "was unclear"}[last.result]
    lines = [f"The test {result}: {last.detail}." if last.detail else f"The test {result}."]
    if restore:
        lines.append(f"Reinstalling {facts.sources(restore)}.")
    if down:
        lines.append(f"Downgrading {facts.sources(down)}.")
    return " ".join(lines)
