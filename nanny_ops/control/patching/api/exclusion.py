"""Exclude a guest from all schedules and fleet-wide patches, and include it again."""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Annotated, Any, ClassVar

from fastapi import Body

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.holds.interface import unpin_after_exclusion
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.state import Control
from nanny_ops.protocol.exclusion import ExclusionRequest, GuestExclusion
from nanny_ops.protocol.operation import Status

router = Router(prefix="/api/proxmox/guests", tags=["patches"])
EXAMPLES: dict[str, Any] = {"until a day": {"value": {"reason": "the vendor updates it", "expires_at": "2031-01-07"}}}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such guest"},
}


@dataclass(frozen=True, kw_only=True)
class NewExclusion(ExclusionRequest):
    """An exclusion; unknown fields are refused, since one with a misspelt end would never end."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.put("/{key}/exclusion", responses={**MISSING, 409: {"description": "The guest is gone"}})
async def exclude_guest(
    key: str,
    person: AsPerson,
    control: Control,
    body: Annotated[NewExclusion | None, Body(openapi_examples=EXAMPLES)] = None,
) -> GuestExclusion:
    """Leave a guest alone: no schedule or rollout patches it, also if it is planned. Needs the role operator."""
    now = control.clock()

    def write(tx: Tx) -> tuple[Guest, str]:
        guest = guest_exclusion.exclude(tx, person, key, body or ExclusionRequest(), now)
        schedule_cover.resolve_findings(tx, guest.team_id, now)
        return guest, unpin_after_exclusion(tx, guest, now)

    changed, pins = await control.database.write(write)
    return replace(await control.database.read(lambda tx: _to_response(tx, changed, now)), pins=pins)


@router.delete("/{key}/exclusion", responses=MISSING)
async def include_guest(key: str, person: AsPerson, control: Control) -> GuestExclusion:
    """End the exclusion of a guest; one with the tag `no-patch` is still left alone. Needs the role operator."""
    now = control.clock()
    changed = await control.database.write(lambda tx: guest_exclusion.include(tx, person, key, now))
    return await control.database.read(lambda tx: _to_response(tx, changed, now))


def _to_response(tx: Tx, guest: Guest, now: datetime) -> GuestExclusion:
    return GuestExclusion(
        guest_id=guest.id,
        vmid=guest.vmid,
        name=guest.name,
        exclusion=left_alone.exclusion_of(guest, now),
        schedules=schedule_cover.schedules_of(tx, guest),
        running=[order.id for order in guest_exclusion.open_patches(tx, guest) if order.status == Status.RUNNING],
    )
