"""``nanny-agent self-test``: check that this version can run here; changes nothing, contacts only the helper."""

import argparse
import contextlib
import importlib
import pkgutil
import sqlite3
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from nanny_ops import agent, helper, machine
from nanny_ops.agent import spool
from nanny_ops.agent.app import Dependencies, make_client, make_trust
from nanny_ops.agent.enrollment import TokenStore
from nanny_ops.agent.settings import Settings, static_token
from nanny_ops.cli.node.status import helper_state
from nanny_ops.errors import SpoolError
from nanny_ops.machine.interface.frame import PROTOCOL
from nanny_ops.machine.trust import policy
from nanny_ops.protocol.text.plural import counted

#: Seconds to wait for the running agent's write lock.
BUSY = 20.0


def self_test(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    """Import all modules, and read the configuration and the agent's state. Raises NannyError, ImportError."""
    del options
    count = sum(1 for _ in _imported())
    rules = policy.load(settings.policy_file)
    make_trust(settings, dependencies, make_client(settings, dependencies), rules)
    if not static_token(settings):
        TokenStore(settings.token_path).load()
    kept = orders(settings.state_dir / spool.NAME)
    if note := helper_note(helper_state(settings)):
        print(note, file=sys.stderr)
    print(f"{count} modules, settings, keys, identity and {counted(kept, 'task')} can be read.")
    return 0


def helper_note(found: Mapping[str, Any] | None) -> str:
    """Return advice about the helper, empty if there is none.

    It never fails the test: before a switch the helper is still the previous version's, and it exits afterwards.
    """
    if found is None or found.get("protocol") == PROTOCOL:
        return ""
    if found["reachable"]:
        message = (
            f"The helper of version {found['version']} speaks protocol {found['protocol']}, this version {PROTOCOL}."
        )
        return f"{message} It ends by itself after an update; otherwise: systemctl stop nanny-agent-helper.service"
    return f"{found['problem']} Look at: systemctl status nanny-agent-helper.socket"


def orders(file: Path) -> int:
    """Return how many orders a spool keeps, without changing it. Raises SpoolError."""
    if not file.exists():
        return 0
    try:
        with contextlib.closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True, timeout=BUSY)) as kept:
            found: int = kept.execute("SELECT count(*) FROM orders").fetchone()[0]
    except sqlite3.Error as error:
        raise SpoolError(f"The spool {file} cannot be read: {error}") from error
    return found


def _imported() -> Iterator[str]:
    for package in (agent, machine, helper):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            importlib.import_module(module.name)
            yield module.name
