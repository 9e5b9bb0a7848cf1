"""Patch orders on both databases: keys, filters, what they are aimed at."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import Conflict, Forbidden, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.text.clock import EPOCH, from_micros

PERSON = Person("user-1", "op@example.com", "op", False, {team_store.DEFAULT: "operator"})
ASKED = PatchRequest(agent_id="agent-1", mode="dry-run")


@pytest.fixture
def agent(database: Database, now: datetime) -> Agent:
    made = Agent("agent-1", team_store.DEFAULT, "pve1", "proxmox", "debian", "1", "", "6.8", "linux", [], "active", now)
    database.write_now(lambda tx: agent_store.add(tx, made))
    database.write_now(lambda tx: scripts.ship(tx, now))
    return made


def place(
    database: Database, now: datetime, request: PatchRequest = ASKED, key: str = "", person: Person = PERSON
) -> tuple[StoredOrder, bool]:
    return database.write_now(lambda tx: order_service.place(tx, person, "patch", request, key, now))


@pytest.mark.usefixtures("agent")
def test_idempotency_key_expires_after_a_day(database: Database, now: datetime) -> None:
    first, new = place(database, now, key="k")
    assert new
    assert place(database, now + timedelta(hours=23), key="k") == (first, False)
    with pytest.raises(Conflict):
        place(database, now, replace(ASKED, mode="apply"), key="k")
    other = Person("user-2", "b@example.com", "b", False, PERSON.roles)
    assert place(database, now, key="k", person=other)[1]
    assert place(database, now + timedelta(hours=25), key="k")[1]
    assert place(database, now)[1]
    assert place(database, now)[1]


@pytest.mark.usefixtures("agent")
def test_a_page_can_be_narrowed_by_mode(database: Database, now: datetime) -> None:
    placed, _ = place(database, now, replace(ASKED, mode="apply"))
    place(database, now)
    found, total = database.read_now(
        lambda tx: order_store.page(tx, "patch", [team_store.DEFAULT], 10, 0, mode="apply")
    )
    assert ([operation.id for operation in found], total) == ([placed.id], 1)


@pytest.mark.usefixtures("agent")
def test_a_patch_remembers_whether_its_request_has_named_the_script(database: Database, now: datetime) -> None:
    usual, _ = place(database, now)
    named, _ = place(database, now, replace(ASKED, script_id=usual.script_id))
    assert usual.request_as(PatchSpec).script_id == ""
    assert named.request_as(PatchSpec).script_id == usual.script_id


def test_guest_os_type_selects_the_script(database: Database, agent: Agent, now: datetime) -> None:
    for vmid, ostype, extra in (
        (100, "debian", {}),
        (101, "gentoo", {}),
        (102, "debian", {"gone_at": from_micros(1)}),
        (103, "", {}),
    ):
        row = _guest(vmid, ostype, **extra)
        database.write_now(lambda tx, row=row: tx.connection.execute(guests.insert(), [row]))
    aimed = {vmid: replace(ASKED, vmid=str(vmid)) for vmid in (100, 101, 102, 103, 104)}
    assert place(database, now, aimed[100])[0].target == "lxc:100"
    with pytest.raises(NoScriptForTarget, match="Gentoo"):
        place(database, now, aimed[101])
    with pytest.raises(Conflict, match="no longer exists"):
        place(database, now, aimed[102])
    assert place(database, now, aimed[103])[0].script_id == place(database, now, aimed[104])[0].script_id


@pytest.mark.rows("C2")
@pytest.mark.parametrize(
    ("system", "name"), [("", "dnf"), ("centos:7", "yum"), ("rocky:9.4", "dnf"), ("debian:12", "dnf")]
)
def test_os_version_reported_by_the_container_selects_dnf_or_yum(
    database: Database, agent: Agent, now: datetime, system: str, name: str
) -> None:
    database.write_now(lambda tx: tx.connection.execute(guests.insert(), [_guest(105, "centos")]))
    if system:
        identity, _, version = system.partition(":")
        body = {"system": {"id": identity, "version": version}}
        kept = PatchStatus(scope=agent.id, target="lxc:105", team_id=team_store.DEFAULT, body=body)
        database.write_now(lambda tx: patch_status_store.put(tx, kept))
    assert place(database, now, replace(ASKED, vmid="105"))[0].script_id.rpartition("-")[0] == name


def _guest(vmid: int, ostype: str, **extra: Any) -> dict[str, Any]:
    return {
        "id": f"g{vmid}", "team_id": team_store.DEFAULT, "scope": "agent-1", "vmid": vmid, "kind": "lxc", "name": "ct",
        "node": "pve1", "status": "running", "ostype": ostype, "tags": "", "body": {}, "reported_by": "agent-1",
        "created_at": EPOCH, "updated_at": EPOCH, "gone_at": None, **extra,
    }  # fmt: skip


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"agent_id": "agent-2"}, NotFound),
        ({"script_id": "none"}, NotFound),
        ({"lxc_id": "qemu-100"}, ValidationFailed),
        ({"exclude": ["ok", "../x"]}, ValidationFailed),
        ({"expires_at": "2026-01-31T01:59:59Z"}, ValidationFailed),
        ({"expires_at": "soon"}, ValidationFailed),
    ],
)
def test_invalid_patch_order_is_rejected(
    database: Database, now: datetime, changes: dict[str, Any], error: type[Exception]
) -> None:
    with pytest.raises(error):
        place(database, now, replace(ASKED, **changes))


@pytest.mark.usefixtures("agent")
def test_a_viewer_cannot_cancel(database: Database, now: datetime) -> None:
    placed, _ = place(database, now)
    viewer = Person("user-9", "v@example.com", "v", False, {team_store.DEFAULT: "viewer"})
    with pytest.raises(Forbidden):
        database.write_now(lambda tx: order_service.cancel(tx, viewer, placed.id, now, "patch"))


@pytest.mark.usefixtures("agent")
def test_cancelling_twice_ends_it_once(database: Database, now: datetime) -> None:
    placed, _ = place(database, now)
    first, new = database.write_now(lambda tx: order_service.cancel(tx, PERSON, placed.id, now, "patch"))
    again, newer = database.write_now(lambda tx: order_service.cancel(tx, PERSON, placed.id, now, "patch"))
    assert (first, new, newer) == (again, True, False)
    assert patch_kind.to_response(first).reason == "Cancelled by op@example.com."
