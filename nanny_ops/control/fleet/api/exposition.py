"""Fleet metrics for Prometheus."""

from typing import Annotated

from fastapi import Query, Response
from prometheus_client import CONTENT_TYPE_LATEST

from nanny_ops.control.fleet import fleet
from nanny_ops.control.fleet.exposition import exposition
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders.store.breaker_store import open_nodes
from nanny_ops.control.state import Control

router = Router(prefix="/api/proxmox", tags=["proxmox"])
TEXT = {"content": {"text/plain": {"schema": {"type": "string"}}}, "description": "The text format of Prometheus"}


@router.get(
    "/metrics", response_class=Response, responses={200: TEXT, 404: {"description": "No such cluster in your teams"}}
)
async def export_fleet_metrics(
    person: AsPerson,
    control: Control,
    cluster: Annotated[str, Query(max_length=255, description="Only this cluster: id or name")] = "",
) -> Response:
    """Export clusters, nodes, guests and storages for Prometheus, with the names of prometheus-pve-exporter.

    Needs a token with the scope read; the metrics of this process are at ``/metrics``.
    """
    now = control.clock()
    text = await control.database.read(
        lambda tx: exposition(fleet.list_for_export(tx, person, cluster, now), open_nodes(tx, person.teams))
    )
    return Response(text, media_type=CONTENT_TYPE_LATEST)
