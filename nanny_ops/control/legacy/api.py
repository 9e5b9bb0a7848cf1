"""Routes that only NannyAgent uses."""

import asyncio
from collections.abc import Mapping
from typing import Any

import structlog
from fastapi import Request, Response

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.caller import AsAgent, AsAnyone
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.legacy import order as legacy_order
from nanny_ops.control.legacy import reboot as legacy_reboot
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.api.lease import to_answer
from nanny_ops.control.orders.capacity import bounds_of
from nanny_ops.control.orders.leases import Reply
from nanny_ops.control.orders.store.output_store import Stream
from nanny_ops.control.patching import result
from nanny_ops.control.patching.api import result as result_api
from nanny_ops.control.scripts import scripts
from nanny_ops.control.state import Control, outputs_of
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.reboot import RebootAnswer, RebootFailure

router = Router(tags=["NannyAgent"], responses=FLAT)
log = structlog.get_logger()
#: Bytes at the end of an output that are searched for the list of packages.
TAIL = 8 * 1024 * 1024
#: Parts of a result: under which name an output is kept, and how many bytes a text may have.
FILES: Mapping[str, Stream] = {"stdout_file": "stdout", "stderr_file": "stderr"}
TEXTS = {"exit_code": 16, "lxc_id": 64}
PARTS = {
    "exit_code": {"type": "string"},
    "lxc_id": {"type": "string"},
    "stdout_file": {"type": "string", "format": "binary"},
    "stderr_file": {"type": "string", "format": "binary"},
}
FORM = {"type": "object", "required": ["exit_code"], "properties": PARTS}
BODY: dict[str, Any] = {"requestBody": {"required": True, "content": {"multipart/form-data": {"schema": FORM}}}}
UNKNOWN: dict[int | str, dict[str, Any]] = {404: {"description": "Not found"}}
BYTES: dict[int | str, dict[str, Any]] = {
    **UNKNOWN,
    200: {"content": {"text/x-shellscript": {"schema": {"type": "string"}}}, "description": "The script's bytes"},
    400: {"description": "The script is not the order's script"},
    403: {"description": "Another agent's order"},
    409: {"description": "The order has ended"},
    423: {"description": "Another order has the target; this one is sent again"},
}

FAILED: dict[int | str, dict[str, Any]] = {
    **UNKNOWN,
    403: {"description": "Another agent's reboot"},
    409: {"description": "It has ended"},
}
ACKNOWLEDGED: dict[int | str, dict[str, Any]] = {
    **FAILED,
    409: {"description": "It was acknowledged before, or has ended"},
    423: {"description": "Another order has the target; this one is sent again"},
}


@router.get("/api/files/{collection}/{script_id}/{name}", response_class=Response, responses=BYTES)
async def download_legacy_script(
    collection: str, script_id: str, name: str, caller: AsAnyone, control: Control
) -> Response:
    """Download a script. Each order has its own script URL, and fetching it starts the order."""
    script = await control.database.read(lambda tx: scripts.named(tx, script_id, caller.teams))
    if name != legacy_order.file_name(script_id):
        raise NotFound(f"There is no file '{name}'.")

    def begin(tx: Tx) -> Reply | None:
        scripts.get_for_download(tx, script_id, caller, control.clock())
        if isinstance(caller, HostAgent) and collection != legacy_order.SCRIPTS:
            return legacy_order.start(tx, caller, collection, script, control.clock(), bounds_of(control.settings))
        return None

    if (reply := await control.database.write(begin)) is not None and not (
        response := to_answer(control, reply)
    ).proceed:
        raise Conflict(f"The operation is {response.status}.", status=response.status.value)
    headers = {"X-Content-Type-Options": "nosniff", "ETag": f'"{script.sha256}"'}
    return Response(script.content, media_type="text/x-shellscript", headers=headers)


@router.get("/api/scripts/{script_id}/validate", responses=UNKNOWN)
async def validate_legacy_script(script_id: str, caller: AsAnyone, control: Control) -> dict[str, str]:
    """Return the expected hash of a script, in lower-case hex."""
    script = await control.database.read(lambda tx: scripts.named(tx, script_id, caller.teams))
    return {"id": script.id, "sha256": script.sha256, "name": script.name}


@router.post("/api/patches/{operation_id}/result", responses=result_api.ANSWERS, openapi_extra=BODY)
async def upload_legacy_result(operation_id: str, request: Request, agent: AsAgent, control: Control) -> dict[str, str]:
    """Store a result: ``exit_code``, ``stdout_file``, ``stderr_file``. Idempotent; the first result is kept."""
    order = await control.database.read(lambda tx: result.expected(tx, agent, operation_id))
    incoming = await asyncio.to_thread(outputs_of(control).receive, order.id)
    try:
        form = result_api.Form(request.headers.get("content-type", ""), incoming, FILES, TEXTS)
        await result_api.receive(request, form, control.settings.result_cap_bytes)
        listed = await asyncio.to_thread(lambda: legacy_order.read_packages(incoming.tail("stdout", TAIL)))
        metadata = legacy_order.to_result(order.id, form.text("exit_code").decode("ascii", "replace").strip(), listed)
        if legacy_order.never_started(order):
            log.info("result of an order that was not begun", operation=order.id, status=order.status)
        else:
            await result_api.keep(control, agent, order, incoming, metadata, listed=listed is not None)
    finally:
        await asyncio.to_thread(incoming.discard)
    return {"status": "updated"}


@router.post("/api/reboot/{reboot_id}/acknowledge", responses=ACKNOWLEDGED)
async def acknowledge_legacy_reboot(reboot_id: str, agent: AsAgent, control: Control) -> RebootAnswer:
    """Start a reboot; only the first acknowledgement counts."""
    reply = await control.database.write(lambda tx: legacy_reboot.acknowledge(tx, agent, reboot_id, control.clock()))
    response = to_answer(control, reply)
    if not response.proceed:
        raise Conflict(f"The reboot is {response.status}.", status=response.status.value)
    return RebootAnswer(success=True, message="reboot acknowledged")


@router.post("/api/reboot/{reboot_id}/fail", responses=FAILED)
async def fail_legacy_reboot(reboot_id: str, body: RebootFailure, agent: AsAgent, control: Control) -> RebootAnswer:
    """Store the report that an agent could not reboot the target."""
    failed = await control.database.write(
        lambda tx: legacy_reboot.fail(tx, agent, reboot_id, body.error, control.clock())
    )
    lifecycle.count_end(control.counts, failed)
    return RebootAnswer(success=True, message="failure noted")
