"""Runs of playbooks: who may order them, after which check, and how they are told and ended."""

from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.accounts import tokens
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import audit_store, team_store
from nanny_ops.control.activity import event as activity_event
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.playbooks.catalogue import Entry
from nanny_ops.control.playbooks.folder import RunResult
from nanny_ops.control.playbooks.kind import KIND
from nanny_ops.control.playbooks.store import playbook_run_store
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, Forbidden, NotFound, TokenExpired, TokenInvalid, ValidationFailed
from nanny_ops.protocol.playbook import Playbook, PlaybookOption
from nanny_ops.protocol.playbook_run import NewHost, PlaybookRunRequest, RunOutcome
from nanny_ops.protocol.text.clock import EPOCH

ADMIN = Person("user-1", "a@example.com", "a", False, {team_store.DEFAULT: "admin"})
OPERATOR = Person("user-2", "o@example.com", "o", False, {team_store.DEFAULT: "operator"})
PROGRAM = replace(ADMIN, scopes=["patch"])
NOTE = PlaybookOption(name="note", type="str", required=False)
ENTRY = Entry(
    Playbook(name="touch", origin="site", description="", changes=True, timeout_seconds=60, options=[NOTE]), Path("/x")
)
OK = RunResult(outcome=RunOutcome.OK, reason="", exit_code=0, hosts={"pve1": {"ok": 1}})


def place(database: Database, now: datetime, person: Person = ADMIN, **asked: Any) -> StoredOrder:
    """Order a run of the one playbook; ``digest`` is that of its files."""
    digest, home = asked.pop("digest", "d1"), asked.pop("home", "home-1")
    request = PlaybookRunRequest(playbook="touch", **asked)
    return database.write_now(lambda tx: playbook_run.place(tx, person, request, ENTRY, digest, home, Settings(), now))[
        0
    ]


def end(database: Database, run: StoredOrder, ending: RunResult, now: datetime) -> StoredOrder:
    """Have a run begin and end."""
    database.write_now(lambda tx: playbook_run.begin(tx, run.id, now))
    database.write_now(lambda tx: playbook_run.end(tx, run.id, ending, now))
    return database.write_now(lambda tx: order_service.get(tx, ADMIN, run.id))


@pytest.mark.parametrize("person", [OPERATOR, PROGRAM])
def test_only_admins_order_and_cancel(database: Database, now: datetime, person: Person) -> None:
    with pytest.raises(Forbidden):
        place(database, now, person, check=True)
    run = place(database, now, check=True)
    with pytest.raises(Forbidden):
        database.write_now(lambda tx: order_service.cancel(tx, person, run.id, now)[0])
    assert database.read_now(lambda tx: order_service.get(tx, person, run.id)) == run


def test_a_run_that_changes_needs_a_good_check_of_the_same(database: Database, now: datetime) -> None:
    check = place(database, now, check=True, vars={"note": "x"})
    with pytest.raises(Conflict, match="check"):  # it has not ended
        place(database, now, vars={"note": "x"})
    end(database, check, OK, now)
    assert place(database, now, vars={"note": "x"}).request["checked_by"] == check.id
    others: list[dict[str, Any]] = [{"vars": {"note": "y"}}, {"vars": {"note": "x"}, "digest": "d2"}, {}]
    for other in others:
        with pytest.raises(Conflict, match="check"):
            place(database, now, **other)
    with pytest.raises(Conflict, match="check"):
        place(database, now + timedelta(hours=25), vars={"note": "x"})


def test_a_check_that_failed_allows_nothing(database: Database, now: datetime) -> None:
    end(database, place(database, now, check=True), replace(OK, outcome=RunOutcome.PARTIAL), now)
    with pytest.raises(Conflict, match="check"):
        place(database, now)


def test_without_a_check_there_is_a_reason_and_it_is_audited(database: Database, now: datetime) -> None:
    with pytest.raises(ValidationFailed, match="reason"):
        place(database, now, no_check_first=True, reason=" ")
    run = place(database, now, no_check_first=True, reason="the check cannot know")
    assert KIND.to_response(run).unchecked_reason == "the check cannot know"
    rows, _ = database.read_now(lambda tx: audit_store.page(tx, audit_store.Filter(teams=None, object=run.id), 10, 0))
    assert "the check cannot know" in rows[0].detail


