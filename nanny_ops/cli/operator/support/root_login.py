"""Root on the control plane's own machine needs no password to replace a session that has ended."""

import json
import os
import sys
from dataclasses import asdict
from pathlib import Path

from nanny_ops.cli.operator.support.session import Credential

PROGRAM = "nanny_ops.cli.operator.server.recovery.sign_in"
#: The control plane's modules, which know this path too, cannot be imported on a client.
SETTINGS_FILE = Path("/etc/nanny-ops/control.toml")
#: Seconds to open the database, on a busy machine.
DEADLINE = 120.0


def is_roots(login_file: Path) -> bool:
    """Return whether root is the caller and has this file; under sudo, HOME may still be that of another user."""
    return os.geteuid() == 0 and login_file.lstat().st_uid == login_file.parent.stat().st_uid == 0


def sign_in_again(login_file: Path, ended: Credential) -> Credential | None:
    """Return a new session; None for any other user, machine or control plane."""
    from nanny_ops.machine.run import run  # few commands get here, and all would load it

    if not is_roots(login_file):
        return None
    if not (os.environ.get("NANNY_CONFIG") or os.environ.get("NANNY_DATA_DIR") or SETTINGS_FILE.exists()):
        return None
    given = json.dumps(asdict(ended)).encode()
    done = run([sys.executable, "-P", "-m", PROGRAM], stdin=given, env=os.environ, timeout=DEADLINE)
    if done.exit_code != 0:
        reason = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        sys.stderr.write(f"nanny-ops: Root could not be signed in from this machine's database. {reason}\n")
    if done.exit_code != 0 or not done.stdout:
        return None
    new = Credential(**json.loads(done.stdout))
    if ended.email and new.email != ended.email.lower():
        sys.stderr.write(f"nanny-ops: The restored data lack {ended.email}, so root now acts as {new.email}.\n")
    return new
