"""Generated documents and sample logs; a job and its file are visible only to the person who ordered them."""

import asyncio
from pathlib import PurePath
from typing import Annotated, Any
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import FileResponse, Response

from nanny_ops.control.documents import generation
from nanny_ops.control.documents.store import generation_store
from nanny_ops.control.http.access import INVALID_IS_400, AsUser
from nanny_ops.control.http.envelope import Envelope, Slice, slice_dependency
from nanny_ops.control.http.file_part import download
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, outputs_of
from nanny_ops.errors import FileMissing
from nanny_ops.protocol.documents.generation import (
    ContentRequest,
    GeneratedContent,
    GenerationJob,
    GenerationStarted,
    LogRequest,
)

router = Router(prefix="/api/generation", tags=["generation"])
CONFLICT: dict[int | str, dict[str, Any]] = {409: {"description": "The team has too many jobs or records"}}
MEDIA_TYPES = {".md": "text/markdown", ".yml": "application/yaml", ".jsonl": "application/x-ndjson"}
FILE: dict[int | str, dict[str, Any]] = {
    200: {"content": {name: {"schema": {"type": "string"}} for name in MEDIA_TYPES.values()}}
}


@router.post("/content", responses=CONFLICT, status_code=202, dependencies=[INVALID_IS_400])
async def generate_content(body: ContentRequest, person: AsUser, control: Control) -> GenerationStarted:
    """Start a job that writes a report, a runbook or a playbook draft. Needs the role operator."""
    order = await control.database.write(lambda tx: generation.start_content(tx, person, body, control.clock()))
    return GenerationStarted(job_id=order.id, message="Content generation job started.")


@router.post("/logs", responses=CONFLICT, status_code=202, dependencies=[INVALID_IS_400])
async def generate_logs(body: LogRequest, person: AsUser, control: Control) -> GenerationStarted:
    """Start a job that writes a sample log as JSON lines. Needs the role operator."""
    order = await control.database.write(lambda tx: generation.start_logs(tx, person, body, control.clock()))
    return GenerationStarted(job_id=order.id, message="Synthetic log generation job started.")


@router.get("/content")
async def list_generated_content(
    person: AsUser, control: Control, page: Annotated[Slice, slice_dependency(default=100, maximum=1000)]
) -> list[GeneratedContent] | Envelope[GeneratedContent]:
    """List your generated files, newest first."""
    found, total = await control.database.read(
        lambda tx: generation_store.kept(tx, person.teams, person.id, page.limit, page.offset)
    )
    files = [
        GeneratedContent(corpus_id=order.id, path=result.output_path, download_url=result.download_url)
        for order in found
        if (result := generation.result_of(order))
    ]
    return page.of(files, total)


@router.get("/jobs/{job_id}")
async def get_generation_job(job_id: str, person: AsUser, control: Control) -> GenerationJob:
    """Show a job's progress and result."""
    return generation.to_response(await control.database.read(lambda tx: generation.get_own(tx, person, job_id)))


@router.get("/jobs/{job_id}/download", response_class=FileResponse, responses=FILE)
async def download_generated_file(job_id: str, person: AsUser, control: Control, request: Request) -> Response:
    """Download the file of a completed job."""
    name = await control.database.read(lambda tx: generation.file_of(tx, person, job_id))
    file = await asyncio.to_thread(outputs_of(control).open_file, job_id, name)
    if file is None:
        raise FileMissing(generation.DELETED)
    media_type = MEDIA_TYPES[PurePath(name).suffix]
    if control.database.sqlite:  # a file on the disk also gets an ETag
        file.close()
        return FileResponse(file.name, media_type=media_type, filename=name)
    headers = {"Content-Disposition": f'attachment; filename="{quote(name)}"'}
    return download(file, request.headers.get("range", ""), headers, media_type)


@router.delete("/jobs/{job_id}")
async def delete_generated_file(job_id: str, person: AsUser, control: Control) -> GenerationJob:
    """Cancel a job if it has not ended, and delete its file."""
    order = await control.database.write(lambda tx: generation.discard(tx, person, job_id, control.clock()))
    await asyncio.to_thread(outputs_of(control).forget, order.id)
    return generation.to_response(order)
