"""Packages that are held back: whom an exception concerns, how it reaches the script, and when it ends."""

import shlex
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import audit_store, team_store
from nanny_ops.control.activity import event as activity_event
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.order_kind import record_of as record
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch import PatchRecord, PatchRequest, script_argv
from nanny_ops.protocol.patch_order import Hold
from nanny_ops.protocol.text.clock import EPOCH, from_micros, stamp

PERSON = Person("user-1", "op@example.com", "op", False, {team_store.DEFAULT: "operator"})
VIEWER = Person("user-2", "v@example.com", "v", False, {team_store.DEFAULT: "viewer"})
STRANGER = Person("user-3", "s@example.com", "s", False, {})

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    """Return a store with one agent, and two containers on its node of which one is tagged."""
    made = Agent("agent-1", team_store.DEFAULT, "pve1", "proxmox", "debian", "1", "", "6.8", "linux", [], "active", now)
    database.write_now(lambda tx: agent_store.add(tx, made))
    database.write_now(lambda tx: scripts.ship(tx, now))
    rows = [_guest(100, "db;prod"), _guest(101, "web")]
    database.write_now(lambda tx: tx.connection.execute(guests.insert(), rows))
    return database


def _guest(vmid: int, tags: str) -> dict[str, Any]:
    return {
        "id": f"guest-{vmid}",
        "team_id": team_store.DEFAULT,
        "scope": "agent-1",
        "vmid": vmid,
        "kind": "lxc",
        "name": "ct",
        "node": "pve1",
        "status": "running",
        "ostype": "debian",
        "tags": tags,
        "body": {},
        "reported_by": "agent-1",
        "created_at": EPOCH,
        "updated_at": EPOCH,
    }


def add(site: Database, now: datetime, package: str, **more: Any) -> hold_store.HeldPackage:
    asked = ExceptionRequest(package=package, reason=f"because of {package}", **more)
    return site.write_now(lambda tx: hold_admin.add(tx, PERSON, asked, now)[0])


def placed(site: Database, now: datetime, **more: Any) -> StoredOrder:
    request = PatchRequest(agent_id="agent-1", mode="apply", **more)
    return site.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", now))[0]


def argv(operation: StoredOrder) -> list[str]:
    """Return what the script is called with, as the agent makes it of the record that travels."""
    told = {name: value for name, value in record(operation).items() if name not in {"hooks", "probes", "holds"}}
    travelled = PatchRecord(**told)
    return script_argv(travelled, shlex.split(travelled.script_args))


@pytest.mark.rows("C1")
def test_fleet_and_guest_holds_become_script_exclusions(site: Database, now: datetime) -> None:
    add(site, now, "containerd")
    add(site, now, "postgresql-16", scope="group", tag="DB")
    add(site, now, "pve-kernel", scope="host", agent_id="agent-1")
    add(site, now, "nginx", scope="guest", guest_id="guest-101")
    assert argv(placed(site, now, vmid="100")) == ["--exclude=containerd,postgresql-16", "--inventory=none"]
    assert argv(placed(site, now, vmid="101", exclude=["vim", "nginx"])) == [
        "--exclude=vim,nginx,containerd",
        "--inventory=none",
    ]
    assert argv(placed(site, now)) == ["--exclude=containerd,pve-kernel", "--inventory=none"]


def test_the_order_says_why_a_package_is_left_and_until_when(site: Database, now: datetime) -> None:
    until = stamp(now + timedelta(days=1))
    add(site, now, "nginx")
    add(site, now, "nginx", scope="guest", guest_id="guest-100", expires_at=until)
    shown = patch_kind.to_response(placed(site, now, vmid="100"))
    assert shown.holds == [Hold(name="nginx", reason="because of nginx", expires_at=until, scope="guest")]
    later = placed(site, now + timedelta(days=2), vmid="100")
    assert [hold.scope for hold in patch_kind.to_response(later).holds] == ["fleet"]


def test_held_package_cannot_be_ordered_by_name(site: Database, now: datetime) -> None:
    add(site, now, "nginx")
    with pytest.raises(Conflict, match="because of nginx"):
        placed(site, now, only=["nginx"])


def test_removed_hold_no_longer_applies_and_both_actions_are_audited(site: Database, now: datetime) -> None:
    row = add(site, now, "nginx")
    for _ in range(2):
        removed = site.write_now(lambda tx: hold_admin.remove_hold(tx, PERSON, row.id, now))
    assert not hold_admin.hold_response(removed, now).active
    assert placed(site, now).request["exclude"] == []
    told = site.read_now(lambda tx: audit_store.page(tx, audit_store.Filter(teams=None), 50, 0))[0]
    assert [one.action for one in told if one.object == row.id] == ["exception.remove", "exception.create"]
    told, _ = site.read_now(lambda tx: activity_event.page(tx, PERSON, 9, 0, "exception", "", 0))
    assert {(one["kind"], one["name"]) for one in told} >= {
        ("exception.added", "nginx"),
        ("exception.removed", "nginx"),
    }


@pytest.mark.parametrize(
    ("asked", "error"),
    [
        ({"package": "linux-[56]"}, ValidationFailed),
        ({"package": "-y"}, ValidationFailed),
        ({"scope": "group"}, ValidationFailed),
        ({"tag": "web"}, ValidationFailed),
        ({"scope": "host", "agent_id": "agent-9"}, NotFound),
        ({"scope": "guest", "guest_id": "guest-9"}, NotFound),
        ({"expires_at": "2026-01-31T01:59:59Z"}, ValidationFailed),
    ],
)
def test_add_hold_rejects_an_invalid_package_or_scope(
    site: Database, now: datetime, asked: dict[str, Any], error: type
) -> None:
    with pytest.raises(error):
        add(site, now, **{"package": "nginx", **asked})


def test_holds_are_hidden_from_other_teams_and_read_only_for_viewers(site: Database, now: datetime) -> None:
    row = add(site, now, "nginx")
    assert site.read_now(lambda tx: hold_admin.visible_hold(tx, VIEWER, row.id)) == row
    with pytest.raises(Forbidden):
        site.write_now(lambda tx: hold_admin.remove_hold(tx, VIEWER, row.id, now))
    with pytest.raises(NotFound):
        site.read_now(lambda tx: hold_admin.visible_hold(tx, STRANGER, row.id))
    other = replace(row, id="exception-2", removed_at=from_micros(1))
    site.write_now(lambda tx: hold_store.add(tx, other))
    assert site.read_now(lambda tx: hold_store.page(tx, [team_store.DEFAULT], 9, 0, now)) == ([row], 1)
    assert site.read_now(lambda tx: hold_store.page(tx, STRANGER.teams, 9, 0, None)) == ([], 0)


def test_the_same_exception_is_added_once(site: Database, now: datetime) -> None:
    first = add(site, now, "nginx")
    assert add(site, now, "nginx") == first
    assert add(site, now, "nginx", scope="group", tag="db") != first
    ends = [stamp(now + timedelta(days=1, seconds=seconds)) for seconds in (0, 0, 1)]
    timed, repeated, longer = (add(site, now, "nginx", expires_at=end) for end in ends)
    assert first != timed == repeated != longer
    site.write_now(lambda tx: hold_admin.remove_hold(tx, PERSON, first.id, now))
    assert add(site, now, "nginx").id != first.id
