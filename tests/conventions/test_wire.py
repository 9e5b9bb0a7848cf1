"""The wire changes on purpose only, and each thing on it is documented."""

import json
import re

import pytest

from nanny_ops.control.manual.pages import api_tables
from nanny_ops.protocol.agents import realtime
from nanny_ops.protocol.agents.version import MIN_AGENT_TEXT
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.play_report import PlayOutcome
from nanny_ops.protocol.playbook_run import RunOutcome
from tests.support import openapi_document
from tests.support.tree import ROOT
from tools.wire_schema import CATALOGUE, FILE, MIN_AGENT_FILE, task_fields, wire_schema

DOCS = ROOT / "docs"
#: Fields of tasks that are newer than ``MIN_AGENT``, each with the reason why an agent may ignore it.
MAY_BE_IGNORED: dict[str, str] = {}


def test_the_wire_is_as_recorded() -> None:
    recorded = json.loads(FILE.read_text())
    present = json.loads(json.dumps(wire_schema()))
    changed = sorted(name for name in recorded | present if recorded.get(name) != present.get(name))
    assert not changed, "the wire has changed; if that is wanted: ./run snapshot-wire, and tell it in CHANGELOG.md"


def test_each_new_field_of_a_task_has_a_decision_on_the_minimum_agent() -> None:
    known = json.loads(MIN_AGENT_FILE.read_text())
    assert known["min_agent"] == MIN_AGENT_TEXT, "MIN_AGENT has changed: ./run snapshot-wire"
    assert set(task_fields(wire_schema())) - set(known["fields"]) == set(MAY_BE_IGNORED), (
        "an agent of MIN_AGENT ignores these fields: list them in MAY_BE_IGNORED, "
        "or raise MIN_AGENT to this release and ./run snapshot-wire"
    )


def test_no_record_is_listed_twice() -> None:
    assert len(CATALOGUE) == len(set(CATALOGUE))


def test_every_record_is_documented() -> None:
    """A body under the name of the class that checks it."""
    page = api_tables.records(openapi_document.document())
    kinds, titles = api_tables.classes(), re.findall(r"^## (\w+)$", page, re.MULTILINE)
    shown = [kinds[title] for title in titles if title in kinds]
    assert [record.__name__ for record in CATALOGUE if not any(issubclass(one, record) for one in shown)] == []


@pytest.mark.parametrize("word", [*realtime.CHANNELS, "connect", "record", *Status])
def test_every_channel_event_and_status_is_documented(word: str) -> None:
    assert f"`{word}`" in (DOCS / "reference" / "api-guide.md").read_text()


def test_outcomes_are_documented_one_row_each() -> None:
    rows = [
        line.split("|")[1].strip(" `")
        for line in (DOCS / "reference/outcomes.md").read_text().partition("## Levels and reasons")[0].splitlines()
        if "| `" in line
    ]
    assert sorted(rows) == sorted(str(outcome) for outcome in Outcome)


def test_outcomes_of_runs_are_documented_one_row_each() -> None:
    table = (DOCS / "reference/ansible.md").read_text().partition("## Outcomes of runs")[2]
    rows = [line.split("|")[1].strip(" `") for line in table.splitlines() if line.startswith("| `")]
    assert sorted(rows) == sorted(str(outcome) for outcome in RunOutcome)


def test_outcomes_of_plays_are_documented_one_row_each() -> None:
    section = (DOCS / "reference/ansible.md").read_text().partition("| outcome of a play |")[2].partition("\n\n")[0]
    rows = [line.split("|")[1].strip(" `") for line in section.splitlines() if line.startswith("| `")]
    assert sorted(rows) == sorted(str(outcome) for outcome in PlayOutcome)
