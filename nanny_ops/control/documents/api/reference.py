"""References that messages name with ``@name``."""

from typing import Annotated, Any

from nanny_ops.control.documents import reference as document_reference
from nanny_ops.control.http.access import INVALID_IS_400, AsUser
from nanny_ops.control.http.envelope import Envelope, Slice, slice_dependency
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.documents.reference import Reference, ReferenceChange, ReferenceList, ReferenceRequest

router = Router(prefix="/api/references", tags=["references"])
CONFLICT: dict[int | str, dict[str, Any]] = {409: {"description": "The name is taken, or the team has too many"}}


@router.get("")
async def list_references(
    person: AsUser, control: Control, page: Annotated[Slice, slice_dependency(default=1000, maximum=1000)]
) -> ReferenceList | Envelope[Reference]:
    """List the built-in references, then the saved ones."""
    rows = await control.database.read(lambda tx: document_reference.every(tx, person))
    found = page.of(rows[page.offset : page.offset + page.limit], len(rows))
    if isinstance(found, Envelope):
        return found
    return ReferenceList(references=found, total=len(rows), limit=page.limit, offset=page.offset)


@router.post("", responses=CONFLICT, dependencies=[INVALID_IS_400])
async def create_reference(body: ReferenceRequest, person: AsUser, control: Control) -> Reference:
    """Save a reference. Needs the role operator."""
    return await control.database.write(lambda tx: document_reference.create(tx, person, body, control.clock()))


@router.get("/{reference_id}")
async def get_reference(reference_id: int, person: AsUser, control: Control) -> Reference:
    """Show a reference."""
    return await control.database.read(lambda tx: document_reference.visible(tx, person, reference_id))


@router.put("/{reference_id}", dependencies=[INVALID_IS_400])
async def change_reference(reference_id: int, body: ReferenceChange, person: AsUser, control: Control) -> Reference:
    """Change a saved reference. Needs the role operator."""
    return await control.database.write(
        lambda tx: document_reference.change(tx, person, reference_id, body, control.clock())
    )


@router.delete("/{reference_id}")
async def delete_reference(reference_id: int, person: AsUser, control: Control) -> Reference:
    """Delete a saved reference. Needs the role operator."""
    return await control.database.write(lambda tx: document_reference.remove(tx, person, reference_id, control.clock()))