def test_queued_runs_are_limited_per_home(database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playbook_run, "MAX_WAITING", 1)
    place(database, now, check=True)
    with pytest.raises(Conflict, match="already queued"):
        place(database, now, check=True)
    place(database, now, check=True, home="home-2")


def test_cancel_ends_a_queued_run_and_flags_a_running_one(database: Database, now: datetime) -> None:
    waiting = place(database, now, check=True)
    assert database.write_now(lambda tx: order_service.cancel(tx, ADMIN, waiting.id, now)[0]).status == "cancelled"
    assert not database.write_now(lambda tx: playbook_run.begin(tx, waiting.id, now))
    running = place(database, now, check=True)
    database.write_now(lambda tx: playbook_run.begin(tx, running.id, now))
    asked = database.write_now(lambda tx: order_service.cancel(tx, ADMIN, running.id, now)[0])
    assert asked.status == "running"
    assert KIND.to_response(asked).cancel_requested_at is not None
    ended = end(database, place(database, now, check=True), OK, now)
    with pytest.raises(Conflict):
        database.write_now(lambda tx: order_service.cancel(tx, ADMIN, ended.id, now)[0])


def test_run_ends_once_and_its_events_keep_their_order(database: Database, now: datetime) -> None:
    run = place(database, now, check=True)
    database.write_now(lambda tx: playbook_run.begin(tx, run.id, now))
    lines = [{"kind": "play", "at": "", "play": "P"}, {"kind": "host", "at": "", "host": "pve1", "state": "ok"}]
    database.write_now(lambda tx: playbook_run.ingest(tx, run.id, lines, now))
    ended = end(database, run, OK, now)
    assert end(database, run, replace(OK, outcome=RunOutcome.UNKNOWN), now) == ended
    shown = KIND.to_response(ended)
    assert (shown.status, shown.outcome, shown.events, shown.hosts["pve1"].ok) == ("completed", "ok", 2, 1)
    told, total = database.read_now(lambda tx: playbook_run.list_events(tx, ADMIN, run.id, 50, 0, 0, now))
    assert [one["kind"] for one in told] == ["play", "host", "ended"]
    assert total == 3
    behind = told[0]["seq"]
    later, _ = database.read_now(lambda tx: playbook_run.list_events(tx, ADMIN, run.id, 50, 0, behind, now))
    assert [one["kind"] for one in later] == ["host", "ended"]
    fleet, _ = database.read_now(lambda tx: activity_event.page(tx, ADMIN, 50, 0, "playbook", "", 0))
    assert [one["kind"] for one in fleet] == ["playbook.ended", "playbook.started", "playbook.ordered"]


def test_a_run_says_whom_it_leaves_out(database: Database, now: datetime) -> None:
    new = [NewHost(name="web1", address="192.0.2.9")]
    request = PlaybookRunRequest(playbook="touch", new_hosts=new)
    scope = database.read_now(lambda tx: playbook_run.scope(tx, ADMIN, request))
    assert (scope.hosts, list(scope.excluded)) == ([], ["web1"])
    run = place(database, now, check=True, new_hosts=new)
    given, excluded = database.read_now(lambda tx: playbook_run.inventory(tx, run))
    assert given["all"]["hosts"] == {}
    for _ in range(2):  # begun once more after its process was lost
        database.write_now(lambda tx: playbook_run.exclude(tx, run.id, excluded, now))
    nothing = RunResult(outcome=RunOutcome.NOTHING_TO_DO, reason="No host matched.")
    shown = KIND.to_response(end(database, run, nothing, now))
    assert shown.excluded == excluded
    assert shown.reason.startswith("No host matched. web1 was skipped")
    told, _ = database.read_now(lambda tx: playbook_run.list_events(tx, ADMIN, run.id, 50, 0, 0, now))
    assert [one["kind"] for one in told] == ["excluded", "ended"]
    assert told[0]["message"].startswith("web1 was skipped")


