"""An order that has not begun follows its guest to another node, or ends and says why it cannot."""

from datetime import datetime

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.proxmox import reporters
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.orders import leases, order_service, relocation
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.pve.inventory import UNNAMED
from nanny_ops.protocol.text.clock import from_micros
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    cluster_site.build(database, now)
    return database


def placed(site: Database, now: datetime, vmid: str = "100") -> StoredOrder:
    request = PatchRequest(agent_id="a1", mode="apply", vmid=vmid)
    return site.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", now))[0]


def moved(site: Database, now: datetime, **values: object) -> list[StoredOrder]:
    site.write_now(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], **values))
    return site.write_now(lambda tx: relocation.sweep(tx, now))


def row(site: Database, operation: StoredOrder) -> StoredOrder:
    found = site.read_now(lambda tx: order_store.get(tx, operation.id, "patch", [TEAM]))
    assert found is not None
    return found


def test_an_order_stays_with_an_agent_whose_node_is_unknown(site: Database, now: datetime) -> None:
    order = placed(site, now)
    site.write_now(lambda tx: tx.connection.execute(reporters.update().values(node=UNNAMED)))
    assert site.write_now(lambda tx: relocation.sweep(tx, now)) == []
    assert (row(site, order).agent_id, row(site, order).status) == ("a1", "pending")


def test_the_order_goes_to_the_agent_of_the_new_node(site: Database, now: datetime) -> None:
    order = placed(site, now)
    assert site.write_now(lambda tx: relocation.sweep(tx, now)) == []
    assert moved(site, now, node="pve2") == []
    assert (row(site, order).agent_id, row(site, order).status) == ("a2", "pending")
    told = [one for one in site.read_now(lambda tx: event_store.after(tx, 0, 99)) if one.topic == "patch_operations"]
    assert [(one.subject, one.kind, one.payload["record"]["status"]) for one in told[-2:]] == [
        ("a1", "update", "cancelled"), ("a2", "create", "pending"),
    ]  # fmt: skip
    assert site.write_now(lambda tx: relocation.sweep(tx, now)) == []


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize(("node", "agent", "status"), [("pve2", "a2", "pending"), ("pve3", "a1", "failed")])
def test_begin_is_denied_on_a_node_that_the_guest_has_left(
    site: Database, now: datetime, node: str, agent: str, status: str
) -> None:
    order = placed(site, now)
    site.write_now(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], node=node))
    here, ack = HostAgent("a1", TEAM, "pve1"), Ack(state="running", claim="c")
    reply = site.write_now(lambda tx: leases.acknowledge(tx, here, order.id, ack, now))
    assert reply.answer is not None
    assert reply.answer.proceed is False
    assert (reply.ended is not None) == (status == "failed")
    assert (row(site, order).agent_id, row(site, order).status) == (agent, status)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    ("values", "reason"),
    [({"node": "pve3"}, "pve3. To add one, run 'nanny-ops join'"), ({"gone_at": from_micros(5)}, "is gone")],
)
def test_order_ends_as_target_lost_if_its_guest_is_gone_or_has_no_agent(
    site: Database, now: datetime, values: dict[str, object], reason: str
) -> None:
    order = placed(site, now)
    assert [one.id for one in moved(site, now, **values)] == [order.id]
    ended = row(site, order)
    assert (ended.status, ended.outcome) == ("failed", "target_lost")
    assert reason in ended.reason


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_order_is_not_relocated_once_running_or_if_the_location_is_unknown(site: Database, now: datetime) -> None:
    order = placed(site, now)
    assert moved(site, now, node="pve2", unknown_since=from_micros(5)) == []
    assert row(site, order).agent_id == "a1"
    agent, ack = HostAgent("a1", TEAM, "pve1"), Ack(state="running", claim="c")
    site.write_now(lambda tx: leases.acknowledge(tx, agent, order.id, ack, now))
    assert moved(site, now, unknown_since=None) == []
    assert (row(site, order).agent_id, row(site, order).status) == ("a1", "running")
