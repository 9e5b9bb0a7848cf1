"""Recognise a process session after its supervisor has died, across reuse of process numbers and reboots."""

from pathlib import Path

from nanny_ops.machine.boot import identity, started
from nanny_ops.machine.run import session_members


def mark(leader: int) -> str:
    """Return one line that uniquely identifies a live session: boot ID, session ID and its leader's start time."""
    return f"{identity()} {leader} {_start(leader)}\n"


def living(text: str) -> int | None:
    """Return the ID of a marked session if it still has a live process, else None."""
    words = text.split()
    if len(words) != 3 or words[0] != identity() or not words[1].isdigit():
        return None
    leader = int(words[1])
    if _start(leader) not in (words[2], ""):
        return None  # the ID was reused, which cannot happen while the session lives
    return leader if session_members(leader) else None


def _start(pid: int) -> str:
    return started(Path("/"), pid)
