"""One identity on two machines is noticed, told once, and forgotten when it has stopped."""

from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from itertools import pairwise

import pytest

from nanny_ops.control.accounts.keyring import Keyring
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents import agent_service, enrollment
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.duplicate import CLONED, COPIED, REPLACED, Replacements
from nanny_ops.control.agents.store import agent_store, enrollment_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import agent_decision
from nanny_ops.control.notifications.rule import severity
from nanny_ops.errors import Forbidden
from nanny_ops.protocol.agents.enrollment import AgentStatus, Refresh
from nanny_ops.protocol.text.clock import stamp

OPERATOR = Person("user-1", "a@example.com", "a", False, {team_store.DEFAULT: "operator"})
RING = Keyring(b"k" * 32)
AGENT = "agent-1"
HOUR = timedelta(hours=1)


@pytest.fixture
def enrolled(database: Database, now: datetime) -> Database:
    row = agent_store.Agent(
        AGENT, team_store.DEFAULT, "pve1", "debian", "debian", "1", "", "6.8", "linux", [], "active", now
    )
    family = enrollment_store.RefreshFamily("family-1", AGENT, team_store.DEFAULT, 1, "salt", now)
    database.write_now(lambda tx: (agent_store.add(tx, row), enrollment_store.add_family(tx, family)))
    return database


def flag(database: Database, reason: str, at: datetime) -> None:
    database.write_now(lambda tx: duplicate_service.flag(tx, AGENT, reason, at))


def shown(database: Database, at: datetime) -> AgentStatus:
    agent = database.read_now(lambda tx: agent_store.find(tx, AGENT))
    assert agent is not None
    doubled = database.read_now(lambda tx: agent_service.duplicated(tx, [agent], at))
    return agent_service.status(agent, at, doubled.get(AGENT))


def since(database: Database, at: datetime) -> str | None:
    found = shown(database, at)
    assert found.duplicate_identity == (found.duplicate_identity_since is not None)
    return found.duplicate_identity_since


@pytest.mark.rows("G0-RT-07")
def test_two_replacements_within_a_minute_show_two_machines(now: datetime) -> None:
    noted = Replacements()
    assert not noted.note(AGENT, now)
    assert not noted.note("agent-2", now)
    assert not noted.note(AGENT, now + timedelta(seconds=60))
    assert noted.note(AGENT, now + timedelta(seconds=119))
    assert not noted.note(AGENT, now + timedelta(seconds=200))


@pytest.mark.rows("G0-RT-07")
def test_replaced_streams_count_for_an_hour_after_the_last(enrolled: Database, now: datetime) -> None:
    assert since(enrolled, now) is None
    for late in (0, 40, 80):
        flag(enrolled, REPLACED, now + timedelta(minutes=late))
    assert since(enrolled, now + timedelta(minutes=139)) == stamp(now)
    assert since(enrolled, now + timedelta(minutes=140)) is None
    flag(enrolled, REPLACED, now + 5 * HOUR)
    assert since(enrolled, now + 5 * HOUR) == stamp(now + 5 * HOUR)


@pytest.mark.rows("G0-RT-07")
def test_duplicate_identity_emits_one_event_per_episode(enrolled: Database, now: datetime) -> None:
    for at in (now, now + HOUR / 2, now + 5 * HOUR, now + 5 * HOUR):
        flag(enrolled, REPLACED, at)
    told = enrolled.read_now(lambda tx: event_store.after(tx, 0, 100, subject=AGENT))
    assert [(one.topic, one.kind, one.team_id, one.at) for one in told] == [
        ("agents", "duplicate_identity", team_store.DEFAULT, at) for at in (now, now + 5 * HOUR)
    ]
    reason = "Two machines open event streams with this identity and replace each other's."
    record = {"agent_id": AGENT, "hostname": "pve1", "since": stamp(now), "reason": reason}
    assert told[0].payload == {"action": "create", "record": record}


@pytest.mark.rows("G0-RT-07")
def test_revoking_the_agent_clears_the_duplicate_flag(enrolled: Database, now: datetime) -> None:
    flag(enrolled, COPIED, now)
    enrolled.write_now(lambda tx: agent_decision.revoke(tx, OPERATOR, AGENT, now))
    assert since(enrolled, now) is None
    flag(enrolled, REPLACED, now)
    assert since(enrolled, now) is None


@pytest.mark.rows("G0-RT-07", "G0-AU-07")
def test_a_copied_refresh_token_counts_until_it_is_revoked(enrolled: Database, now: datetime) -> None:
    first = RING.refresh_token("family-1", 1, "salt")
    flag(enrolled, REPLACED, now)

    def refresh(token: str) -> enrollment.Outcome:
        return enrolled.write_now(lambda tx: enrollment.refresh(tx, Refresh(refresh_token=token), RING, now))

    second = refresh(first).answer
    assert second is not None
    third = refresh(second.refresh_token).answer
    assert third is not None
    assert since(enrolled, now + 2 * HOUR) is None
    assert refresh(first).refusal is not None
    assert since(enrolled, now + timedelta(days=30)) == stamp(now)
    assert len(enrolled.read_now(lambda tx: event_store.after(tx, 0, 100, subject=AGENT))) == 1


@pytest.mark.parametrize(
    ("processes", "shows"),
    [("aaaaaa", ""), ("abcdef", ""), ("aabbcc", ""), ("aba", ""), ("abab", CLONED), ("abcabc", CLONED)],
)
def test_only_processes_that_keep_returning_are_clones(now: datetime, processes: str, shows: str) -> None:
    noted = Replacements()
    assert max(noted.note(AGENT, now, old, new) for old, new in pairwise(processes)) == shows


def test_a_clone_is_notified_and_counts_until_an_operator_confirms(enrolled: Database, now: datetime) -> None:
    flag(enrolled, CLONED, now)
    later = now + timedelta(days=30)
    assert f"agent confirm {AGENT}" in enrolled.read_now(
        lambda tx: str(duplicate_service.refusal(tx, team_store.DEFAULT, AGENT, later))
    )
    for person in (replace(OPERATOR, roles={team_store.DEFAULT: "viewer"}), replace(OPERATOR, scopes=["patch"])):
        with pytest.raises(Forbidden):
            enrolled.write_now(partial(agent_decision.confirm, person=person, agent_id=AGENT, now=later))
    for _ in range(2):
        enrolled.write_now(lambda tx: agent_decision.confirm(tx, OPERATOR, AGENT, later))
    assert enrolled.read_now(lambda tx: str(duplicate_service.refusal(tx, team_store.DEFAULT, AGENT, later))) == ""
    told = [one.payload["record"] for one in enrolled.read_now(lambda tx: event_store.after(tx, 0, 100))[1:]]
    assert [(one["kind"], severity(one)) for one in told] == [
        ("agent.duplicate", "failure"),
        ("agent.confirmed", "success"),
    ]
