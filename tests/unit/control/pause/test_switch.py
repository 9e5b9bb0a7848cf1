"""A pause stops the teams that it was made for, until its end."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause import switch
from nanny_ops.errors import Conflict, Forbidden, ValidationFailed
from nanny_ops.protocol.pause import PauseRequest
from nanny_ops.protocol.text.clock import TICK, stamp
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.gate.stored_order import order

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("teams")]
TEAMS = ["blue", "green", "red"]
DAY = timedelta(days=1)


@pytest.fixture
def teams(database: Database, now: datetime) -> None:
    database.write_now(lambda tx: [team_store.add(tx, name, name, now) for name in TEAMS])


def member(**roles: str) -> Person:
    return replace(PERSON, roles=roles)


def paused(database: Database, at: datetime) -> list[str]:
    return database.read_now(lambda tx: [name for name in TEAMS if switch.reason_against(tx, name, at)])


def pause(database: Database, person: Person, now: datetime, **fields: str) -> None:
    database.write_now(lambda tx: switch.pause(tx, person, PauseRequest(**fields), now))


def test_a_person_pauses_and_resumes_each_team_in_which_they_may_patch(database: Database, now: datetime) -> None:
    person = member(blue="operator", green="viewer", red="admin")
    pause(database, person, now)
    assert paused(database, now) == ["blue", "red"]
    pause(database, member(green="operator"), now)
    assert paused(database, now) == TEAMS
    database.write_now(lambda tx: switch.resume(tx, person, now))
    assert paused(database, now) == ["green"]
    database.read_now(lambda tx: switch.require_none(tx, "blue", now))
    with pytest.raises(Conflict) as refusal:
        database.read_now(lambda tx: switch.require_none(tx, "green", now))
    assert refusal.value.details["forbidden_by"] == "pause"


def test_a_token_without_the_scope_patch_can_neither_pause_nor_resume(database: Database, now: datetime) -> None:
    reader = replace(member(blue="operator"), scopes=["read"])
    with pytest.raises(Forbidden):
        pause(database, reader, now)
    with pytest.raises(Forbidden):
        database.write_now(lambda tx: switch.resume(tx, reader, now))


def test_a_second_pause_replaces_the_end_and_keeps_the_reason(database: Database, now: datetime) -> None:
    person = member(blue="operator")
    pause(database, person, now, reason="outage", until=stamp(now + DAY))
    assert (paused(database, now + DAY - TICK), paused(database, now + DAY)) == (["blue"], [])
    pause(database, person, now)
    assert database.read_now(lambda tx: pause_store.of_team(tx, "blue", now + 99 * DAY)).reason == "outage"
    for until in (stamp(now), "soon"):
        with pytest.raises(ValidationFailed):
            pause(database, person, now, until=until)


def test_an_added_reason_pauses_its_team_beyond_the_end_of_an_earlier_pause(database: Database, now: datetime) -> None:
    pause(database, member(blue="operator"), now, until=stamp(now + DAY))
    olds = database.write_now(lambda tx: [switch.add_reason(tx, name, "restored", now) for name in ("blue", "red")])
    assert [old and old.until for old in olds] == [now + DAY, None]
    assert paused(database, now + 2 * DAY) == ["blue", "red"]


def test_a_pause_wakes_the_rollouts_and_maintenances_of_its_team(database: Database, now: datetime) -> None:
    def add_runs(tx: Tx) -> None:
        for team_id, kind in (("blue", "rollout"), ("blue", "maintenance"), ("red", "rollout")):
            run = order(kind, now, id=f"{team_id} {kind}", team_id=team_id, agent_id=None, target="fleet", vmid=None)
            order_store.add(tx, run)

    database.write_now(add_runs)
    pause(database, member(blue="operator"), now)
    assert database.read_now(lambda tx: set(wakeup_store.due(tx, now))) == {"blue rollout", "blue maintenance"}
