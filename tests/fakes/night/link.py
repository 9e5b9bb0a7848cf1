"""An agent's requests in a simulated night; each goes straight to the service that its route would call."""

from dataclasses import dataclass
from typing import Any

import msgspec

from nanny_ops.agent.client import Part, Response
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import automatic
from nanny_ops.control.fleet import inventory as fleet_inventory
from nanny_ops.control.fleet.api.inventory import REPORT
from nanny_ops.control.orders import leases, order_kind, order_service
from nanny_ops.control.orders.capacity import bounds_of
from nanny_ops.control.patching import result
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import NannyError, Rejected, Unreachable
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.agents.recovery import LostOrders
from nanny_ops.protocol.operation import Ack, AckAnswer
from nanny_ops.protocol.patch import ResultMetadata
from tests.fakes.night import release
from tests.fakes.night.plane import Plane


@dataclass
class Link:
    """Stands in for the agent's ``ApiClient``."""

    plane: Plane
    node: str

    async def request(
        self, method: str, path: str, *, body: Any = None, parts: list[Part] | None = None, **options: Any
    ) -> Response:
        """Send a request; one that may be repeated waits for the control plane. Raises Rejected, Unreachable."""
        if not self.plane.is_up.is_set() and "tries" in options:
            raise Unreachable
        await self.plane.is_up.wait()
        words = path.partition("/api/")[2].partition("?")[0].split("/")
        if method == "GET":
            return Response(200, _script(words[1], words[2]))
        if words[-1] == "output":  # the live output decides nothing
            return Response(200, b"{}")
        if parts:
            body = msgspec.json.decode(release.bytes_of(parts[0].content), type=ResultMetadata)
        try:
            answer = self.plane.database.write_now(lambda tx: self._post(tx, words, body))
        except NannyError as error:
            self.plane.stage.tell(f"the control plane refuses {path}: {error.message}")
            raise Rejected(error.message, status=error.status, error=error.code) from error
        if isinstance(answer, leases.Reply):
            answer = _granted(answer)
        return Response(200, msgspec.json.encode(answer))

    def _post(self, tx: Tx, words: list[str], body: Any) -> object:
        agent, now = self.plane.agent(self.node), self.plane.stage.plane_time()
        match words:
            case ["proxmox", "inventory"]:
                report, decoded = REPORT.parse_open(bytes(body))
                return fleet_inventory.ingest(tx, agent, report, decoded, now, is_connected=lambda _agent_id: True)
            case ["operations", "lost"]:
                return LostOrders(ids=[])
            case ["operations", order_id, "ack"] if isinstance(body, Ack):
                return leases.acknowledge(tx, agent, order_id, body, now, bounds_of(self.plane.settings))
            case ["operations", order_id, "renew"]:
                return leases.renew(tx, agent, order_id, body, now)
            case ["operations", order_id, "steps"]:
                result.report_steps(tx, agent, order_id, body.steps, now)
            case ["patches", order_id, "results"]:
                self._tell(order_id, body, body.report)
                if (stored := result.ingest(tx, agent, order_id, body, order_id, now)).new:
                    automatic.after_repair(tx, stored.order, now)
            case [_, order_id, "result"]:
                self._tell(order_id, body, body)
                kind = order_kind.find(order_id.partition("-")[0])
                order_service.end(tx, agent, order_id, msgspec.convert(msgspec.to_builtins(body), kind.result), now)
            case _:
                raise NotImplementedError(f"the simulated control plane does not know the route {words}")
        return {}

    def _tell(self, order_id: str, body: Any, report: Any) -> None:
        end = getattr(report, "end", "")
        self.plane.stage.tell(f"{order_id[:12]} on {self.node} ends as {body.outcome} [{end}]: {body.reason}")


def _granted(reply: leases.Reply) -> AckAnswer:
    if reply.answer is None:
        raise Rejected("The order has to wait.", status=423, error="target_busy", retry_after=leases.RETRY_AFTER)
    return reply.answer


def _script(script_id: str, what: str) -> bytes:
    name, sha256 = next((row[1], row[-1]) for row in scripts.shipped_scripts() if row[0] == script_id)
    content = shipped.content(name)
    return content if what == "script" else msgspec.json.encode({"sha256": sha256})
