"""Reboots: one at a time, begun once, and completed by nothing but a proof that the target began anew."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.proxmox import Uptimes
from nanny_ops.control.legacy import reboot as legacy_reboot
from nanny_ops.control.legacy.order import to_legacy
from nanny_ops.control.orders import leases, lifecycle, order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict, Fenced, Forbidden, NotFound, TargetBusy, ValidationFailed
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.pve.inventory import GuestUsage, NodeUsage
from nanny_ops.protocol.reboot import RebootRequest, RebootResult
from nanny_ops.protocol.text.clock import EPOCH, from_micros
from tests.unit.control.orders.test_lifecycle import order
from tests.unit.control.sqlite_store import with_store

AGENT = HostAgent("agent-1", team_store.DEFAULT, "pve1.example.com", dialect=NANNYAGENT)
NEW = HostAgent("agent-2", team_store.DEFAULT, "pve2")
PERSON = Person("user-1", "op@example.com", "op", False, {team_store.DEFAULT: "operator"})
VIEWER = Person("user-2", "viewer@example.com", "viewer", False, {team_store.DEFAULT: "viewer"})


class Plane:
    """A store with an agent of each dialect."""

    def __init__(self, database: Database, now: datetime) -> None:
        self.database, self.now = database, now

    def place(self, person: Person = PERSON, agent: HostAgent = AGENT, **asked: Any) -> StoredOrder:
        request = RebootRequest(agent_id=agent.id, **asked)
        return self.database.write_now(lambda tx: order_service.place(tx, person, "reboot", request, "", self.now))[0]

    def begin(self, operation: StoredOrder, agent: HostAgent = AGENT) -> leases.Reply:
        return self.database.write_now(lambda tx: legacy_reboot.acknowledge(tx, agent, operation.id, self.now))

    def fail(self, operation: StoredOrder, said: str) -> StoredOrder:
        return self.database.write_now(lambda tx: legacy_reboot.fail(tx, AGENT, operation.id, said, self.now))

    def begun(self, **asked: Any) -> StoredOrder:
        placed = self.place(**asked)
        assert self.begin(placed).answer is not None
        return placed

    def tick(self, seconds: int, guests: list[GuestUsage] | None = None, nodes: list[NodeUsage] | None = None) -> None:
        """Let time pass, then take a report, then do what the ticker does."""
        self.now += timedelta(seconds=seconds)
        uptimes = Uptimes(AGENT.id, guests or [], nodes or [], self.now, self.now)
        self.database.write_now(lambda tx: legacy_reboot.observe_uptimes(tx, uptimes))
        self.database.write_now(lambda tx: legacy_reboot.complete_confirmed(tx, self.now))
        self.database.write_now(lambda tx: leases.sweep(tx, self.now))

    def state(self, operation: StoredOrder) -> tuple[str, str | None]:
        found = self.database.read_now(lambda tx: order_store.find(tx, operation.id))
        assert found is not None
        return found.status, found.outcome

    def created(self) -> list[dict[str, Any]]:
        found = self.database.read_now(lambda tx: event_store.after(tx, 0, 100))
        return [event.payload["record"] for event in found if event.kind == "create"]


@pytest.fixture
def plane(tmp_path: Path, now: datetime) -> Iterator[Plane]:
    database = Database(sqlite_url(with_store(tmp_path)))
    database.write_now(lambda tx: team_store.ensure_default(tx, now))
    for who in (AGENT, NEW):
        row = agent_store.Agent(
            who.id, who.team_id, who.hostname, "debian", "debian", "1", "", "6", "linux", [], "active", EPOCH
        )
        database.write_now(lambda tx, row=row, who=who: agent_store.add(tx, replace(row, dialect=who.dialect)))
    yield Plane(database, now)
    database.close()


def guest(uptime: int, status: str = "running", vmid: int = 100) -> GuestUsage:
    return GuestUsage(vmid=vmid, kind="lxc", node="pve1", status=status, uptime=uptime)


def node(uptime: int, name: str = "pve1") -> NodeUsage:
    return NodeUsage(node=name, status="online", uptime=uptime)


@pytest.mark.rows("R3")
@given(
    acknowledged=st.integers(0, 2**50), before=st.integers(0, 2**50), since=st.integers(0, 2**40),
    timeout=st.integers(30, 3600),
)  # fmt: skip
def test_uptime_from_before_the_acknowledgement_does_not_confirm_a_reboot(
    acknowledged: int, before: int, since: int, timeout: int
) -> None:
    asked = {"timeout_seconds": timeout, "reason": ""}
    running = StoredOrder(
        "r",
        "t",
        AGENT.id,
        "reboot",
        "running",
        "host",
        asked,
        "u",
        EPOCH,
        EPOCH,
        EPOCH,
        started_at=from_micros(acknowledged),
    )
    read = acknowledged + since
    uptime = before + since  # it runs since before the agent acknowledged
    assert not legacy_reboot.confirms_reboot(running, from_micros(read - uptime))
    assert not legacy_reboot.confirms_reboot(replace(running, started_at=None), from_micros(read))


def test_the_same_order_with_the_same_key_reboots_once(plane: Plane) -> None:
    def place(key: str, **asked: Any) -> tuple[StoredOrder, bool]:
        request = RebootRequest(agent_id=AGENT.id, **asked)
        return plane.database.write_now(lambda tx: order_service.place(tx, PERSON, "reboot", request, key, plane.now))

    first, new = place("k")
    assert new
    again, new = place("k")
    assert (again.id, new) == (first.id, False)
    with pytest.raises(Conflict, match="another request"):
        place("k", reason="other")
    with pytest.raises(Conflict, match="The reboot"):
        place("")


@pytest.mark.rows("R3")
def test_reboot_with_heartbeats_only_expires_as_unknown(plane: Plane) -> None:
    on_host, inside = plane.begun(), plane.begun(lxc_id="lxc-100")
    for _ in range(9):
        plane.tick(30, [guest(86_400), guest(5, vmid=101)], [node(86_400), node(5, "pve2")])
        assert plane.state(on_host) == plane.state(inside) == ("running", None)
    plane.tick(31, [guest(0, "stopped"), guest(0)])
    assert plane.state(on_host) == plane.state(inside) == ("expired", "unknown")
    found = plane.database.read_now(lambda tx: order_store.find(tx, inside.id))
    assert found is not None
    assert "it is unknown" in order_kind.find("reboot").to_response(found).explanation
    plane.tick(30, [guest(10)])  # it began, but after the order's time
    assert plane.state(inside) == ("expired", "unknown")


@pytest.mark.rows("R3")
def test_boot_after_the_acknowledgement_completes_the_reboot(plane: Plane) -> None:
    on_host, inside = plane.begun(), plane.begun(vmid=100)
    plane.tick(60, [guest(59)], [node(30)])
    assert (plane.state(on_host), plane.state(inside)) == (("completed", "ok"), ("running", None))
    plane.tick(60, [guest(100)])
    assert plane.state(inside) == ("completed", "ok")


def test_late_uptime_report_completes_a_recently_expired_reboot(plane: Plane) -> None:
    inside = plane.begun(vmid=100)
    plane.tick(301)
    assert plane.state(inside) == ("expired", "unknown")
    plane.tick(120, [guest(400)])
    assert plane.state(inside) == ("completed", "ok")
    other = plane.begun(vmid=100)
    plane.tick(301)
    plane.tick(3700, [guest(3990)])
    assert plane.state(other) == ("expired", "unknown")


def test_one_reboot_of_a_target_at_a_time_begun_once(plane: Plane) -> None:
    placed = plane.place(vmid="100")
    with pytest.raises(Conflict, match=placed.id):
        plane.place(lxc_id="lxc/100")
    assert plane.begin(placed).answer is not None
    with pytest.raises(Conflict, match="does not start twice"):
        plane.begin(placed)
    with pytest.raises(Conflict, match="no longer be cancelled"):
        plane.database.write_now(lambda tx: order_service.cancel(tx, PERSON, placed.id, plane.now, "reboot"))
    plane.tick(301)
    assert plane.place(vmid="100").status == "pending"


def test_a_patch_and_a_reboot_wait_for_each_other(plane: Plane) -> None:
    patch = order(plane.now, "patch-1", AGENT)
    plane.database.write_now(lambda tx: lifecycle.create(tx, replace(patch, target="host", vmid=None)))
    running = Ack(state="running")
    plane.database.write_now(lambda tx: leases.acknowledge(tx, AGENT, "patch-1", running, plane.now))
    placed = plane.place()
    assert isinstance(plane.begin(placed).wait, TargetBusy)
    patched = plane.database.read_now(lambda tx: order_store.find(tx, "patch-1"))
    assert patched is not None
    plane.database.write_now(lambda tx: leases.release(tx, patched, plane.now))
    told = [record["id"] for record in plane.created()]
    assert told == ["patch-1", placed.id, placed.id]  # told again since its target is free
    assert plane.begin(placed).answer is not None


def test_legacy_reboot_failure_reason_is_sanitized_and_truncated(plane: Plane) -> None:
    first = plane.begun()
    with pytest.raises(Forbidden):
        plane.database.write_now(lambda tx: legacy_reboot.fail(tx, NEW, first.id, "x", plane.now))
    ended = plane.fail(first, "no such\0 binary\x1b[31m" + "x" * 5000)
    assert (ended.status, ended.outcome, len(ended.reason)) == ("failed", "agent_error", 2000)
    assert not {"\0", "\x1b"} & set(ended.reason)
    for late in (lambda: plane.fail(first, "again"), lambda: plane.begin(first)):
        try:
            reply = late()
        except Conflict:
            continue
        assert isinstance(reply, leases.Reply)
        assert reply.answer is not None
        assert not reply.answer.proceed
    assert plane.fail(plane.place(), "").reason


def test_reboot_order_checks_role_agent_support_and_input(plane: Plane) -> None:
    with pytest.raises(Forbidden):
        plane.place(VIEWER)
    with pytest.raises(NotFound):
        plane.place(agent=replace(AGENT, id="agent-none"))
    plane.database.write_now(lambda tx: agent_store.change(tx, NEW.id, version="0.9.0"))
    with pytest.raises(Conflict, match="is outdated"):
        plane.place(agent=NEW)
    for wrong in ({"vmid": "qemu/100"}, {"vmid": 100, "lxc_id": "lxc-101"}, {"expires_at": "2001-01-01T00:00:00Z"}):
        with pytest.raises(ValidationFailed):
            plane.place(**wrong)
    placed = plane.place()
    for _ in range(2):
        ended, _new = plane.database.write_now(
            lambda tx: order_service.cancel(tx, PERSON, placed.id, plane.now, "reboot")
        )
        assert ended.status == "cancelled"


def test_the_record_is_that_of_the_older_dialect(plane: Plane) -> None:
    placed = plane.place(vmid=100, reason="new libc")
    [record] = plane.created()
    told = to_legacy(record)
    assert told is not None
    assert told["collectionName"] == "reboot_operations"
    expected = {
        "id": placed.id, "agent_id": AGENT.id, "lxc_id": "lxc-100", "vmid": "100", "reason": "new libc",
        "requested_at": "2026-01-31T02:00:00.000Z", "status": "sent", "timeout_seconds": 300, "acknowledged_at": "",
        "completed_at": "", "error_message": "", "user_id": "",
    }  # fmt: skip
    assert {name: told[name] for name in expected} == expected
    states = [to_legacy({**record, "status": status}) for status in ("running", "expired")]
    assert [one["status"] for one in states if one] == ["rebooting", "timeout"]


def report(plane: Plane, operation: StoredOrder, who: HostAgent = NEW, **said: Any) -> tuple[StoredOrder, bool]:
    result = RebootResult(**{"outcome": "ok", "before": "a", "after": "b", "claim": "c", **said})
    return plane.database.write_now(lambda tx: order_service.end(tx, who, operation.id, result, plane.now, "reboot"))


def begun_by_claim(plane: Plane, **asked: Any) -> StoredOrder:
    placed = plane.place(agent=NEW, **asked)
    running = Ack(state="running", claim="c")
    reply = plane.database.write_now(lambda tx: leases.acknowledge(tx, NEW, placed.id, running, plane.now))
    assert reply.answer is not None
    assert reply.answer.lease
    return placed


def test_agent_reboot_result_stores_its_proof_and_the_first_result_wins(plane: Plane) -> None:
    placed = begun_by_claim(plane)
    plane.tick(60, [], [node(30, "pve2")])  # an uptime alone does not end it: a better proof is on its way
    assert plane.state(placed) == ("running", None)
    ended, new = report(plane, placed, reason="It runs anew.")
    assert (ended.status, ended.outcome, new) == ("completed", "ok", True)
    shown = order_kind.find("reboot").to_response(ended)
    assert (shown.before, shown.after, shown.explanation) == ("a", "b", "It runs anew.")
    assert not report(plane, placed, outcome="not_rebooted")[1]
    assert plane.place(agent=NEW).status == "pending"


@pytest.mark.rows("F14", "R3")
@pytest.mark.parametrize("marks", [{"after": "a"}, {"after": ""}, {"before": ""}], ids=str)
def test_successful_result_requires_different_boot_markers(plane: Plane, marks: dict[str, str]) -> None:
    placed = begun_by_claim(plane)
    with pytest.raises(ValidationFailed, match="after must differ"):
        report(plane, placed, **marks)
    ended, _ = report(plane, placed, outcome="not_rebooted", **marks)
    assert (ended.status, ended.outcome) == ("failed", "not_rebooted")


def test_result_requires_the_owning_agent_and_claim(plane: Plane) -> None:
    placed = begun_by_claim(plane)
    with pytest.raises(Fenced):
        report(plane, placed, claim="another")
    with pytest.raises(Forbidden):
        report(plane, placed, AGENT)
    odd, _ = report(plane, placed, outcome="nonsense\x1b")
    assert (odd.status, odd.outcome) == ("failed", "agent_error")


def test_reboot_without_a_result_expires_and_a_late_result_completes_it(plane: Plane) -> None:
    placed = begun_by_claim(plane)
    plane.tick(300)
    assert plane.state(placed) == ("running", None)  # it may tell for an hour after the order's time
    plane.tick(3601)
    assert plane.state(placed) == ("expired", "unknown")
    plane.now += timedelta(hours=5)
    assert report(plane, placed)[0].status == "completed"


def test_vm_reboot_is_placed_for_an_agent_that_supports_it(plane: Plane) -> None:
    placed = plane.place(agent=NEW, vmid="qemu-102")
    assert (placed.target, order_kind.find("reboot").to_response(placed).lxc_id) == ("qemu:102", "")
    assert plane.created()[-1]["target"] == "qemu:102"
    assert plane.place(agent=NEW, vmid="103").target == "lxc:103"


@pytest.mark.parametrize("force", [False, True])
def test_whether_a_container_may_be_killed_travels_with_the_order(plane: Plane, force: bool) -> None:
    placed = plane.place(agent=NEW, vmid="101", force=force)
    assert order_kind.find("reboot").to_response(placed).force is force
    assert plane.created()[-1]["force"] is force
    assert plane.created()[-1]["after_patch"] is False
    earlier = replace(placed, request={"reason": "", "timeout_seconds": 300})  # of a release that did not ask
    assert order_kind.find("reboot").to_response(earlier).force is False
