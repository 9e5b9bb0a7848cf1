"""The figures of the trials: the two headline figures, those of harmful and healthy updates, then each set's."""

import math
import statistics
from datetime import datetime

from benchmarks._figures import Figure
from benchmarks._verdicts.scenario import SERVER_SETS, SETS, TEMPLATE_SETS, UPGRADE_SETS
from benchmarks._verdicts.trial import Trial
from nanny_ops.lab.guests.docker_variant import VARIANTS

#: The snapshot, and the update with its restarts. All other time of a patch counts as added.
WORK = ("protect", "script")
#: The fewest updates among which a search of the set "search" has to find the faulty one.
MIN_CANDIDATES = 20


def figures(trials: list[Trial]) -> list[Figure]:
    """Sum the trials up; one that was not played is in no figure but its own."""
    graded = [trial for trial in trials if trial.result in ("good morning", "lacks updates", "broken")]
    nights = [trial for trial in graded if not trial.scenario.is_search]
    result = _headline("all", nights)
    result += _searches([trial for trial in graded if trial.scenario.is_search])
    result += _harmful([trial for trial in nights if trial.scenario.harmful])
    result += _healthy([trial for trial in nights if not trial.scenario.harmful])
    for name in SETS:
        result += _of_set(name, [trial for trial in nights if trial.scenario.set == name])
    for name, variant in VARIANTS.items():
        if having := [trial for trial in nights if trial.scenario.has_variants and trial.scenario.docker == variant]:
            result.append(_count(f"{name}: wrong", [not trial.right for trial in having], 0))
    played = [trial for trial in trials if trial.result != "not played"]
    for name in UPGRADE_SETS:
        result += _upgrades(name, [trial for trial in played if trial.scenario.set == name])
    if labels := [trial for trial in trials if trial.result in ("confirmed", "mislabelled")]:
        result.append(_count("wrong labels", [not trial.right for trial in labels], 0))
    result.append(_count("not played", [trial.result == "not played" for trial in trials], 0))
    return result + _spread("load of this host", [trial.load for trial in played], "")


def _count(name: str, facts: list[bool], budget: int | None = None, *, at_least: bool = False) -> Figure:
    return Figure(name, sum(facts), f"of {len(facts)}", budget, at_least)


def _spread(name: str, values: list[float], unit: str, budget: int | None = None) -> list[Figure]:
    if not values:
        return []
    median = Figure(f"{name}, median", statistics.median(values), unit, budget)
    return [median, Figure(f"{name}, most", max(values), unit)]


def _headline(name: str, trials: list[Trial]) -> list[Figure]:
    """Return good endings and innocent updates blamed. Either alone is easy: blame every update, or none."""
    if not trials:
        return []
    endings = [trial.ends_well for trial in trials if trial.scenario.harmful]
    return [
        _count(f"{name}: good endings", endings, math.ceil(len(endings) / 2), at_least=True),
        _count(f"{name}: guests with an innocent update blamed", [bool(trial.blames) for trial in trials], 0),
    ]


