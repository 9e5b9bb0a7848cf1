"""What operators type about keys, against a real control plane."""

from pathlib import Path
from typing import Any

import httpx
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.scripts import script, signing_key
from nanny_ops.errors import Conflict, NotFound, SettingsError
from tests.integration.control.conftest import Server
from tests.support.saved_file import SAVES


def call(server: Server, client: httpx.Client, app: Any, *words: str) -> Result:
    env = {"NANNY_URL": server.url, "NANNY_TOKEN": client.headers["authorization"].removeprefix("Bearer ")}
    return CliRunner().invoke(app, list(words), env=env)


def test_signing_keys_are_listed_with_their_origin(server: Server, admin: httpx.Client, tmp_path: Path) -> None:
    made = call(server, admin, script.app, "keygen", "--out", str(tmp_path / "key"))
    name, public = made.stdout.split()
    for given in (public, str(tmp_path / "key.pub")):
        assert call(server, admin, signing_key.app, "add", given, "--name", "a safe").stdout.strip() == name
    listed = call(server, admin, signing_key.app, "list", "--wide").stdout
    assert [line.split()[1] for line in listed.splitlines() if name in line] == ["offline"]
    assert "control-plane" in listed
    assert "retired" in call(server, admin, signing_key.app, "retire", name).stdout


def test_a_script_from_windows_is_added_and_signed_as_linux_runs_it(
    server: Server, admin: httpx.Client, tmp_path: Path
) -> None:
    key, file, text = tmp_path / "key", tmp_path / "own.sh", "#!/bin/sh\necho 'für alle'\n"
    call(server, admin, script.app, "keygen", "--out", str(key))
    key.write_bytes(SAVES["notepad"](key.read_text()))
    public = tmp_path / "key.pub"
    public.write_bytes(SAVES["notepad"](public.read_text()))
    name = call(server, admin, signing_key.app, "add", str(public), "--name", "a safe").stdout.strip()
    file.write_bytes(SAVES["notepad"](text))
    added = call(server, admin, script.app, "add", str(file))
    script_id = added.stdout.strip().splitlines()[-1]
    assert "converted to LF" in added.output
    assert admin.get(f"/api/patches/{script_id}/script").content == text.encode()
    signed = call(server, admin, script.app, "sign", script_id, "--key", str(key), "--same-as", str(file))
    assert name in signed.stdout
    file.write_bytes(SAVES["notepad"](text + "reboot\n"))
    other = call(server, admin, script.app, "sign", script_id, "--key", str(key), "--same-as", str(file))
    assert isinstance(other.exception, Conflict)


def test_signing_key_commands_reject_unknown_keys_and_invalid_requests(
    server: Server, admin: httpx.Client, tmp_path: Path
) -> None:
    file = str(tmp_path / "key")
    assert call(server, admin, script.app, "keygen", "--out", file).exit_code == 0
    unknown = call(server, admin, signing_key.app, "endorse", "none-such", "--key", file)
    assert isinstance(unknown.exception, NotFound)
    assert isinstance(call(server, admin, signing_key.app, "retire", "none-such").exception, NotFound)
    assert isinstance(call(server, admin, signing_key.app, "add", file, "--name", "x").exception, SettingsError)
    own = next(key for key in admin.get("/api/signing-keys").json() if key["origin"] == "control-plane")
    assert isinstance(call(server, admin, signing_key.app, "retire", own["key_id"]).exception, Conflict)
