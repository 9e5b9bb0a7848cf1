"""One moment of a maintenance in memory, for decisions that would take a whole run to reach."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, TypeVar

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.protocol.maintenance import MaintenanceNode
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.maintenance.site import Nodes

Answer = TypeVar("Answer")


def at_step(
    nodes: Nodes,
    ask: Callable[[MaintenanceRun, MaintenanceNode], Answer],
    options: dict[str, Any] | None = None,
    **state: Any,
) -> Answer:
    """Call ``ask`` in a maintenance of pve1 with some options, whose node has the fields in ``state``."""

    def call(tx: Tx) -> Answer:
        request = {"nodes": ["pve1"], "policy": {"mode": "apply"}, **(options or {})}
        node = MaintenanceNode(name="pve1", agent_id="pve1", state="running", **state)
        progress = msgspec.to_builtins(maintenance_store.to_result(maintenance_store.Progress(nodes=[node])))
        order = replace(maintenance_kind.KIND.build(TEAM, request, PERSON.id, nodes.now), result=progress)
        run = MaintenanceRun(tx, order, nodes.now)
        return ask(run, run.progress.nodes[0])

    return nodes.database.write_now(call)
