"""The failures that monitoring finds in the days after a patch, with or without a known cause."""

from collections.abc import Mapping
from typing import Any

import msgspec

from nanny_ops.control.notifications.texts import text
from nanny_ops.control.notifications.texts.text import Part, Text
from nanny_ops.control.observation.interface import FailingTarget, FailureFound, RegressionFound
from nanny_ops.control.reports import wording
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol import result_record
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import counted, with_rest

#: Characters of a guest's text in a title, and in a value.
IN_TITLE, IN_VALUE = 60, 300
#: The number of targets that a title names.
TITLE_NAMES = 3
#: What a title says for each kind of failure.
WHAT_FAILS = {
    "service": "service {} is down",
    "job": "job {} fails",
    "process": "{} crashes",
    "request": "{} fails",
    "error_line": "new errors in the log of {}",
    "check": "custom check {} fails",
    "probe": "probe {} fails",
}
_NO_ROLLBACK = "this failure caused no rollback, so no data was discarded"
_SEE_STATUS = "Run 'nanny-ops status' for details."


def of_regression(stored: Mapping[str, Any], path: str) -> Text:
    """Return the text for the details of ``regression.found``."""
    detail = msgspec.convert(stored, RegressionFound)
    first, *others = detail.names
    packages = join_names(package.partition(" ")[0] for package in detail.packages)
    headline = "regression" if detail.level == "regression" else "possible regression"
    if detail.signal:
        headline = f"{_what_fails(detail.signal, detail.subject)}; {headline}"
    if packages and (detail.level == "regression" or not others):
        headline += f", likely caused by the update of {packages}"
    record = _with_data_note(_record(detail.story)).replacing(headline)
    if not others:
        return text.of_result(first, record, path)
    also = f"Also affected: {with_rest(others, detail.count - 1)}. {_SEE_STATUS}"
    return Text(
        f"{first} and {counted(detail.count - 1, 'other')}: {headline}", [also], path, [Part(record, f"{first}:")]
    )


def of_failures(stored: Mapping[str, Any], path: str) -> Text:
    """Return the text for the details of ``failure.found``; ``path`` is the page of its first target."""
    detail = msgspec.convert(stored, FailureFound)
    first = detail.failing_targets[0]
    if detail.count == 1:
        record = _with_data_note(_of_target(first))
        return text.of_result(first.name, record.replacing(f"{record.headline}; new failure, cause unknown"), path)
    records = [(target.name, _of_target(target)) for target in detail.failing_targets]
    plain = []
    if rest := detail.count - len(records):
        plain.append(f"There are also new failures on {with_rest(detail.names[len(records) :], rest)}. {_SEE_STATUS}")
    what = _what_fails(first.failures[0].signal, first.failures[0].subject)
    title = f"{with_rest(detail.names[:TITLE_NAMES], detail.count)}: new failures ({first.name}: {what})"
    return Text(title, plain, "/console", [Part(record, f"{name}: {record.headline}") for name, record in records])


def _of_target(target: FailingTarget) -> ResultRecord:
    """Return all failures of a target with one action, because one search covers the whole target."""
    records = [_record(one.story) for one in target.failures]
    action = next(filter(None, (one.advice() for one in records)), None)
    headline = _what_fails(target.failures[0].signal, target.failures[0].subject)
    headline += f", and {counted(target.count - 1, 'more failure')}" if target.count > 1 else ""
    rest = target.count - len(target.failures)
    merged = result_record.merged(*records).adding(failure=counted(rest, "more new failure") if rest else "")
    return merged.replacing(headline, action=action)


def _record(story: Story) -> ResultRecord:
    """Return the record of a failure with the texts from its guest shortened, because a message may have ten."""
    record = story.as_record()
    return record.replacing(
        failure=[wording.line(one, IN_VALUE) for one in record.values("failure")],
        log=[wording.line(one, IN_VALUE + IN_TITLE) for one in record.values("log")],
        note=map(wording.line, record.values("note")),
    )


def _with_data_note(record: ResultRecord) -> ResultRecord:
    return record if record.values("data_loss") else record.adding(note=_NO_ROLLBACK)


def _what_fails(signal: str, subject: str) -> str:
    return WHAT_FAILS.get(signal, "{} fails").format(wording.line(subject, IN_TITLE))
