"""``nanny-ops signing-key``: whose signatures of scripts count."""

from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from nanny_ops.cli.operator.scripts import offline_key
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.short_id import id_argument
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, age, show, show_one
from nanny_ops.errors import NotFound
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.signature import KEY_SIZE, decode, key_message

app = Noun("Keys that sign scripts.")
COLUMNS: dict[str, Column] = {
    "key": "key_id",
    "origin": Extra("origin"),
    "name": "name",
    "added": ("added_at", age),
    "retired": ("retired_at", age),
}
KeyName = Annotated[str, id_argument("KEY", "signing-keys", text="The key's id or name, as in the list.")]


def passphrase() -> str:
    """Ask the person for the pass phrase of a locked key."""
    return prompt.ask("Pass phrase", "a key without a pass phrase", hidden=True)


@app.command("add")
def add(
    public_key: Annotated[str, typer.Argument(help="The public key: base64, or a file with base64 or PEM.")],
    name: Annotated[str, typer.Option(help="A display name.")],
    team: Annotated[str, typer.Option(help="Id of the team; by default the first in which you are admin.")] = "",
    as_json: AsJson = False,
) -> None:
    """Add a public key; the private key is never sent."""
    text = offline_key.read_public(public_key)
    with connect() as client:
        added = client.add_signing_key(text, name, team)
    if as_json:
        show_one(asdict(added), as_json=True)
    else:
        typer.echo(added.key_id)


@app.command("list")
def list_keys(as_json: AsJson = False) -> None:
    """List keys, oldest first, retired ones too."""
    with connect() as client:
        show([asdict(key) for key in client.signing_keys()], COLUMNS, as_json=as_json)


@app.command("retire", cls=WithDryRun)
def retire(key: KeyName) -> None:
    """Retire a key permanently."""
    with connect() as client:
        typer.echo(f"{client.retire_signing_key(key).key_id} is retired.")


@app.command("endorse")
def endorse(
    key: KeyName,
    by: Annotated[Path, typer.Option("--key", help="The private key that agents trust already.")],
) -> None:
    """Endorse a new key with one that agents trust, so that they accept it without being enrolled again."""
    private = offline_key.load(by, passphrase)
    with connect() as client:
        found = next((item for item in client.signing_keys() if item.key_id == key), None)
        if found is None:
            raise NotFound(Advice.of(f"There is no signing key '{key}'; ", Action.LIST("signing-key"), " shows all."))
        message = key_message(decode(found.public_key, KEY_SIZE, "public_key"), found.origin)
        client.endorse_signing_key(key, private.key_id, private.sign(message))
    typer.echo(f"{private.key_id} vouches for {key}.")
