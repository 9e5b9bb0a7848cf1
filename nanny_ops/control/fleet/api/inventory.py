"""Inventory reports: a whole reading of Proxmox VE in one request."""

from functools import partial
from typing import Any

from fastapi import Request

from nanny_ops.control.admin import restore_notice
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import inventory as fleet_inventory
from nanny_ops.control.http import body_limit
from nanny_ops.control.http.caller import AsAgent
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.request_body import Record
from nanny_ops.control.http.router import Router
from nanny_ops.control.rollouts import reading_wakeup
from nanny_ops.control.state import Control
from nanny_ops.control.support.computation import compute
from nanny_ops.protocol.pve.inventory import InventoryAnswer, InventoryReport

router = Router(prefix="/api/proxmox", tags=["proxmox"], responses=FLAT)
REPORT = Record(
    InventoryReport,
    {
        "at": "2026-01-31T02:00:00Z",
        "node": "pve1",
        "cluster": {
            "cluster_name": "lab",
            "cluster_id": "lab-1",
            "nodes": 1,
            "quorate": 1,
            "version": 7,
            "guests": [101],
        },
        "nodes": [
            {
                "name": "pve1",
                "node_id": 1,
                "ip": "192.0.2.11",
                "online": 1,
                "local": 1,
                "pve_version": "pve-manager/8.4.21/1234",
            }
        ],
        "lxc": [{"name": "web1", "lxc_id": "lxc/101", "status": "running", "vmid": 101, "node": "pve1"}],
        "guests": [101],
        "usage": [{"vmid": 101, "kind": "lxc", "node": "pve1", "status": "running", "cpu": 0.02, "mem": 12648448}],
        "facts": [{"section": "guests", "state": "ok", "at": "2026-01-31T02:00:00Z"}],
    },
)
REFUSALS: dict[int | str, dict[str, Any]] = {
    400: {"description": "The body is not JSON, or a field is invalid; 'details' names it"},
    403: {"description": "The token belongs to a user, or the agent is revoked"},
    413: {"description": f"Larger than {body_limit.LARGE_REPORT.size} bytes; send the report in parts"},
    429: {
        "description": "More than 60 reports a minute from this agent, or the control plane is busy; send them later"
    },
}


@router.post("/inventory", responses=REFUSALS)
@REPORT.is_body_of
async def report_inventory(request: Request, agent: AsAgent, control: Control) -> InventoryAnswer:
    """Store a reading of Proxmox VE or a part of one; the response says what to include in the next report.

    A repeated report changes nothing. One that is older than the agent's newest only adds its usage to the history.
    """
    raw = await request.body()
    parse = partial(REPORT.parse_open, raw)
    report, decoded = await compute(agent.id, parse) if len(raw) > body_limit.REPORT.size else parse()
    now = control.clock()
    fleet_inventory.instant(report.at, now)
    admit(request.scope, control.limits.inventory(agent.id, now.timestamp()))
    observe, is_connected = control.legacy.observe_uptimes, control.streams.is_connected

    def store(tx: Tx) -> InventoryAnswer:
        answer = fleet_inventory.ingest(tx, agent, report, decoded, now, observe, is_connected)
        restore_notice.after_report(tx, agent, report, now)
        reading_wakeup.after_report(tx, agent, now)
        return answer

    return await control.database.write_background(store)
