"""Failure histories, queued reports and events of earlier releases mean the same after the upgrade."""

import json
from datetime import datetime
from typing import Any

import pytest
from sqlalchemy import Text, cast, insert, select, text

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import events
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.store import failure_history_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.legacy import order as legacy_order
from tests.fakes.simulated_fleet import TEAM
from tests.unit.control.legacy.test_order import operation, record
from tests.unit.control.migrations.site import upgrade_from

pytestmark = pytest.mark.safeguard

BEFORE = "0066"
THEN = "2027-01-03T00:00:00Z"
VERSIONS = [(name, "2") for name in "abcde"]
OLD_SEARCH = {"blamed": VERSIONS[:2], "doubted": VERSIONS[1:2], "pool": VERSIONS[2:], "has_cause": True, "tries": None}
_ADD = "INSERT INTO upkeep (scope, target, team_id, trouble, body) VALUES ('c', :target, :team, '', :body)"


def migrated(database: Database, bodies: list[str]) -> list[str]:
    """Store patch statuses as JSON text, and return their text after the upgrade."""
    rows = [{"target": f"lxc:{1000 + number}", "team": TEAM, "body": body} for number, body in enumerate(bodies)]
    database.write_now(lambda tx: tx.connection.execute(text(_ADD), rows))
    upgrade_from(database, BEFORE)
    query = select(cast(upkeep.c.body, Text)).order_by(upkeep.c.target)
    return database.read_now(lambda tx: list(tx.connection.scalars(query)))


def histories(database: Database, stored: list[dict[str, Any]]) -> list[FailureHistory]:
    bodies = [json.loads(one) for one in migrated(database, [json.dumps({"setback": one, "a": 1}) for one in stored])]
    assert {body["a"] for body in bodies} == {1}
    places = [TargetId("c", f"lxc:{1000 + number}") for number in range(len(bodies))]
    return database.read_now(lambda tx: [failure_history.at(tx, place) for place in places])


def known(suspect: dict[str, Any], **fields: Any) -> dict[str, Any]:
    symptom = {"key": "k", "signal": "job", "subject": "s", "suspects": [{"name": "app", "version": "2"} | suspect]}
    return {"symptom": symptom | fields, "found_at": THEN, "last_seen_at": THEN}


def test_a_search_holds_the_same_versions(database: Database) -> None:
    first, last = (OLD_SEARCH | {"withheld": count, "failures": failures} for count, failures in ((1, 1), (3, 4)))
    found = histories(database, [{"search": last, "before": {"search": first}}] * 201)  # more than are read at once
    assert [one.held for one in found] == [VERSIONS] * 201
    assert found[-1].before.held == VERSIONS[:3]


def test_a_hold_stays_if_a_downgrade_has_confirmed_it(database: Database) -> None:
    removed, app = {"why": "unit", "is_installed": False}, ["app", "2"]
    stored = [
        {"regressions": [known(removed, state="ended")], "downgraded": [app]},
        {"regressions": [known(removed, state="ended")], "downgraded": [app, ["lib", "7"]]},
        {"regressions": [known(removed, state="ended", signal="process")], "downgraded": [app]},
        {"regressions": [known({"why": "unit"}, state="fails")], "downgraded": []},
    ]
    assert [one.regressions[0].held for one in histories(database, stored)] == [[("app", "2")], [], [], []]


def test_a_hold_stays_if_the_error_names_a_file_of_the_update(database: Database) -> None:
    cases = (("named", False), ("named", True), ("library", False))
    stored = [{"regressions": [known({"why": why}, signal="request", is_weak=is_weak)]} for why, is_weak in cases]
    assert [one.regressions[0].held for one in histories(database, stored)] == [[("app", "2")], [], []]


def test_a_hold_stays_if_the_error_quotes_a_crash_and_has_no_other_cause(database: Database) -> None:
    quote = "app.service: Main process exited, code=dumped, status=11/SEGV"
    cases = ({}, {"is_weak": True}, {"other_cause": "A disk is full."}, {"signal": "request"}, {"how_ended": ""})
    stored = [{"regressions": [known({"why": "unit"}, quote=quote, **fields)]} for fields in cases]
    assert [one.regressions[0].held for one in histories(database, stored)] == [[("app", "2")]] * 2 + [[]] * 3


def test_current_and_odd_rows_stay_as_they_are(database: Database) -> None:
    current = {"regressions": [known({"why": "named"}) | {"confirmed": []}]}
    odd = [None, 7, ["a"], {"search": None}, {"search": {"pool": 1}}, {"regressions": [{}, 1]}, {"before": "\0\ud800"}]
    bodies = [*(json.dumps({"setback": one}) for one in (current, *odd)), '"setback"']
    bodies += ['{"setback": {'] if database.sqlite else []  # PostgreSQL stores only valid JSON
    assert migrated(database, bodies) == bodies


def test_an_odd_symptom_does_not_keep_the_rest_of_its_history_from_being_converted(database: Database) -> None:
    stored = {"name": "\0\ud800", "search": OLD_SEARCH, "regressions": [{"odd": 1}, known({"why": "named"})]}
    after = json.loads(migrated(database, [json.dumps({"setback": stored})])[0])["setback"]
    assert after["name"] == "\0\ud800"
    rows = database.read_now(lambda tx: failure_history_store.versions_at(tx, TargetId("c", "lxc:1000")))
    assert [row["package"] for row in rows if row["evidence"] == "suspected"] == ["a", "b"]
    assert [one.get("named_earlier", one) for one in after["regressions"]] == [{"odd": 1}, [["app", "2"]]]


def test_an_event_without_a_kind_still_reaches_nannyagent(database: Database, now: datetime) -> None:
    sent = record(operation(now))
    old = {name: value for name, value in sent.items() if name != "kind"}
    payloads = [{"action": "create", "record": one} for one in (old, old | {"kind": "rollback"}, None)]
    row = {"team_id": TEAM, "topic": "patch_operations", "subject": "a", "kind": "create", "at": now}
    database.write_now(lambda tx: tx.connection.execute(insert(events), [row | {"payload": one} for one in payloads]))
    upgrade_from(database, BEFORE)
    query = select(events.c.payload).filter_by(topic="patch_operations").order_by(events.c.seq)
    first, *others = database.read_now(lambda tx: list(tx.connection.scalars(query)))
    assert legacy_order.to_legacy(first["record"]) == legacy_order.to_legacy(sent) is not None
    assert others == json.loads(json.dumps(payloads[1:]))
