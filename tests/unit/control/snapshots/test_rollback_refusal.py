"""When the control plane orders no rollback."""

from contextlib import nullcontext
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import own_machine
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders import leases, order_kind, order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.snapshots import prune, rollback
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.machine.trust.policy import Policy, report
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.prune import PruneRequest
from nanny_ops.protocol.rollback import RollbackRequest
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.fleet.snapshot_site import Site

pytestmark = pytest.mark.safeguard


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    """Return guest 100 with the snapshot nanny-1 of an ended patch."""
    made = Site(database, now)
    made.patch(100)
    made.wait(hours=1)
    return made


def order(site: Site, name: str = "nanny-1", agent: str = "a1") -> StoredOrder:
    request = RollbackRequest(agent_id=agent, vmid="100", snapshot=name)
    return site.write(lambda tx: order_service.place(tx, PERSON, "rollback", request, "", site.now))[0]


def remove_all(site: Site) -> list[str]:
    return site.write(lambda tx: prune.place(tx, PERSON, PruneRequest(keep=0), prune.Retention(1, 72), site.now))[1]


def test_no_rollback_is_ordered_to_a_snapshot_that_is_gone(site: Site) -> None:
    site.lists(100)
    with pytest.raises(Conflict, match="does not exist"):
        order(site)


def test_no_rollback_is_ordered_to_a_snapshot_that_only_looks_like_ours(site: Site) -> None:
    site.lists(100, "nanny-1", "nanny-strange")
    with pytest.raises(Conflict, match="No known task"):
        order(site, "nanny-strange")


def test_no_rollback_is_ordered_to_the_snapshot_of_a_running_patch(site: Site) -> None:
    site.lists(100, "nanny-1", "nanny-now", maker=site.patch(100, status="running"))
    with pytest.raises(Conflict, match="has not ended"):
        order(site, "nanny-now")


def test_no_rollback_is_offered_for_a_backup(site: Site) -> None:
    row = site.one(operation_id=site.patch(100, told=site.report(kind="backup", name="local:backup/1")))
    assert "is a backup" in site.write(lambda tx: rollback.preview(tx, PERSON, row.id, site.now)).refusal


def test_a_rollback_begins_only_on_the_node_of_its_guest(site: Site) -> None:
    placed, ack = order(site, agent="a2"), Ack(state="running", claim="c")

    def begins(agent: HostAgent) -> bool:
        return site.write(lambda tx: leases.acknowledge(tx, agent, placed.id, ack, site.now)).answer.proceed

    assert not begins(HostAgent("a2", TEAM, "pve2"))
    assert begins(HostAgent("a1", TEAM, "pve1"))


def test_no_rollback_is_ordered_during_a_removal(site: Site) -> None:
    (removal,) = remove_all(site)
    with pytest.raises(Conflict, match=removal):
        order(site)


def test_no_removal_is_ordered_during_a_rollback(site: Site) -> None:
    order(site)
    assert remove_all(site) == []


def test_a_rollback_starts_no_stopped_guest_unasked(site: Site) -> None:
    assert not order(site).request.get("start")


@pytest.mark.parametrize(
    ("rules", "is_allowed"),
    [
        ({}, True),
        ({"modes": {"dry-run"}}, False),
        ({"read_only": {"100"}}, False),
        ({"ordered_rollbacks": False}, False),
        ({"ordered_rollbacks": False, "operations": {"rollback"}}, False),
        ({"signatures": "offline"}, False),
        ({"threshold": 2}, False),
        ({"scripts": set()}, False),
        ({"scripts": set(), "operations": {"rollback"}}, True),
    ],
    ids=str,
)
def test_no_rollback_is_ordered_that_the_node_would_refuse(site: Site, rules: dict[str, Any], is_allowed: bool) -> None:
    agent, reported = HostAgent("a1", TEAM, "pve1"), report(Policy(**rules), "policy.toml")
    site.write(lambda tx: policies.ingest(tx, agent, reported, site.now))
    with nullcontext() if is_allowed else pytest.raises(Conflict, match="local policy"):
        order(site)


def draft_automatic(site: Site) -> dict[str, Any]:
    """Return the spec of the rollback that a rollout would order."""
    request = rollback.AutomaticRollback(agent_id="a1", vmid="100", snapshot="nanny-1", patch_id="patch-1")
    return site.write(
        lambda tx: order_kind.find("rollback").draft(tx, PERSON, agent_store.find(tx, "a1"), request, site.now)
    ).spec


def test_an_automatic_rollback_takes_turns_with_a_removal_but_does_not_repeat_a_rollback(site: Site) -> None:
    (removal,) = remove_all(site)
    assert draft_automatic(site)
    site.write(lambda tx: order_service.cancel(tx, PERSON, removal, site.now))
    with pytest.raises(Conflict, match=order(site).id):
        draft_automatic(site)


def test_no_rollback_of_either_kind_is_ordered_for_the_guest_of_the_control_plane(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(own_machine, "guests", lambda tx, *_: [proxmox_store.known_guest(tx, "c1", 100)])
    for ask in (order, draft_automatic):
        with pytest.raises(Conflict, match="control plane runs"):
            ask(site)


def test_the_policy_also_binds_an_automatic_rollback_and_one_that_follows_its_guest(site: Site) -> None:
    placed = order(site)
    site.write(lambda tx: order_service.cancel(tx, PERSON, placed.id, site.now))
    agent, reported = HostAgent("a1", TEAM, "pve1"), report(Policy(read_only={"100"}), "policy.toml")
    site.write(lambda tx: policies.ingest(tx, agent, reported, site.now))
    with pytest.raises(Conflict, match="local policy"):
        draft_automatic(site)
    with pytest.raises(Conflict, match="local policy"):
        site.write(lambda tx: order_kind.find("rollback").for_agent(tx, placed, agent_store.find(tx, "a1"), site.now))


@pytest.mark.parametrize("files", [[], ["/srv/data/app.db"]])
def test_an_automatic_rollback_guards_outside_data_though_the_patch_has_seen_no_change(
    site: Site, files: list[str]
) -> None:
    patch = site.operation("patch-1")
    site.write(lambda tx: patch_store.add_report(tx, patch, {"outside_state": {"files": files}}))
    assert draft_automatic(site).get("guards_state", False) is bool(files)


def test_no_rollback_is_ordered_to_a_kept_state_or_to_the_snapshot_of_another_guest(site: Site) -> None:
    site.copy("nanny-kept-1", kind="kept_state", operation_id="patch-1")
    site.copy("nanny-neighbour", 101, operation_id="patch-1")
    site.copy("nanny-twin", scope="c2", operation_id="patch-1")
    with pytest.raises(Conflict, match="is a kept state"):
        order(site, "nanny-kept-1")
    for name in ("nanny-neighbour", "nanny-twin"):
        with pytest.raises(ValidationFailed):
            order(site, name)


def test_a_rollback_follows_no_earlier_one_that_waits_behind_a_removal(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    waiting = [replace(site.operation("patch-1"), id=f"{kind}-1", kind=kind) for kind in ("prune", "rollback")]
    monkeypatch.setattr(rollback.prune_store, "open_on", lambda *_: waiting)
    with pytest.raises(Conflict, match="rollback-1"):
        draft_automatic(site)
