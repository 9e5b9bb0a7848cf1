"""Stop all changes, and allow them again."""

from dataclasses import dataclass, replace
from typing import Annotated, Any, ClassVar

from fastapi import Body

from nanny_ops.control.activity import running
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause import switch
from nanny_ops.control.pause.store import StoredPause
from nanny_ops.control.state import Control
from nanny_ops.protocol.pause import Pause, PauseRequest, PauseStatus
from nanny_ops.protocol.text.clock import stamp, stamp_optional

router = Router(prefix="/api/pause", tags=["schedules"])
EXAMPLES: dict[str, Any] = {"until a day": {"value": {"reason": "storage outage", "until": "2031-01-07"}}}
REFUSED: dict[int | str, dict[str, Any]] = {403: {"description": "The role does not allow it"}}


@dataclass(frozen=True, kw_only=True)
class NewPause(PauseRequest):
    """A pause; unknown fields are refused, since one with a misspelt end would never end."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.get("")
async def get_pause(person: AsPerson, control: Control) -> PauseStatus:
    """Show whether changes are paused, and the tasks in progress."""

    def read(tx: Tx) -> PauseStatus:
        pauses, work = pause_store.of_teams(tx, person.teams, control.clock()), running.find(tx, person)
        return PauseStatus(
            paused=bool(pauses),
            pauses=[_to_response(one) for one in pauses],
            running=[replace(task, url=control.public_url + task.url) for task in work.tasks],
            running_count=work.count,
        )

    return await control.database.read(read)


@router.put("", responses=REFUSED)
async def pause_changes(
    person: AsPerson, control: Control, body: Annotated[NewPause | None, Body(openapi_examples=EXAMPLES)] = None
) -> PauseStatus:
    """Start no further patch, reboot or maintenance step in any team in which the caller is an operator."""
    await control.database.write(lambda tx: switch.pause(tx, person, body or PauseRequest(), control.clock()))
    return await get_pause(person, control)


@router.delete("", responses=REFUSED)
async def resume_changes(person: AsPerson, control: Control) -> PauseStatus:
    """Allow changes again in all teams in which the caller is an operator."""
    await control.database.write(lambda tx: switch.resume(tx, person, control.clock()))
    return await get_pause(person, control)


def _to_response(pause: StoredPause) -> Pause:
    return Pause(
        team_id=pause.team_id,
        reason=pause.reason,
        until=stamp_optional(pause.until),
        created_by=pause.created_by,
        created_at=stamp(pause.created_at),
        text=pause.text,
    )
