"""The title and the lines of the messages about failures in the days after a patch."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import msgspec

from nanny_ops.control.patching.observation.failure_events import FailingTarget, FailureFound, RegressionFound
from nanny_ops.control.reports import wording
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.text.plural import counted, with_rest

#: A line that a message shows as an empty one.
GAP = "\n"
#: Characters of a guest's text in a title, and in a line.
IN_TITLE, IN_LINE = 60, 300
#: The number of targets that a title names.
TITLE_NAMES = 3
#: What a title says for each kind of failure.
WHAT_FAILS = {
    "service": "service {} is down",
    "job": "job {} fails",
    "process": "{} crashes",
    "request": "requests {} fail",
    "error_line": "new errors in the log of {}",
    "check": "health check {} fails",
    "probe": "probe {} fails",
}
#: Divides a next step, so that each command has a line of its own.
_BEFORE_CHOICE = re.compile(r"(?<=\.) (?=(?:If|To|After) )")


def of_regression(stored: Mapping[str, Any]) -> tuple[str, list[str]]:
    """Return the title and the lines for the details of ``regression.found``, also for those of earlier releases."""
    detail = msgspec.convert(stored, RegressionFound)
    first, *others = detail.names
    has, have = ("has", "have") if detail.level == "regression" else ("may have", "may have")
    title, lines = f"{first} {has} a regression", [*_facts(detail.story), *_steps(detail.story)]
    if others:
        title = f"{first} and {counted(detail.count - 1, 'other')} {have} a regression"
        lines[0] = f"{first}: {lines[0]}"
        lines.append(f"Also affected: {with_rest(others, detail.count - 1)}. See 'nanny-ops status' for details.")
    packages = join_names(package.partition(" ")[0] for package in detail.packages)
    if detail.signal:
        title += f" from {packages}: {_what_fails(detail.signal, detail.subject)}"
    elif packages and (detail.level == "regression" or not others):  # earlier releases have only inferred the cause
        title += f", likely from {packages}"
    return title, lines


def of_failures(stored: Mapping[str, Any]) -> tuple[str, list[str]]:
    """Return the title and the lines for the details of ``failure.found``."""
    detail = msgspec.convert(stored, FailureFound)
    first = detail.failing_targets[0]
    what = _what_fails(first.failures[0].signal, first.failures[0].subject)
    if detail.count == 1:
        more = f", and {first.count - 1:,} more" if first.count > 1 else ""
        return f"New failure{'s' if more else ''} on {first.name}: {what}{more}", _of_target(first)
    lines = [line for target in detail.failing_targets for line in (GAP, f"{target.name}:", *_of_target(target))][1:]
    if rest := detail.count - len(detail.failing_targets):
        names = with_rest(detail.names[len(detail.failing_targets) :], rest)
        lines += [GAP, f"There are also new failures on {names}. See 'nanny-ops status' for details."]
    return f"New failures on {with_rest(detail.names[:TITLE_NAMES], detail.count)} ({first.name}: {what})", lines


def _of_target(target: FailingTarget) -> list[str]:
    """Return the lines for each failure of a target, and one next step, since one search covers the whole target."""
    first, *others = (one.story for one in target.failures)
    lines = _facts(first)
    for story in others:
        what, *facts = _facts(story)
        lines += [f"Also: {what}", *(line for line in facts if line not in lines)]
    if rest := target.count - len(target.failures):
        lines.append(f"{target.name} has {counted(rest, 'more new failure')}.")
    steps = (one.story for one in target.failures if one.story.next_step)
    return [*lines, *_steps(next(steps, first))]


def _facts(story: Story) -> list[str]:
    """Return what fails and its log line, and then the other facts; after a downgrade, its result comes first."""
    short = replace(
        story,
        symptom=wording.line(story.symptom, IN_LINE),
        log_line=wording.line(story.log_line, IN_LINE),
        log_source=wording.line(story.log_source, IN_TITLE),
        notes=[wording.line(note) for note in story.notes],
    )
    return short.facts() if story.is_brief else list(dict.fromkeys([*short.evidence(), *short.facts()]))


def _steps(story: Story) -> list[str]:
    return _BEFORE_CHOICE.split(story.next_step)


def _what_fails(signal: str, subject: str) -> str:
    return WHAT_FAILS.get(signal, "{} fails").format(wording.line(subject, IN_TITLE))
