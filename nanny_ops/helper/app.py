"""The command ``nanny-agent-helper``: socket-activated, runs as root, exits when idle.

Exit codes: 0 idle, 2 invalid setting or invocation.
"""

import logging
import os
import sys
import time
from collections.abc import Callable, MutableMapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import nanny_ops
from nanny_ops.errors import NannyError, SettingsError
from nanny_ops.helper import file_ownership
from nanny_ops.helper.authorizer import Authorizer
from nanny_ops.helper.catalogue import Catalogue
from nanny_ops.helper.job_verbs import CompletedJobs, JobVerbs
from nanny_ops.helper.keyring import Keyring
from nanny_ops.helper.server import Server, find_allowed_user, inherited_listener
from nanny_ops.helper.settings import DEFAULT_FILE, load
from nanny_ops.machine.launch import pending_clone, pending_start
from nanny_ops.machine.launch.job_store import FOLDER
from nanny_ops.machine.procedure import access
from nanny_ops.machine.trust import pinned_keys
from nanny_ops.machine.updates import versions
from nanny_ops.protocol.text.clock import now

if TYPE_CHECKING:
    from argparse import ArgumentParser

log = logging.getLogger(__name__)
#: Seconds to wait before exiting after a failed start: the socket restarts the helper at once while a client waits.
RESTART_DELAY = 5.0


def build_parser() -> "ArgumentParser":
    """Return the argument parser; all other settings are in a file that only root may write."""
    from nanny_ops.protocol.text.arguments import Parser  # the unit gives no arguments, and saves its memory

    text = "The privileged helper of nanny-agent; its socket starts it."
    parser = Parser(prog="nanny-agent-helper", description=text, allow_abbrev=False)
    parser.add_argument("--version", action="version", version=f"nanny-agent-helper {nanny_ops.__version__}")
    parser.add_argument("--config", metavar="FILE", type=Path, help=f"File of settings, instead of {DEFAULT_FILE}.")
    return parser


def main(argv: Sequence[str] | None = None) -> int:
    """Serve until idle and return the exit code."""
    arguments = sys.argv[1:] if argv is None else argv
    config = build_parser().parse_args(arguments).config if arguments else None
    logging.basicConfig(stream=sys.stderr, level="INFO", format="%(levelname)s %(name)s %(message)s")
    os.umask(0o077)
    try:
        serve(config, os.environ)
    except NannyError as error:
        log.error("event=not_started reason=%r", error.message)
        return 2
    return 0


def serve(config: Path | None, environ: MutableMapping[str, str], pause: Callable[[float], None] = time.sleep) -> None:
    """Create the components and serve until idle. Raises SettingsError."""
    with inherited_listener(environ, os.getpid()) as socket:
        try:
            settings = load(config)
            user = find_allowed_user(settings.user)
            file_ownership.make_folder(settings.state_dir)
        except SettingsError:
            pause(RESTART_DELAY)
            raise
        keyring = Keyring(settings.trusted_keys_file, settings.state_dir / pinned_keys.NAME, now)
        authorizer = Authorizer(settings.policy_file, keyring, now)
        access.write(settings.state_dir / FOLDER, settings.proxmox)
        jobs_dir, completed = settings.state_dir / FOLDER, CompletedJobs(settings.state_dir / "begun")
        if problem := pending_start.resume(pending_start.folder_of(jobs_dir)):
            log.error("event=guests_left_stopped reason=%r", problem)
        if problem := pending_clone.resume(pending_clone.folder_of(jobs_dir)):
            log.error("event=clones_left reason=%r", problem)
        catalogue = Catalogue(authorizer, JobVerbs(jobs_dir, authorizer, completed, user.gid), user.uid)
        Server(socket, catalogue.do, user.permits, idle=settings.idle_seconds, replaced=versions.replaced).serve()