def _searches(trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    searches = [trial.search for trial in trials]
    found = [trial.ends_well and trial.search.is_within_bound for trial in trials]
    return [
        _count("search: found within 6 + log2(n) tests", found, math.ceil(len(found) * 11 / 12), at_least=True),
        _count("search: an innocent update was named", [bool(trial.blames) for trial in trials], 0),
        _count("search: too few candidates", [one.candidates < MIN_CANDIDATES for one in searches], 0),
        *_spread("search: candidates", [one.candidates for one in searches], "updates"),
        *_spread("search: tests", [one.steps for one in searches], "tests"),
        *_spread("search: duration", [trial.seconds / 60 for trial in trials], "min"),
    ]


def _endings(trials: list[Trial]) -> list[Figure]:
    work = [trial.result == "good morning" or trial.is_taken_back for trial in trials]
    unaided = [trial.is_taken_back and trial.admin_names_package for trial in trials]
    return [
        _count("harmful: mailed with its package", [trial.is_named for trial in trials]),
        _count("harmful: named in the story, without a mail", [trial.is_only_shown for trial in trials]),
        _count("harmful: work after at most one command", work, math.ceil(len(trials) * 19 / 20), at_least=True),
        _count("harmful: the admin had to name the package", unaided),
    ]


def _false_mails(trials: list[Trial]) -> list[Figure]:
    days = sum(trial.days for trial in trials if not trial.scenario.events)
    if not days:
        return []
    mails = sum(trial.false_mails for trial in trials)
    return [Figure("healthy: false mails", mails, f"in {days} days", days // 100)]


def _days(name: str, trials: list[Trial]) -> list[Figure]:
    """Return the figures of a set's days. Silence on a healthy day counts only if the check has compared the guest."""
    # In "first-use" several events share a day, and a blame on that day counts for each of them.
    events = [bool(charges) for trial in trials for finding, charges in trial.charges for _ in finding.event.split()]
    result = [_count(f"{name}: events with an innocent update blamed", events, 0)] if events else []
    mails, days = sum(trial.mails_by_day for trial in trials), sum(trial.days for trial in trials)
    result.append(Figure(f"{name}: mails by day", mails, f"in {days} days"))
    if healthy := [finding for trial in trials if not trial.scenario.harmful for finding in trial.findings[1:]]:
        result.append(_count(f"{name}: days without a comparison", [not one.is_compared for one in healthy], 0))
    return result


def _harmful(trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    return [
        *_endings(trials),
        _count("harmful: good mornings", [trial.result == "good morning" for trial in trials]),
        _count("harmful: works, but lacks updates", [trial.result == "lacks updates" for trial in trials]),
        _count("harmful: broken, and flagged", [trial.result == "broken" and trial.flagged for trial in trials]),
        _count("harmful: broken, in silence", [trial.result == "broken" and not trial.flagged for trial in trials]),
        _count("harmful: first suspect is guilty", [trial.names_guilty for trial in trials]),
        _count("harmful: decisive line is quoted", [trial.quotes_cause for trial in trials if trial.scenario.cause]),
        *_spread("harmful: tries", [len(trial.tries) for trial in trials], "tries"),
        *_spread("harmful: rollbacks", [trial.rollbacks for trial in trials], "rollbacks"),
        *_spread("harmful: night", [trial.seconds / 60 for trial in trials], "min"),
    ]


def _healthy(trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    return [
        _count("healthy: broken", [trial.result == "broken" for trial in trials], 0),
        _count("healthy: left without updates", [bool(trial.lacking) for trial in trials], 0),
        _count("healthy: ever repaired", [trial.was_repaired for trial in trials], len(trials) // 20),
        _count("healthy: flagged", [trial.flagged for trial in trials]),
        *_false_mails(trials),
        *_spread("healthy: night", [trial.seconds / 60 for trial in trials], "min"),
    ]


def _of_set(name: str, trials: list[Trial]) -> list[Figure]:
    result = []
    if trials and name in TEMPLATE_SETS:
        result += _headline(name, trials) + _days(name, trials)
    if trials and name == "pending":
        alarms = [bool(trial.flagged or trial.was_repaired or trial.blames or trial.false_mails) for trial in trials]
        result.append(_count(f"{name}: guests with an alarm", alarms, 0))
    for label, harmful in (("harmful", True), ("healthy", False)):
        if good := [trial.result == "good morning" for trial in trials if trial.scenario.harmful == harmful]:
            result.append(_count(f"{name}, {label}: good mornings", good))
    if trials and name in ("pending", *SERVER_SETS):
        result.append(_count(f"{name}: unchecked in silence", [trial.unchecked_in_silence for trial in trials], 0))
    if compared := sum(trial.compared for trial in trials):
        result.append(Figure(f"{name}: misread", sum(len(trial.misread) for trial in trials), f"of {compared}", 0))
    ordinary = [trial for trial in trials if trial.scenario.ordinary and trial.right and not trial.rebooted]
    return result + _spread(f"{name}: added", [_added(trial) for trial in ordinary], "s", 60)


def _upgrades(name: str, trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    upgraded = [trial for trial in trials if trial.result == "upgraded"]
    return [
        Figure(f"{name}: serve on Debian 13", len(upgraded), f"of {len(trials)}", len(trials), at_least=True),
        Figure(f"{name}: falsely flagged", sum(trial.flagged for trial in upgraded), f"of {len(upgraded)}"),
        Figure(f"{name}: steps of the admin", sum(len(trial.steps) for trial in trials), "steps"),
    ]


def _added(trial: Trial) -> float:
    began, ended = trial.orders[0]["created_at"], trial.tries[-1]["finished_at"]
    steps = [step for order in trial.tries if order["report"] for step in order["report"]["steps"]]
    work = sum(int(step["duration_ms"]) for step in steps if step["name"] in WORK) / 1000
    return (datetime.fromisoformat(ended) - datetime.fromisoformat(began)).total_seconds() - work
