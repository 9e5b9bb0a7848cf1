"""``nanny-ops login``: sign in and remember it on this machine."""

import os
from pathlib import Path
from typing import Annotated

import typer

from nanny_ops.cli.operator.accounts import second_factor
from nanny_ops.cli.operator.support import credential, trusted_ca
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.terminal import prompt, text_input
from nanny_ops.client import Client
from nanny_ops.errors import CodeRequired, SecondFactorMissing, SettingsError

app = Noun(add_completion=True)


@app.command()
def login(
    url: Annotated[str, typer.Option(help="Address of the control plane; by default NANNY_URL.")] = "",
    email: Annotated[str, typer.Option(help="E-mail address to sign in with; asked for if left out.")] = "",
    password_stdin: Annotated[
        bool,
        typer.Option(
            "--password-stdin",
            help="Read the password, then a code, from lines of standard input.",
        ),
    ] = False,
    team: Annotated[
        str, typer.Option(help="Work only in this team, by name or id, until the next sign-in; by default NANNY_TEAM.")
    ] = "",
    ca_file: Annotated[
        Path | None, typer.Option(help="CA (PEM) of the control plane's certificate; it is remembered.")
    ] = None,
    trust: Annotated[
        bool, typer.Option("--trust", help="Show the certificate's fingerprint and ask whether to trust it.")
    ] = False,
    fingerprint: Annotated[
        str, typer.Option(help="Trust the certificate if this is its SHA-256, without a prompt.")
    ] = "",
) -> None:
    """Sign in to a control plane.

    The session is kept in a file that only you can read, and is renewed while it is used.
    """
    if trust and password_stdin and not (fingerprint or ca_file):
        raise SettingsError("--trust and --password-stdin both read standard input; use --fingerprint or --ca-file.")
    address = url or os.environ.get("NANNY_URL", "") or credential.DEFAULT_URL
    anchors = _anchors(address, ca_file, fingerprint, trust=trust)
    with Client(address, authority=anchors) as client:
        email = email or prompt.ask("E-mail", "--email")
        password = text_input.next_line() if password_stdin else prompt.ask("Password", "--password-stdin", hidden=True)
        token, refresh_token = _sign_in(client, email, password, has_person=not password_stdin)
    team = team or os.environ.get("NANNY_TEAM", "")
    with Client(address, token, authority=anchors) as client:
        team_id = client.team(team).id if team else ""  # the id stays when the team is renamed
    if anchors:
        trusted_ca.remember(os.environ, address, anchors)
    path = credential.store(os.environ, credential.Credential(address, token, team_id, refresh_token, email))
    where = f", for the team {team}" if team else ""
    typer.echo(f"Signed in to {address} as {email}{where}; the token is in {path}.")


def _sign_in(client: Client, email: str, password: str, *, has_person: bool) -> tuple[str, str]:
    """Return the tokens of a session, after asking for a code or setting up a second factor where that is needed."""
    try:
        return client.login(email, password)
    except CodeRequired:
        return second_factor.with_code(lambda code: client.login(email, password, code))
    except SecondFactorMissing:
        if not has_person:  # the key would end up in the log of a script
            raise SecondFactorMissing(
                "Every account here needs a second factor; to set one up, sign in without --password-stdin. "
                "Scripts use NANNY_TOKEN."
            ) from None
        typer.echo("Every account here needs a second factor; set yours up now.", err=True)
        return second_factor.set_up(client, email, password)


def _anchors(address: str, ca_file: Path | None, fingerprint: str, *, trust: bool) -> str:
    """Return the authorities for an address (PEM), asking the user if necessary. Raises SettingsError."""
    if ca_file is not None:
        return trusted_ca.read(ca_file)
    if not (trust or fingerprint):
        return trusted_ca.find(os.environ, address)
    if not address.startswith("https:"):
        raise SettingsError(f"{address} has no certificate to trust; --trust and --fingerprint are for https.")
    shown = trusted_ca.fetch_certificate(address)
    if fingerprint:
        if fingerprint.replace(":", "").strip().lower() != shown.sha256:
            raise SettingsError(
                f"{address} shows another certificate, with the SHA-256 {shown.sha256}; do not trust it."
            )
        return shown.anchor
    typer.echo(f"{address} shows a certificate with the SHA-256\n  {shown.sha256}", err=True)
    typer.echo("On the control plane 'nanny-ops certificate show' prints the right one.", err=True)
    if not prompt.confirm("Are they the same?", "--fingerprint SHA256 or --ca-file FILE"):
        raise SettingsError("The certificate is not trusted; nothing was sent.")
    return shown.anchor
