"""The events of a maintenance, and its hold on the cluster."""

from datetime import timedelta

from sqlalchemy import select

from nanny_ops.control.db.tables.core import events
from nanny_ops.control.events import fleet_events
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.schedules import metrics as schedule_metrics
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.maintenance.site import Nodes


def busy(nodes: Nodes) -> set[str]:
    return nodes.database.read_now(lambda tx: maintenance_store.busy_scopes(tx, TEAM))


def test_every_transition_is_an_event(nodes: Nodes) -> None:
    nodes.machines["pve1"].outcome = "unhealthy"
    nodes.patch("pve1", until=stamp(nodes.now + timedelta(hours=1)))
    nodes.do("pause")
    nodes.do("resume")
    assert (nodes.after().state, busy(nodes)) == ("halted", {"main"})
    exported = nodes.database.read_now(lambda tx: schedule_metrics.exposition(tx, PERSON)).decode()
    assert f'nanny_maintenance_halted{{maintenance="{nodes.key}",team="default"}} 1.0' in exported
    nodes.do("abort")
    assert (nodes.after().state, busy(nodes)) == ("aborted", set())
    query = select(events.c.kind).where(events.c.kind.like("maintenance.%"))
    kinds = nodes.database.read_now(lambda tx: list(tx.connection.execute(query).scalars()))
    documented = [kind for kind in fleet_events.KINDS if kind.startswith("maintenance.")]
    assert sorted(kinds) == sorted(documented + ["maintenance.step"] * 8)


def test_halt_before_any_change_blocks_nothing_and_ends_with_its_window(nodes: Nodes) -> None:
    nodes.cluster.offline.add("pve3")
    nodes.patch("pve1", wait_seconds=1, until=stamp(nodes.now + timedelta(hours=1)))
    assert (nodes.after(600).state, busy(nodes)) == ("halted", set())
    assert nodes.after().outcome == "blocked"
