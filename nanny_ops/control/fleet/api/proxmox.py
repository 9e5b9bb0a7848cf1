"""Proxmox VE: reports of single objects from agents."""

from collections.abc import Callable
from functools import partial
from typing import Any

from fastapi import Request

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.fleet import proxmox
from nanny_ops.control.http.caller import AsAgent
from nanny_ops.control.http.limit import add_quota_headers, refusal
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.request_body import Record
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.agents.metrics import Accepted
from nanny_ops.protocol.pve.proxmox import ClusterReport, LxcReport, NodeReport, QemuReport

router = Router(prefix="/api/proxmox", tags=["proxmox"], responses=FLAT)
CLUSTER = Record(ClusterReport, {"cluster_name": "lab", "cluster_id": "lab-1", "nodes": 3, "quorate": 1, "version": 7})
NODE = Record(
    NodeReport,
    {
        "name": "pve1",
        "node_id": 1,
        "ip": "192.0.2.11",
        "online": 1,
        "local": 1,
        "level": "",
        "pve_version": "pve-manager/8.4.21/1234",
    },
)
LXC = Record(
    LxcReport, {"name": "web1", "lxc_id": "lxc/101", "status": "running", "uptime": 60, "vmid": 101, "node": "pve1"}
)
QEMU = Record(
    QemuReport, {"name": "db1", "qemu_id": "qemu/201", "status": "running", "uptime": 60, "vmid": 201, "node": "pve1"}
)
REFUSALS: dict[int | str, dict[str, Any]] = {
    400: {"description": "The body is not JSON, or a field is invalid; 'details' names it"},
    403: {"description": "The token belongs to a user, or the agent is revoked"},
    413: {"description": "More than 1 MiB"},
    429: {"description": "Reported within the last five minutes, and unchanged"},
}


@router.post("/cluster", responses=REFUSALS)
@CLUSTER.is_body_of
async def report_cluster(request: Request, agent: AsAgent, control: Control) -> Accepted:
    """Store an agent's report of its cluster; guests that are missing in ``guests`` are marked as gone."""
    report, body = CLUSTER.parse_open(control.legacy.rename_fields("cluster", await request.body()))
    name = f"{report.cluster_id}/{report.cluster_name}"
    await _ingest(request, control, agent, name, partial(proxmox.ingest_cluster, report=report, body=body))
    return Accepted(message=f"Cluster {report.cluster_name} noted")


@router.post("/node", responses=REFUSALS)
@NODE.is_body_of
async def report_node(request: Request, agent: AsAgent, control: Control) -> Accepted:
    """Store an agent's report of a node."""
    report, body = NODE.parse_open(control.legacy.rename_fields("node", await request.body()))
    await _ingest(request, control, agent, report.name, partial(proxmox.ingest_node, report=report, body=body))
    return Accepted(message=f"Node {report.name} noted")


@router.post("/lxc", responses=REFUSALS)
@LXC.is_body_of
async def report_lxc(request: Request, agent: AsAgent, control: Control) -> Accepted:
    """Store an agent's report of a container."""
    report, body = LXC.parse_open(await request.body())
    take = partial(proxmox.ingest_guest, report=report, body=body, observe=control.legacy.observe_uptimes)
    await _ingest(request, control, agent, str(report.vmid), take)
    return Accepted(message=f"Container {report.vmid} noted")


@router.post("/qemu", responses=REFUSALS)
@QEMU.is_body_of
async def report_qemu(request: Request, agent: AsAgent, control: Control) -> Accepted:
    """Store an agent's report of a virtual machine; disks and nets are additional keys of any number."""
    report, body = QEMU.parse_open(await request.body())
    await _ingest(request, control, agent, str(report.vmid), partial(proxmox.ingest_guest, report=report, body=body))
    return Accepted(message=f"Virtual machine {report.vmid} noted")


async def _ingest(request: Request, control: State, agent: HostAgent, name: str, take: Callable[..., None]) -> None:
    """Store a report of the object ``name``; refuse one that comes too soon and contains nothing new."""
    now = control.clock()
    key = (agent.id, request.url.path, name, now.timestamp())
    quota = control.limits.report(*key)
    add_quota_headers(request.scope, quota)
    too_soon = refusal(quota)
    await control.database.write(lambda tx: take(tx, agent, now=now, too_soon=too_soon))
    add_quota_headers(request.scope, control.limits.reported(*key))
