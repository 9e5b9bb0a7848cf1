"""Describe a file system as one comparable line per path: kind, mode, owner, size, time, content, link target.

``python3 file_tree.py remember NOTE`` and later ``compare NOTE`` do so for the system they run on: the file needs
nothing but Python, so that a machine can be given it alone.
"""

import argparse
import hashlib
import json
import os
import stat
import sys
from collections.abc import Collection, Sequence
from pathlib import Path

CHUNK_SIZE = 1 << 20
#: A timer of dpkg writes these if a machine runs at midnight. The product's own backups are beside them, and count.
DPKG_BACKUPS = tuple(
    f"/var/backups/{name}.0"
    for name in ("alternatives.tar", "dpkg.arch", "dpkg.diversions", "dpkg.statoverride", "dpkg.status")
)
#: What apt, dpkg, systemd and the account tools write for themselves, whatever is installed.
VOLATILE = (
    "/etc/.pwd.lock",
    "/etc/group-",
    "/etc/gshadow-",
    "/etc/passwd-",
    "/etc/shadow-",
    "/root",
    *DPKG_BACKUPS,
    "/var/cache/apt",
    "/var/cache/debconf",
    "/var/lib/apt",
    "/var/lib/dpkg",
    "/var/lib/systemd/timers",
    "/var/log",
    "/var/tmp",
)
#: Rewritten with the same content when a user is added and removed.
REWRITTEN = ("/etc/group", "/etc/gshadow", "/etc/passwd", "/etc/shadow")
#: Runtime paths that are not on disk.
RUNTIME_PATHS = ("/dev", "/proc", "/run", "/sys", "/tmp")
#: Traces that SSH and Ansible leave on a machine.
SSH_PATHS = ("/var/lib/systemd", "/etc/ssh")


def snapshot(root: Path, *, without: Collection[str] = ()) -> dict[str, str]:
    """Describe every path below ``root`` except the trees in ``without``.

    A directory's size and time are left out: they change when a file is added or removed, which other lines show.
    """
    entries: dict[str, str] = {}
    for folder, folders, files in os.walk(root):
        inside = "/" + os.path.relpath(folder, root).removeprefix(".").lstrip("/")
        folders[:] = sorted(name for name in folders if _joined(inside, name) not in without)
        for name in sorted([*folders, *files]):
            path = _joined(inside, name)
            if path not in without:
                entries[path] = _describe(Path(folder) / name)
    return entries


def differences(before: dict[str, str], after: dict[str, str]) -> list[str]:
    """Return one line per path that was added, removed or changed."""
    lines = [f"came: {path}" for path in sorted(after.keys() - before.keys())]
    lines += [f"went: {path}" for path in sorted(before.keys() - after.keys())]
    both = sorted(before.keys() & after.keys())
    return lines + [f"changed: {path}: {before[path]} -> {after[path]}" for path in both if before[path] != after[path]]


def _joined(folder: str, name: str) -> str:
    return f"{folder.rstrip('/')}/{name}"


def _describe(path: Path) -> str:
    info = path.lstat()
    words = [stat.filemode(info.st_mode), f"{info.st_uid}:{info.st_gid}"]
    if stat.S_ISREG(info.st_mode):
        words += [str(info.st_size), str(info.st_mtime_ns), _digest(path)]
    elif stat.S_ISLNK(info.st_mode):
        words.append(str(path.readlink()))
    elif stat.S_ISCHR(info.st_mode) or stat.S_ISBLK(info.st_mode):
        words.append(f"{os.major(info.st_rdev)}:{os.minor(info.st_rdev)}")
    return " ".join(words)


def _digest(path: Path) -> str:
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while chunk := file.read(CHUNK_SIZE):
            digest.update(chunk)
    return digest.hexdigest()


def of_system(root: Path, *, without: Collection[str] = ()) -> dict[str, str]:
    """Describe a whole system's lasting files, except for :data:`VOLATILE`; :data:`REWRITTEN` by content alone."""
    entries = snapshot(root, without={*VOLATILE, *without})
    rewritten = {path: root / path.lstrip("/") for path in REWRITTEN if path in entries}
    return entries | {path: _digest(file) for path, file in rewritten.items()}


def main(argv: Sequence[str] | None = None) -> int:
    """Remember the files of this system, or print what differs since as a JSON list; return the exit code."""
    parser = argparse.ArgumentParser(description=str(__doc__).splitlines()[0])
    parser.add_argument("command", choices=("remember", "compare"))
    parser.add_argument("note", type=Path, help="Where it is remembered; in a directory that is left out.")
    parser.add_argument("--without", action="append", default=[], help="A further path to leave out.")
    options = parser.parse_args(argv)
    now = of_system(Path("/"), without={*RUNTIME_PATHS, *SSH_PATHS, *options.without})
    if options.command == "remember":
        options.note.write_text(json.dumps(now))
    else:
        print(json.dumps(differences(json.loads(options.note.read_text()), now)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
