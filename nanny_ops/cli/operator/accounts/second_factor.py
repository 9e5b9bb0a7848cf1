"""``nanny-ops user second-factor``: the codes of an authenticator app, which a sign-in needs beside the password."""

import os
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Annotated, TypeVar

import typer

from nanny_ops.cli.operator.support import credential
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.terminal import prompt, text_input
from nanny_ops.client import Client
from nanny_ops.errors import NannyError, RateLimited, SettingsError

T = TypeVar("T")
app = Noun("Two-factor authentication with an authenticator app.")
#: How often a person at a terminal is asked for a code.
TRIES = 3
ON_THE_MACHINE = "nanny-ops-admin user second-factor reset --email"


@app.command("add")
def add() -> None:
    """Set up your second factor; your other sessions end."""
    if os.environ.get("NANNY_TOKEN"):
        raise SettingsError("A token cannot set up a second factor; unset NANNY_TOKEN and run 'nanny-ops login'.")
    kept = credential.find(os.environ)
    with credential.connect(everywhere=True) as client:
        email = client.me()["email"]
        token, refresh_token = set_up(client, email, prompt.ask("Password", "it on standard input", hidden=True))
    credential.store(os.environ, replace(kept, token=token, refresh_token=refresh_token))


@app.command("recovery-codes")
def recovery_codes() -> None:
    """Replace your recovery codes; asks for a code."""
    with credential.connect(everywhere=True) as client:
        _print_codes(with_code(client.renew_recovery_codes))


@app.command("remove")
def remove() -> None:
    """Remove your second factor; asks for a code."""
    with credential.connect(everywhere=True) as client:
        with_code(client.remove_second_factor)
    typer.echo("The second factor is removed. If one is required, 'nanny-ops login' sets up a new one.")


@app.command("reset")
def reset(
    email: Annotated[str, typer.Option(help="E-mail address of the account.")],
    local: Annotated[bool, typer.Option("--local", help="Use the local database even when signed in.")] = False,
) -> None:
    """Remove a lost second factor, on the control plane's machine."""
    if not credential.is_local(local=local):
        raise SettingsError(f"This works only on the control plane's machine; run '{ON_THE_MACHINE} {email}' there.")
    from nanny_ops.cli.operator.accounts.local_user import LocalUsers  # the control plane is not installed on clients

    with LocalUsers() as accounts:
        had_one = accounts.reset_second_factor(email)
    done = "signs in with the password alone, and can set up a new second factor; the sessions have ended"
    typer.echo(f"{email} {done if had_one else 'has no second factor'}.")


def set_up(client: Client, email: str, password: str) -> tuple[str, str]:
    """Show a new key, ask for its code and print the recovery codes; return the tokens of the new session."""
    key = client.second_factor_key(email, password)
    if sys.stderr.isatty():
        import segno  # no other command needs it

        typer.echo("Scan this with an authenticator app, or type the key into it.", err=True)
        segno.make_qr(key.uri, error="L").terminal(sys.stderr, compact=True)
    typer.echo(f"Key: {' '.join(key.key[start : start + 4] for start in range(0, len(key.key), 4))}", err=True)
    added = with_code(lambda code: client.add_second_factor(key.setup_token, code), "Code of the app")
    _print_codes(added.recovery_codes)
    return added.access_token, added.refresh_token


def with_code(send: Callable[[str], T], question: str = "Code of the app, or a recovery code") -> T:
    """Ask for a code and send it; at a terminal a wrong one is asked for again. Raises what ``send`` raises."""
    if not sys.stdin.isatty():
        if not (code := text_input.next_line().strip()):
            raise SettingsError("A code is needed on the next line of standard input. Scripts use NANNY_TOKEN.")
        return send(code)
    for _ in range(TRIES - 1):
        try:
            return send(prompt.ask(question, "it on standard input"))
        except NannyError as error:
            if error.details.get("field") != "code" or isinstance(error, RateLimited):
                raise
            typer.echo(error.message, err=True)
    return send(prompt.ask(question, "it on standard input"))


def _print_codes(codes: Sequence[str]) -> None:
    typer.echo(
        "Store these recovery codes separately from the app. Each code works once, and they are not shown again.",
        err=True,
    )
    typer.echo("\n".join(codes))
