"""``nanny-ops supply``: the prices and shapes that cost estimates and right-sizing use."""

import math
from dataclasses import asdict
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.table import AsJson, Column, show
from nanny_ops.errors import NotFound, SettingsError
from nanny_ops.protocol.action import Action, Advice

app = Noun("Prices and guest sizes for cost estimates.")


def _pairs(values: dict[str, Any]) -> str:
    return " ".join(f"{key}={value}" for key, value in values.items())


COLUMNS: dict[str, Column] = {
    "id": "id",
    "name": "name",
    "type": "type",
    "size": ("specifications", _pairs),
    "price": ("pricing", _pairs),
}


@app.command("add")
def add(
    name: Annotated[str, typer.Argument(help="A node's or storage's name; any other name sets a default price.")],
    kind: Annotated[str, typer.Option("--type", help="node, storage, lxc_shape or vm_shape.")],
    currency: Annotated[str, typer.Option(help="Currency code, such as EUR or USD.")],
    hourly_rate: Annotated[float | None, typer.Option(min=0, help="Price per hour.")] = None,
    monthly_rate: Annotated[float | None, typer.Option(min=0, help="Price per month.")] = None,
    per_gb_month: Annotated[float | None, typer.Option(min=0, help="Storage price per GiB and month.")] = None,
    cores: Annotated[int, typer.Option(min=0, help="Cores of a shape, or the vCPUs that a node offers.")] = 0,
    memory_gib: Annotated[float, typer.Option(min=0, help="Memory of a shape or node.")] = 0,
    as_json: AsJson = False,
) -> None:
    """Add an option to the catalog."""
    given = {"hourly_rate": hourly_rate, "monthly_rate": monthly_rate, "per_gb_month": per_gb_month}
    rates = {key: rate for key, rate in given.items() if rate is not None}
    if not rates or not all(map(math.isfinite, [*rates.values(), memory_gib])):
        raise SettingsError("Give --hourly-rate, --monthly-rate or --per-gb-month, and only finite numbers.")
    if kind.endswith("_shape") and not (cores and memory_gib):
        raise SettingsError("A shape needs --cores and --memory-gib.")
    sizes = {key: size for key, size in (("cpu_cores", cores), ("memory", memory_gib)) if size}
    pricing = {"hourly_rate": 0, **rates, "currency": currency.upper()}
    with connect() as client:
        added = client.add_supply_option({"name": name, "type": kind, "specifications": sizes, "pricing": pricing})
    show([asdict(added)], COLUMNS, as_json=as_json)


@app.command("list")
def list_options(as_json: AsJson = False) -> None:
    """List the catalog."""
    with connect() as client:
        show([asdict(option) for option in client.supply_options()], COLUMNS, as_json=as_json)


@app.command("remove")
def remove(option: Annotated[str, typer.Argument(help="Id or name.")]) -> None:
    """Delete an option."""
    with connect() as client:
        found = [item for item in client.supply_options() if option in {item.name, str(item.id)}]
        if len(found) != 1:
            raise NotFound(
                Advice.of(f"'{option}' names {len(found)} options; take an id from ", Action.LIST("supply"), ".")
            )
        typer.echo(f"Removed {client.remove_supply_option(found[0].id).name}.")
