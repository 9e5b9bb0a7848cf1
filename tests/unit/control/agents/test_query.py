"""After an order that has moved, started or stopped guests, agents are asked for an inventory at once."""

import pytest
from sqlalchemy import select

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.db.tables.core import events
from tests.unit.control.maintenance.site import Nodes


def asked(nodes: Nodes) -> list[str]:
    query = select(events.c.subject).where(events.c.topic == query_service.TOPIC).order_by(events.c.seq)
    return list(nodes.database.read_now(lambda tx: tx.connection.execute(query).scalars().all()))


def test_all_agents_of_the_cluster_are_asked_after_guests_have_moved(nodes: Nodes) -> None:
    nodes.patch("pve1")
    nodes.reach("evacuate")
    assert asked(nodes) == []
    nodes.reach("patch")
    assert asked(nodes) == ["pve1", "pve2", "pve3"]
    nodes.after()
    assert asked(nodes) == ["pve1", "pve2", "pve3"] * 2


@pytest.mark.parametrize(
    ("outcome", "reboot", "agents"),
    [("ok", "never", []), ("ok", "always", ["pve2"]), ("rolled_back", "never", ["pve2"])],
)
def test_its_agent_is_asked_after_a_guest_was_restarted(
    nodes: Nodes, outcome: str, reboot: str, agents: list[str]
) -> None:
    nodes.machines["web2"].outcome = outcome
    nodes.start(select={"names": ["web2"]}, reboot=reboot)
    nodes.run()
    assert asked(nodes) == agents
