"""A program that reads root's ended session, and prints a new one from the database on this machine.

It is a process of its own since it changes its user, while the command that needs it may have threads.
"""

import json
import os
import sys
from dataclasses import asdict, replace
from urllib.parse import urlsplit

from nanny_ops.cli.operator.server.recovery import installation
from nanny_ops.cli.operator.support import session, trusted_ca
from nanny_ops.cli.operator.support.session import Credential
from nanny_ops.control.accounts import root_session
from nanny_ops.control.accounts.keyring import Keyring, load_secret
from nanny_ops.control.admin import pairing
from nanny_ops.control.app import open_database
from nanny_ops.control.db.audit_actor import CALLER, Caller
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import now


def is_own_url(settings: Settings, url: str) -> bool:
    """Return whether a URL is that of the control plane with these settings."""
    parts = urlsplit(url)
    if parts.hostname in ("localhost", "127.0.0.1", "::1") and parts.port == settings.port:
        return True
    return trusted_ca.origin(url) == trusted_ca.origin(settings.address)


def renewed(settings: Settings, ended: Credential) -> Credential | None:
    """Return a new session; None if the ended one is of another control plane, or was ended on purpose."""
    if not pairing.revision(settings):
        return None
    pairing.require_key(settings)  # an entry that is signed with another key would break the audit log
    keyring = Keyring(load_secret(settings.data_dir, settings.secret_key.get_secret_value()))
    # After a restore, the session is signed with a key that is gone.
    if not (keyring.has_signed_session(ended.refresh_token) or is_own_url(settings, ended.url)):
        return None
    claims = session.claims(ended.refresh_token)
    former = root_session.Former(str(claims.get("sub", "")), str(claims.get("jti", "")), ended.email)
    database = open_database(settings)
    try:
        new = database.write_now(lambda tx: root_session.begin(tx, keyring, former, now()))
    finally:
        database.close()
    if new is None:
        return None
    return replace(ended, token=new.token, refresh_token=new.refresh_token, email=new.email)


def main() -> None:
    """Print the new session, or nothing."""
    ended, found = Credential(**json.load(sys.stdin)), installation.find(os.environ)
    CALLER.set(Caller("local", f"uid-{os.getuid()}", os.environ.get("SUDO_USER", "")))
    with found.as_service():
        new = renewed(found.settings, ended)
    if new is not None:
        sys.stdout.write(json.dumps(asdict(new)))


if __name__ == "__main__":
    main()
