"""Findings: list, mute, unmute."""

from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field

from nanny_ops.control.findings import finding_service
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.finding import Finding, FindingGap, FindingKind, FindingState

router = Router(prefix="/api/findings", tags=["reports"])
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such finding"},
}


class FindingMute(BaseModel):
    """Why a finding is muted, and for how many days; without them it is muted for good."""

    model_config = ConfigDict(extra="forbid")

    reason: Annotated[str, Field(max_length=1024, pattern=r"^[^\x00-\x1f]*$")] = ""
    days: Annotated[int, Field(ge=1, le=3650, strict=True)] | None = None


@router.get("")
async def list_findings(
    person: AsPerson,
    control: Control,
    paging: Paging,
    state: Literal[FindingState, "all"] = "open",
    kind: FindingKind | None = None,
) -> Listed[Finding]:
    """List what the control plane has noticed by itself, the most urgent kinds first."""
    states = () if state == "all" else (state,)
    found = await control.database.read(lambda tx: finding_service.find(tx, person.teams, control.clock(), *states))
    found = [item for item in found if kind in {None, item.kind}]
    return paging.of(found[paging.offset :][: paging.limit], len(found))


@router.get("/unknown")
async def list_finding_gaps(person: AsPerson, control: Control, paging: Paging) -> Listed[FindingGap]:
    """List what the checks could not know; a finding may be missing there."""
    found = await control.database.read(lambda tx: finding_service.gaps(tx, person.teams))
    return paging.of(found[paging.offset :][: paging.limit], len(found))


@router.put("/{finding_id}/mute", responses=MISSING)
async def mute_finding(finding_id: str, body: FindingMute, person: AsPerson, control: Control) -> Finding:
    """Keep a finding out of the overview, the report and messages, also if it returns. Needs the role operator."""
    return await control.database.write(
        lambda tx: finding_service.mute(tx, person, finding_id, body.reason, body.days, control.clock())
    )


@router.delete("/{finding_id}/mute", responses=MISSING)
async def unmute_finding(finding_id: str, person: AsPerson, control: Control) -> Finding:
    """End the mute of a finding. Needs the role operator."""
    return await control.database.write(lambda tx: finding_service.unmute(tx, person, finding_id, control.clock()))
