"""Synthetic telemetry: generate, follow, preview."""

from typing import Annotated, Any

from fastapi import Query

from nanny_ops.control.documents import corpus_builtin, generation, synthetic
from nanny_ops.control.http.access import INVALID_IS_400, AsUser
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.documents.synthetic import SyntheticPreview, SyntheticRequest, SyntheticStarted, SyntheticStatus

router = Router(prefix="/api/synthetic", tags=["synthetic data"])
CONFLICT: dict[int | str, dict[str, Any]] = {409: {"description": "A limit is reached, or the job has ended"}}


@router.post("/generate", responses=CONFLICT, dependencies=[INVALID_IS_400])
async def generate_synthetic_data(body: SyntheticRequest, person: AsUser, control: Control) -> SyntheticStarted:
    """Start a job that writes telemetry as JSON lines. Needs the role operator."""
    if body.corpus_id:
        await corpus_builtin.refresh(control.database, person.teams, control.clock())
    return await control.database.write(lambda tx: synthetic.start(tx, person, body, control.clock()))


@router.get("/status/{job_id}")
async def get_synthetic_job(job_id: str, person: AsUser, control: Control) -> SyntheticStatus:
    """Show the progress of your job, and once it has completed its file and the injected faults."""
    return await control.database.read(
        lambda tx: synthetic.to_status(generation.get_own(tx, person, job_id, synthetic.KIND.name))
    )


@router.post("/cancel/{job_id}", responses=CONFLICT)
async def cancel_synthetic_job(job_id: str, person: AsUser, control: Control) -> SyntheticStatus:
    """Cancel your job."""
    return synthetic.to_status(
        await control.database.write(lambda tx: synthetic.cancel(tx, person, job_id, control.clock()))
    )


@router.get("/preview")
async def preview_synthetic_data(
    person: AsUser,
    control: Control,
    workload_type: Annotated[str, Query(min_length=1, max_length=64)],
    sample_size: Annotated[int, Query(ge=1, le=100)] = 10,
    corpus_id: Annotated[str, Query(max_length=200)] = "",
) -> SyntheticPreview:
    """Show samples from the same generator, without storing them."""
    now = control.clock()
    if corpus_id:
        await corpus_builtin.refresh(control.database, person.teams, now)
    return await control.database.read(
        lambda tx: synthetic.preview(tx, person, workload_type, sample_size, corpus_id, now)
    )
