"""Which commands of ``nanny-ops`` only read, and with which arguments they are called in the demo."""

import json
from collections.abc import Callable, Iterator
from typing import Any

import typer.main

from nanny_ops.cli.operator import main
from tools.command_reference import commands

#: The last words of the commands that read, and of those that do not. A command with a new one fails a test.
_READING = """
    accepted calendar export feeds find history ical list log members preview proposals report runs show status
    targets watch whoami
"""
_OTHER = """
    abort accept accept-key add approve archive ask backup bundle cancel change check confirm continue deny disable down
    downgrade enable end-left-behind endorse exclude halt import include
    investigate join key keygen leave login logout make mcp move mute now
    password pause prune reboot recovery-codes refresh release remove rename reopen reset restore resume retire retry
    revoke rollback run serve sign skip skip-ring test undo unmute up update upgrade
"""
READING, OTHER = _READING.split(), _OTHER.split()
#: These read the files of the machine on which they run, and no control plane.
LOCAL = ("audit verify", "certificate show")
#: The arguments of a command, or of all commands of a noun. Any other gets the first ID of its noun's list.
ARGUMENTS = {
    "guest": "db1",
    "package find": "demo-shop",
    "cve show": "CVE-2099-0002",
    "hold show": "demo-shop",
    "window preview": "demo",
    "release-upgrade": "db1",
    "playbook show": "facts",
    "user": "--email viewer@example.com",
}
#: The nouns of which the demo has nothing. Their commands get a name that does not exist, and must say so.
ABSENT = ("node patch", "task", "playbook", "play", "release")


def every() -> dict[str, Any]:
    """Return all commands by their words."""
    return {path.strip(): command for path, command in commands(typer.main.get_command(main.app), "")}


def reading_lines(output: Callable[[str], str]) -> Iterator[tuple[str, bool]]:
    """Yield a line for each command that reads, and whether it should succeed; ``output`` runs a line."""
    for path, command in every().items():
        noun, _, verb = path.rpartition(" ")
        if verb not in READING or path in LOCAL:
            continue
        if path in ARGUMENTS:
            yield f"{path} {ARGUMENTS[path]}", True
        elif not any(parameter.required for parameter in command.params):
            yield path, True
        elif noun in ARGUMENTS:
            yield f"{path} {ARGUMENTS[noun]}", True
        elif noun in ABSENT:
            yield f"{path} nothing", False
        else:
            rows = json.loads(output(f"{noun} list --json"))
            assert rows, f"'{path}' has nothing to show in the demo"
            yield f"{path} {rows[0].get('id') or rows[0]['agent_id']}", True
