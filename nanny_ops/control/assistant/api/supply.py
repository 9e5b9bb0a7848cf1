"""The supply catalog: list, add, show, replace, delete."""

from typing import Annotated, Any

from fastapi import Body, Response

from nanny_ops.control.assistant import supply
from nanny_ops.control.assistant.store import supply_store
from nanny_ops.control.http.access import INVALID_IS_400, AsUser
from nanny_ops.control.http.envelope import Envelope, Slice, slice_dependency
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.supply import SupplyOption, SupplyRequest

router = Router(prefix="/api/supply-catalog", tags=["assistant"])
EXAMPLE = {"name": "pve1", "type": "node", "specifications": {}, "pricing": {"hourly_rate": 0.4, "currency": "EUR"}}
OptionBody = Annotated[SupplyRequest, Body(examples=[EXAMPLE])]
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such option"}}
REFUSED: dict[int | str, dict[str, Any]] = {
    400: {"description": "The option is not valid"},
    403: {"description": "The role does not allow it"},
    409: {"description": "The name is taken, or the catalog is full"},
}


@router.get("")
async def list_supply_options(
    person: AsUser, control: Control, page: Annotated[Slice, slice_dependency(supply.MAX_OPTIONS, supply.MAX_OPTIONS)]
) -> list[SupplyOption] | Envelope[SupplyOption]:
    """List the options, oldest first."""
    found = await control.database.read(lambda tx: supply_store.of_teams(tx, person.teams))
    return page.of([supply.to_response(option) for option in found[page.offset :][: page.limit]], len(found))


@router.post("", status_code=201, responses=REFUSED, dependencies=[INVALID_IS_400])
async def create_supply_option(body: OptionBody, person: AsUser, control: Control, response: Response) -> SupplyOption:
    """Add an option. Needs the role operator."""
    option = await control.database.write(lambda tx: supply.add(tx, person, body, control.clock()))
    response.headers["Location"] = f"{router.prefix}/{option.id}"
    return supply.to_response(option)


@router.get("/{option_id}", responses=MISSING)
async def get_supply_option(option_id: int, person: AsUser, control: Control) -> SupplyOption:
    """Show an option."""
    return supply.to_response(await control.database.read(lambda tx: supply.visible(tx, person, option_id)))


@router.put("/{option_id}", responses=MISSING | REFUSED, dependencies=[INVALID_IS_400])
async def update_supply_option(option_id: int, body: OptionBody, person: AsUser, control: Control) -> SupplyOption:
    """Replace an option. Needs the role operator."""
    option = await control.database.write(lambda tx: supply.change(tx, person, option_id, body, control.clock()))
    return supply.to_response(option)


@router.delete("/{option_id}", responses=MISSING | {403: REFUSED[403]})
async def delete_supply_option(option_id: int, person: AsUser, control: Control) -> SupplyOption:
    """Delete an option, and return it. Needs the role operator."""
    option = await control.database.write(lambda tx: supply.remove(tx, person, option_id, control.clock()))
    return supply.to_response(option)
