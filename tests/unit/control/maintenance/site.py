"""Three nodes with a VM each, in virtual time. A patch takes 60 seconds, every other order 30."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.orders import order_service
from nanny_ops.protocol.maintenance import Maintenance, MaintenanceAction, MaintenanceRequest
from tests.fakes.simulated_cluster import SimulatedCluster
from tests.fakes.simulated_fleet import Job, SimulatedFleet
from tests.unit.control.cluster_site import PERSON, TEAM

HOMES = {100: "pve1", 101: "pve2", 102: "pve3"}
#: The orders that change a node, in order.
CHANGES = ["evacuate", "apply", "reboot", "restore"]


class Nodes(SimulatedFleet):
    """The fleet, with the ID of the last maintenance in ``key``."""

    def __init__(self, database: Database, now: datetime) -> None:
        super().__init__(database, now)
        self.cluster, self.key = SimulatedCluster(list(HOMES.values()), dict(HOMES)), ""
        self.others: list[SimulatedCluster] = []
        self.add_cluster("main", self.cluster.nodes, {"web1": "", "web2": "", "web3": ""})
        for name in self.cluster.nodes:
            self.machines[name].reboot_required = True

    def finish(self, tx: Tx, job: Job) -> None:
        if job.kind != "drain":
            super().finish(tx, job)
            return
        node = job.machine.name
        cluster = next((other for other in self.others if node in other.nodes), self.cluster)
        result = replace(cluster.answer(node, job.order.request), claim="c")
        order_service.end(tx, HostAgent(node, TEAM, node), job.order.id, result, self.now)

    def patch(self, *names: str, schedule_id: str = "", **fields: Any) -> None:
        request = msgspec.convert({"nodes": names, "policy": {"mode": "apply"}, **fields}, MaintenanceRequest)
        started = self.database.write_now(
            lambda tx: maintenance_kind.start(tx, PERSON, request, self.now, schedule_id=schedule_id)
        )
        self.key = started.id

    def do(self, action: MaintenanceAction, *, force: bool = False) -> None:
        self.database.write_now(lambda tx: maintenance_kind.act(tx, PERSON, self.key, action, self.now, force=force))

    def after(self, seconds: float = 7200) -> Maintenance:
        self.run(seconds)
        return maintenance_kind.KIND.to_response(
            self.database.read_now(lambda tx: order_service.get(tx, PERSON, self.key))
        )

    def reach(self, step: str) -> None:
        """Let time pass until the first node is in the middle of a step."""
        assert any(self.after(15).nodes[0].step == step for _ in range(100))

    def changes(self, node: str = "") -> list[str]:
        """Return the changes that have begun on a node, or on all."""
        jobs = [job for job in self.jobs if node in ("", job.machine.name)]
        return [kind for job in jobs if (kind := job.order.request.get("action", job.kind)) in CHANGES]
