"""Find the files in which applications keep state outside the snapshot, and read their sizes and times."""

import posixpath
from collections.abc import Sequence
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.proxmox.bind_mounts.config import BindMount
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.target import Target

#: The stamps of a file that does not exist, and of one that cannot be read.
MISSING, UNREADABLE = "-", "?"
#: SQLite's log beside a database. A migration may change only that.
WAL = "-wal"
#: Seconds for the search, and to read stamps; sleeping disks have to spin up.
SEARCH_SECONDS, SECONDS = 120, 45
#: Files that are compared, the open ones first; files in one command; and characters of a path.
MAX_FILES, PER_COMMAND, MAX_PATH = 200, 50, 1000


def find(target: Target, mounts: Sequence[BindMount]) -> tuple[list[str], bool]:
    """Return the paths of state on writable bind mounts and shares, and whether the search came to its end."""
    argv = _command("find", [mount.path for mount in mounts if mount.is_writable])
    (result,) = run_queries(target, [Query(argv=argv, seconds=SEARCH_SECONDS, max_output=256 * 1024)])
    lines = [line for line in result.output.split("\n") if line.startswith("/") and "\0" not in line]
    paths = list(dict.fromkeys(posixpath.normpath(line[:MAX_PATH]) for line in lines))[:MAX_FILES]
    return [path + suffix for path in paths for suffix in ("", WAL)], result.code == 0


def stamps_in_guest(target: Target, paths: Sequence[str]) -> dict[str, str]:
    """Return the stamp of each file; empty if the guest does not run the command at all."""
    parts = [paths[first : first + PER_COMMAND] for first in range(0, len(paths), PER_COMMAND)]
    results = run_queries(target, [Query(argv=_command("stamp", part), seconds=SECONDS) for part in parts])
    if all(result.code is None and not result.timed_out for result in results):
        return {}
    stamps: dict[str, str] = {}
    for part, result in zip(parts, results, strict=True):
        stamps |= _parse(part, result.output if result.code == 0 else "")
    return stamps


def stamps_on_node(mounts: Sequence[BindMount], paths: Sequence[str]) -> dict[str, str]:
    """Return the stamps of those files that are on bind mounts, by their paths in the guest."""
    on_node = {path: found for path in paths if (found := _path_on_node(mounts, path))}
    if not on_node:
        return {}
    try:  # a program, since a dead share would block this process for good
        output = run(_command("stamp", list(on_node.values())), timeout=SECONDS).stdout.decode("utf-8", "replace")
    except MachineError:
        output = ""
    return _parse(list(on_node), output)


def _path_on_node(mounts: Sequence[BindMount], path: str) -> str:
    above = [mount for mount in mounts if f"{path}/".startswith(f"{mount.path}/")]
    mount = max(above, key=lambda mount: len(mount.path), default=None)
    if mount is None or mount.is_device:
        return ""
    return mount.source + path.removeprefix(mount.path)


def _parse(paths: Sequence[str], output: str) -> dict[str, str]:
    lines = output.splitlines()
    if len(lines) != len(paths):
        return dict.fromkeys(paths, UNREADABLE)
    stamps = dict(zip(paths, lines, strict=True))
    # SQLite creates an empty log when a database is opened, and removes it when it is closed.
    return stamps | {path: MISSING for path in paths if path.endswith(WAL) and stamps[path].startswith("0 ")}


def _command(script: str, arguments: Sequence[str]) -> list[str]:
    text = Path(__file__).with_name(f"{script}.sh").read_text("ascii")
    return ["sh", "-c", text, f"{script}-state", *arguments]
