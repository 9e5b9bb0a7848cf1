"""``nanny-ops logout``: end the session on the control plane and forget it here."""

import os

import typer

from nanny_ops.cli.operator.support import credential, session, trusted_ca
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.session import Renewal
from nanny_ops.client import Client
from nanny_ops.errors import NannyError, Unauthorized, Unreachable

app = Noun()


@app.command()
def logout() -> None:
    """End the session.

    It ends for every program that uses it. A token in NANNY_TOKEN stays valid.
    """
    path = credential.file(os.environ)
    kept = session.read_login(path)
    if kept is None:
        typer.echo("Nobody is signed in.")
        return
    try:
        trusted = trusted_ca.find(os.environ, kept.url)
        with Client(kept.url, kept.token, authority=trusted, renewal=Renewal(path, kept)) as client:
            client.logout()
    except Unauthorized:
        pass  # it has ended before
    except NannyError as error:
        raise Unreachable(
            f"Signed out here, but not at {kept.url}: {error.message} A copy of the session would stay valid until it "
            "expires.",
            explained=True,
        ) from error
    finally:
        path.unlink(missing_ok=True)
    typer.echo(f"Signed out of {kept.url}.")
    if os.environ.get("NANNY_TOKEN"):
        typer.echo("NANNY_TOKEN is still set, and used by the next command.", err=True)
