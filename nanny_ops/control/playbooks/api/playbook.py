"""The catalogue of playbooks."""

import asyncio
from typing import Any

from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.playbooks.catalogue import Entry, require_ansible
from nanny_ops.control.state import Control, State
from nanny_ops.errors import NotFound
from nanny_ops.protocol.playbook import Playbook

router = Router(prefix="/api/playbooks", tags=["playbooks"])
ABSENT: dict[int | str, dict[str, Any]] = {
    503: {"description": "Ansible is not installed; the message says what to do"}
}
MISSING: dict[int | str, dict[str, Any]] = {**ABSENT, 404: {"description": "No such playbook"}}


@router.get("", responses=ABSENT)
async def list_playbooks(person: AsPerson, control: Control, paging: Paging) -> Listed[Playbook]:
    """List playbooks by name: shipped ones and the site's own; ``trouble`` says why one cannot be run."""
    del person
    found = [entry.playbook for entry in await asyncio.to_thread(_entries, control)]
    return paging.of(found[paging.offset : paging.offset + paging.limit], len(found))


@router.get("/{name}", responses=MISSING)
async def get_playbook(name: str, person: AsPerson, control: Control) -> Playbook:
    """Show one playbook with the variables that it takes."""
    del person
    for entry in await asyncio.to_thread(_entries, control):
        if entry.playbook.name == name:
            return entry.playbook
    raise NotFound(f"There is no playbook '{name[:64]}'.")


def _entries(control: State) -> list[Entry]:
    require_ansible()
    return control.catalogue.entries()
