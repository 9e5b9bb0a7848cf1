"""``nanny-ops script``: what patch orders run."""

import hashlib
import re
import sys
import unicodedata
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from nanny_ops.cli.operator.scripts import offline_key
from nanny_ops.cli.operator.scripts.signing_key import passphrase
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.short_id import id_argument
from nanny_ops.cli.terminal import text_input
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, age, show, show_one
from nanny_ops.errors import Conflict, SettingsError
from nanny_ops.protocol.patch import MAX_SCRIPT, MAX_SCRIPT_NAME
from nanny_ops.protocol.signature import script_message

app = Noun("Patch scripts.")
COLUMNS: dict[str, Column] = {
    "script": "id",
    "shipped": "shipped",
    "added": ("created_at", age),
    "about": "description",
}

Script = Annotated[str, id_argument("SCRIPT", "scripts")]


@app.command("add")
def add(
    path: Annotated[Path, typer.Argument(help="The file; its first line names its interpreter.")],
    name: Annotated[str, typer.Option(help="Its name; by default the file's name without extension.")] = "",
    description: Annotated[str, typer.Option(help="One sentence about it.")] = "",
    as_json: AsJson = False,
) -> None:
    """Add a script and print its id, which always refers to this content."""
    content, name = text_input.read_script(path, MAX_SCRIPT), name or name_of(path)
    with connect() as client:
        added = client.add_script(name, content, description)
    if as_json:
        show_one(asdict(added), as_json=True)
    else:
        typer.echo(added.id)


def name_of(path: Path) -> str:
    """Return a valid name for the script in a file, such as ``no-import-2``. Raises SettingsError."""
    letters = (one for one in unicodedata.normalize("NFKD", path.stem).casefold() if not unicodedata.combining(one))
    if name := "-".join(re.findall("[a-z0-9._-]+", "".join(letters))).lstrip("._-"):
        return name[:MAX_SCRIPT_NAME]
    raise SettingsError(f"The name of {path} has no Latin letter or digit; name the script with --name.")


@app.command("keygen")
def keygen(
    out: Annotated[Path, typer.Option("--out", help="File of the private key; the public key goes to FILE.pub.")],
) -> None:
    """Create a signing key and print its name and public key."""
    key = offline_key.make(out)
    typer.echo(f"{key.key_id} {key.public_key}")


@app.command("sign")
def sign(
    script_id: Script,
    key: Annotated[Path, typer.Option("--key", help="The private key: PEM, or 32 raw bytes.")],
    same_as: Annotated[Path | None, typer.Option(help="Sign only if the script is this file.")] = None,
) -> None:
    """Sign a script on this machine; only the signature is sent."""
    private = offline_key.load(key, passphrase)
    with connect() as client:
        content = client.script_content(script_id)
        if same_as is not None and content not in _versions(same_as):
            raise Conflict(f"The control plane's script {script_id} is not {same_as}; it was not signed.")
        message = script_message(script_id, hashlib.sha256(content).hexdigest())
        names = client.sign_script(script_id, private.key_id, private.sign(message))
    typer.echo(f"{script_id} is signed by {', '.join(names)}.")


def _versions(path: Path) -> list[bytes]:
    """Return the possible contents of a script from this file: its bytes, and as ``script add`` converts them."""
    content = text_input.read_bytes(path)
    return [content, text_input.decode(content, str(path)).encode()]


@app.command("list")
def list_scripts(as_json: AsJson = False, limit: Limit = 500) -> None:
    """List scripts, newest first."""
    with connect() as client:
        show([asdict(script) for script in client.scripts(limit)], COLUMNS, as_json=as_json)


@app.command("show")
def show_script(
    script_id: Script,
    content: Annotated[bool, typer.Option("--content", help="Print the script's exact content.")] = False,
    as_json: AsJson = False,
) -> None:
    """Show one script."""
    with connect() as client:
        if content:
            sys.stdout.buffer.write(client.script_content(script_id))
        else:
            show_one(asdict(client.script(script_id)), as_json=as_json)
