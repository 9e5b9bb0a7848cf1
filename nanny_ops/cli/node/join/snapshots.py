"""The snapshots of nanny-ops that stay on a node after it has left, and the commands that remove them."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

from nanny_ops.protocol import snapshot
from nanny_ops.protocol.text.plural import counted

#: The folders of a node's guests in the cluster file system, with the program for each kind.
PROGRAMS = {"lxc": "pct", "qemu-server": "qm"}
#: The heading of a snapshot in a guest's configuration, and the first line of its description.
SECTION = re.compile(rf"^\[({snapshot.PREFIX}[\w-]+)\]\n#(.*)", re.MULTILINE)


def describe(pmxcfs_root: Path, node: str) -> str:
    """Return which snapshots stay on a node and how to remove them; empty if there are none."""
    try:
        commands = list(_removals(pmxcfs_root / "nodes" / node))
    except OSError as error:
        return f"The guests' snapshots cannot be read ({error.strerror}). Those named {snapshot.PREFIX}... stay."
    if not commands:
        return ""
    heading = (
        f"nanny-ops leaves {counted(len(commands), 'snapshot')} on {node}, which will not be removed automatically."
    )
    return "\n  ".join([f"{heading} To free the space, run there:", *commands])


def _removals(folder: Path) -> Iterator[str]:
    """Yield a command for each snapshot that an order made; one that only has such a name is somebody else's."""
    for kind, program in PROGRAMS.items():
        for file in sorted((folder / kind).glob("*.conf")):
            for name, description in SECTION.findall(file.read_text(errors="replace")):
                if snapshot.maker_of(description):
                    yield snapshot.removal_command(program, shlex.quote(file.stem), name)