def test_abandoned_run_of_another_home_fails_after_a_timeout(database: Database, now: datetime) -> None:
    run = place(database, now, check=True)
    database.write_now(lambda tx: playbook_run.begin(tx, run.id, now))
    for home, later, status in (
        ("home-2", timedelta(minutes=1), "running"),
        ("home-1", timedelta(hours=1), "running"),
        ("home-2", timedelta(hours=1), "failed"),
    ):
        database.write_now(lambda tx, home=home, later=later: playbook_run.abandon(tx, home, now + later))  # type: ignore[misc]
        assert database.read_now(lambda tx: order_service.get(tx, ADMIN, run.id)).status == status


def test_old_runs_are_deleted_by_age_and_count(database: Database, now: datetime) -> None:
    runs = [end(database, place(database, now, check=True), OK, now + timedelta(seconds=n)) for n in range(3)]
    terms = Settings(playbook_keep_runs=2)
    assert database.write_now(lambda tx: playbook_run.delete_old(tx, "home-1", terms, now)) == [runs[0].id]
    later = now + timedelta(days=31)
    assert len(database.write_now(lambda tx: playbook_run.delete_old(tx, "home-1", Settings(), later))) == 2
    with pytest.raises(NotFound):
        database.read_now(lambda tx: order_service.get(tx, ADMIN, runs[1].id))
    assert database.read_now(lambda tx: playbook_run_store.open_of(tx, "home-1")) == []


def test_team_admins_can_add_new_hosts_with_valid_host_keys(database: Database, now: datetime) -> None:
    line = "10.0.0.9 ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBPvY1sFvHvn"
    new = [NewHost(name="pve9", address="10.0.0.9")]

    def aim(person: Person, **asked: Any) -> None:
        request = PlaybookRunRequest(playbook="touch", **asked)
        database.read_now(lambda tx: playbook_run.check_limit(tx, person, request))

    aim(ADMIN, new_hosts=new, host_keys=[line], limit=["new"])
    with pytest.raises(ValidationFailed, match="ssh-keyscan"):
        aim(ADMIN, host_keys=["10.0.0.9 -o ProxyCommand=id"])
    with pytest.raises(ValidationFailed, match="twice"):
        aim(ADMIN, new_hosts=[*new, *new])
    database.write_now(lambda tx: team_store.add(tx, "team-2", "2", EPOCH))
    aim(ADMIN, new_hosts=new, host_keys=[line])  # what opens them is the key of this team alone


def test_a_check_for_other_new_hosts_allows_nothing(database: Database, now: datetime) -> None:
    end(database, place(database, now, check=True, new_hosts=[NewHost(name="a", address="10.0.0.1")]), OK, now)
    with pytest.raises(Conflict):
        place(database, now, new_hosts=[NewHost(name="a", address="10.0.0.2")])
    run = place(database, now, new_hosts=[NewHost(name="a", address="10.0.0.1")])
    assert KIND.to_response(run).new_hosts == [NewHost(name="a", address="10.0.0.1")]


def _run(now: datetime) -> StoredOrder:
    return StoredOrder(
        id="run-1", team_id=team_store.DEFAULT, agent_id="", kind="playbook", status="running", target="fleet",
        request={"timeout_seconds": 60}, created_by="user-1", created_at=now, updated_at=EPOCH, expires_at=NEVER,
    )  # fmt: skip


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_token_lives_as_long_as_its_run(database: Database, now: datetime) -> None:
    run = _run(now)
    secret = database.write_now(lambda tx: playbook_run.issue_token(tx, run, ["read", "enrol"], now))
    other = database.write_now(lambda tx: playbook_run.issue_token(tx, run, ["read"], now))
    found = database.read_now(lambda tx: tokens.presented(tx, secret, now))
    assert (found.created_by, found.team_id, found.scopes) == ("user-1", team_store.DEFAULT, ["enrol", "read"])
    with pytest.raises(TokenExpired):
        database.read_now(lambda tx: tokens.presented(tx, secret, now + timedelta(seconds=361)))
    database.write_now(lambda tx: playbook_run.revoke_tokens(tx, run, now))
    for ended in (secret, other):
        with pytest.raises(TokenInvalid):
            database.read_now(lambda tx, ended=ended: tokens.presented(tx, ended, now))  # type: ignore[misc]
