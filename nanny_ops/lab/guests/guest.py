"""The interface of a guest, real or simulated, that the simulated pct uses, and file copies into and out of it."""

import os
from contextlib import suppress
from pathlib import Path
from typing import NoReturn, Protocol

#: What real pct gives a program as its PATH.
GUEST_PATH = "/sbin:/bin:/usr/sbin:/usr/bin"
CHUNK = 1 << 20


class Guest(Protocol):
    """One container as pct sees it."""

    def pid(self) -> int | None:
        """Return the process id of its init, None when it does not run."""

    def replace_process(self, argv: list[str], *, keep_env: bool) -> NoReturn:
        """Replace this process by ``argv`` inside the guest."""

    def enter(self) -> None:
        """Make the guest's file system this process's root, as far as the guest supports that."""

    def leave(self, outside: int) -> None:
        """Undo :meth:`enter`; ``outside`` is an open descriptor of this host's root directory."""

    def resolve(self, path: str) -> str:
        """Return the location of a guest's path for a process that has entered the guest."""

    def start(self) -> None:
        """Start it. Raises MachineError."""

    def stop(self) -> None:
        """Stop it at once."""

    def shutdown(self, timeout: float) -> bool:
        """Shut it down within ``timeout`` seconds; return whether it did."""


class CopyFailed(Exception):
    """A file could not be copied; the text is what pct prints."""


def push(guest: Guest, source: str, target: str, *, perms: str = "", user: str = "", group: str = "") -> None:
    """Copy a file of this host into the guest; a directory is silently not copied. Raises CopyFailed.

    The process stays inside the guest afterwards, so this is the last thing that it does.
    """
    try:
        reading = os.open(source, os.O_RDONLY)
    except OSError as error:
        raise CopyFailed(f"failed to open {source} for reading") from error
    guest.enter()
    owner = _number(guest, "passwd", "uid", user)
    owning_group = _number(guest, "group", "gid", group)
    is_new = not os.path.exists(guest.resolve(target))  # noqa: PTH110
    writing = _create(guest.resolve(target), target)
    if is_new:  # pct writes as the guest's root, who has another id in an unprivileged container
        top = os.stat("/")  # noqa: PTH116
        with suppress(OSError):  # a simulated guest has no root of its own
            os.fchown(writing, top.st_uid, top.st_gid)
    _copy(reading, writing)
    if perms:
        os.fchmod(writing, int(perms, 8))
    if owner is not None or owning_group is not None:
        with suppress(PermissionError):  # all files of a simulated guest belong to one user
            os.fchown(writing, -1 if owner is None else owner, -1 if owning_group is None else owning_group)
    os.close(writing)
    os.close(reading)


def pull(guest: Guest, source: str, target: str) -> None:
    """Copy a file of the guest to this host; a directory is silently not copied. Raises CopyFailed."""
    cwd = os.open(".", os.O_RDONLY | os.O_DIRECTORY)
    outside = os.open("/", os.O_RDONLY | os.O_DIRECTORY)
    guest.enter()
    try:
        reading = os.open(guest.resolve(source), os.O_RDONLY)
    except OSError as error:
        raise CopyFailed(f"failed to open {source}: {os.strerror(error.errno or 0)}") from error
    guest.leave(outside)
    os.fchdir(cwd)
    writing = _create(target, target)
    _copy(reading, writing)
    for descriptor in (writing, reading, outside, cwd):
        os.close(descriptor)


def _create(path: str, named: str) -> int:
    try:
        return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    except OSError as error:
        raise CopyFailed(f"failed to create file: {named}: {os.strerror(error.errno or 0)}") from error


def _copy(reading: int, writing: int) -> None:
    with suppress(IsADirectoryError):  # pct says nothing about a directory
        while chunk := os.read(reading, CHUNK):
            _write_all(writing, chunk)


def _write_all(descriptor: int, chunk: bytes) -> None:
    view = memoryview(chunk)
    while view:
        try:
            view = view[os.write(descriptor, view) :]
        except OSError as error:
            raise CopyFailed(f"failed to write: {os.strerror(error.errno or 0)}") from error


def _number(guest: Guest, table: str, kind: str, name: str) -> int | None:
    """Look a user or group up in the guest's own table; numbers are used as they are."""
    if not name or name.isdigit():
        return int(name) if name else None
    with suppress(OSError):
        for line in Path(guest.resolve(f"/etc/{table}")).read_text(errors="replace").splitlines():
            fields = line.split(":")
            if fields[0] == name and len(fields) > 2 and fields[2].isdigit():
                return int(fields[2])
    raise CopyFailed(f"failed to get {kind} for: {name}")
