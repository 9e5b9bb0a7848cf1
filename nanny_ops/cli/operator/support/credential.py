"""The URL and token to use: from the environment, else from the session of ``nanny-ops login``."""

import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from nanny_ops.cli.operator.support import private_file, root_login, session, trusted_ca
from nanny_ops.cli.operator.support.announcing_client import AnnouncingClient
from nanny_ops.cli.operator.support.session import Credential as Credential
from nanny_ops.cli.operator.support.session import Renewal
from nanny_ops.client import Client
from nanny_ops.errors import NotSignedIn

#: The default.
DEFAULT_URL = "http://127.0.0.1:8000"


def file(environ: Mapping[str, str]) -> Path:
    """Return where ``nanny-ops login`` keeps its token."""
    return private_file.folder(environ) / "login.json"


def store(environ: Mapping[str, str], credential: Credential) -> Path:
    """Write the token file atomically with mode 0600; return its path."""
    path = file(environ)
    session.write_login(path, credential)
    return path


def find(environ: Mapping[str, str]) -> Credential:
    """Return NANNY_URL and NANNY_TOKEN where they are set, else what is in the file.

    Raises NotSignedIn, or SettingsError for a file that cannot be read.
    """
    url, token = environ.get("NANNY_URL", ""), environ.get("NANNY_TOKEN", "")
    chosen = environ.get("NANNY_TEAM", "")
    if token:
        return Credential(url or DEFAULT_URL, token, chosen)
    kept = session.read_login(file(environ))
    if kept is None:
        raise NotSignedIn
    if url and url.rstrip("/") != kept.url.rstrip("/"):
        raise NotSignedIn(f"You are signed in to {kept.url}, not to {url}; run 'nanny-ops login', or unset NANNY_URL.")
    return replace(kept, team=chosen or kept.team)


def connect(*, everywhere: bool = False) -> Client:
    """Return a client for the person who is signed in; close it after use. Raises SettingsError.

    With ``everywhere`` it covers all of their teams, even if one was chosen.
    """
    credential = find(os.environ)
    renewal = Renewal(file(os.environ), credential, sign_in=root_login.sign_in_again)
    return AnnouncingClient(
        credential.url,
        credential.token,
        "" if everywhere else credential.team,
        authority=trusted_ca.find(os.environ, credential.url),
        renewal=renewal if credential.refresh_token else None,
    )


def is_local(*, local: bool) -> bool:
    """Return whether the database on this machine is meant: it is named, or nobody is signed in to a control plane."""
    named = os.environ.get("NANNY_URL") or os.environ.get("NANNY_TOKEN")
    return local or not (named or file(os.environ).exists())


def team() -> str:
    """Return the team that was chosen, by ``--team``, NANNY_TEAM or at the sign-in; empty where none was."""
    if chosen := os.environ.get("NANNY_TEAM", ""):
        return chosen
    kept = None if os.environ.get("NANNY_TOKEN") else session.read_login(file(os.environ))
    return "" if kept is None else kept.team
