"""``nanny-ops image``: the container images that Docker runs in guests."""

from dataclasses import asdict
from typing import Annotated, get_args

import typer

from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, with_default
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, pick
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, Note, age, is_piped, is_wide, show, warn
from nanny_ops.cli.terminal.value_format import in_words
from nanny_ops.protocol.views.image import ImageRow, ImageState

app = Noun("Container images of guests, and their updates.", cls=with_default("list"), no_args_is_help=False)
COLUMNS: dict[str, Column] = {
    "guest": "who",
    "project": "project",
    "service": Extra("service"),
    "image": "shown_image",
    "state": ("state", in_words),
    "version": "versions",
    "newer tags": Extra("newer_tags"),
    "first seen": Extra(("first_seen_at", age)),
    "release notes": Extra("notes_url"),
    "note": Note("remark"),
}
PIPED = COLUMNS | {"state": "state"}


@app.command("list")
def list_images(
    guest: Annotated[str, typer.Option(help="Only those of this guest, by name or number.")] = "",
    state: Annotated[str, choice(get_args(ImageState), "Only in this state")] = "",
    as_json: AsJson = False,
    limit: Limit = 1000,
) -> None:
    """List the images that the last update check found in each guest, those with updates first."""
    with connect() as client:
        guest_id = str(pick(client.inventory("guests", ALL), guest, GUEST_NAMES, "guest")["id"]) if guest else ""
        found = client.images(limit, guest_id=guest_id, state=state)
    show([asdict(row) | ({} if as_json else _in_words(row)) for row in found], COLUMNS, as_json=as_json, piped=PIPED)
    if not (as_json or found or state):
        warn("Containers are found by a guest's update check; 'nanny-ops patch GUEST --dry-run' runs one now.")
    if not as_json and any(row.state == "unchecked" for row in found):
        warn("Some images were not checked. An admin enables registry queries with 'nanny-ops image enable'.")
    if not (as_json or is_piped()) and any(row.why == "docker_run" for row in found):
        warn("For containers of docker run, see 'Move from docker run to Compose' in docs/applications.md.")


def _in_words(row: ImageRow) -> dict[str, str]:
    image, remark = row.image, row.remark()
    if not (is_wide() or is_piped()):
        image = row.image.rpartition("/")[2]  # registry and owner would take half of the line
        if row.newer_tags():
            remark = f"{remark} Newer tags: {row.newer_tags()}.".strip()
    words = {"versions": row.versions(), "newer_tags": row.newer_tags(), "remark": remark}
    return {"who": f"{row.vmid} {row.name}", "shown_image": image, **words}


@app.command()
def enable() -> None:
    """Let the control plane query registries for newer images, now and every six hours."""
    with connect() as client:
        is_on = {"name": "image_checks", "value": "on"}.items()
        if not any(is_on <= row.items() for row in client.rows("/api/settings")):  # the configuration may say so
            client.switch_image_checks(on=True)
    typer.echo("Registries are queried for newer images; 'nanny-ops image list' shows the results.")


@app.command()
def disable() -> None:
    """Stop querying registries, from the control plane and from guests."""
    with connect() as client:
        client.switch_image_checks(on=False)
    typer.echo("Registries are no longer queried for newer images.")
