"""Backup files: a tar with the database, other files of the data directory and of the machine, and a manifest.

``manifest.json`` has ``format``, ``version`` and ``revision`` (of the program and of the tables), ``kind`` (of the
database), ``made_at`` and ``files``, the SHA-256 of every other member by its name.
"""

import codecs
import errno
import hashlib
import io
import json
import os
import re
import shutil
import stat
import tarfile
import tempfile
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import asdict, dataclass, field
from datetime import datetime
from pathlib import Path, PurePosixPath
from typing import IO, Literal

from nanny_ops.errors import SettingsError

Kind = Literal["sqlite", "postgresql"]
#: Changes to the user who may touch the data directory.
AsService = Callable[[], AbstractContextManager[None]]
#: Increased when an older version could not read the file.
FORMAT = 1
MANIFEST, DATA = "manifest.json", "data/"
#: Prefix of the files from outside the data directory, and their greatest size together. They pass only through memory,
#: since some are for root alone.
MACHINE, MACHINE_CAP = "machine/", 64 << 20
#: Bytes of a manifest, which has about 150 for each stored output.
MANIFEST_CAP = 256 << 20
#: Member of the tar that is the database.
DATABASE: Mapping[Kind, str] = {"sqlite": "nanny-ops.db", "postgresql": "postgresql.dump"}
#: The keys in the data directory.
KEYS = ("secret.key", "signing.key")
#: The id of a data directory, by which playbook runs and backups belong to it.
HOME = "playbooks/home"
#: Other content of the data directory that is backed up; ``results`` has the outputs of scripts.
INCLUDED = (*KEYS, "results", HOME)
#: What is backed up of each playbook run. Its variables and keys are not; they are deleted when the run ends.
RUNS, OF_A_RUN = "playbooks/runs", ("began", "end.json", "events.jsonl", "output.txt")
NAME = re.compile(r"nanny-ops-\d{8}T\d{6}Z\.tar\.gz")
#: Compression level: most of the gain for little time.
COMPRESSION = 3
_UNREADABLE = (OSError, EOFError, tarfile.TarError, zlib.error, ValueError, TypeError)


@dataclass(frozen=True, kw_only=True)
class Manifest:
    """The manifest of a backup."""

    version: str
    revision: str
    kind: Kind
    made_at: str
    format: int = FORMAT
    files: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class SavedFile:
    """A file from outside the data directory."""

    content: bytes = field(repr=False)
    mode: int


@dataclass(frozen=True, kw_only=True)
class Unpacked(Manifest):
    """A backup that has been verified."""

    machine_files: Mapping[str, SavedFile]
    #: Whether only root or the caller can write to its file.
    is_trusted: bool


def file_name(now: datetime) -> str:
    """Return the file name of a backup; names sort by time."""
    return f"nanny-ops-{now:%Y%m%dT%H%M%SZ}.tar.gz"


def pack(
    target: Path,
    manifest: Manifest,
    database: Path,
    data_dir: Path,
    *,
    machine_files: Mapping[str, SavedFile] | None = None,
    as_service: AsService = nullcontext,
) -> Path:
    """Write a backup atomically with mode 0600. The database goes first, so that files it refers to are copied later.

    Raises SettingsError where the directory cannot be written.
    """
    digests: dict[str, str] = {}
    growing = ""
    try:
        handle, growing = tempfile.mkstemp(prefix=f".{target.name}.", dir=target.parent)
        with os.fdopen(handle, "wb") as out:
            with as_service(), tarfile.open(fileobj=out, mode="w:gz", compresslevel=COMPRESSION) as tar:
                for name, file in [(DATABASE[manifest.kind], database), *_members(data_dir)]:
                    with suppress(FileNotFoundError):  # deleted by retention meanwhile
                        digests[name] = _add(tar, name, file)
                for name, saved in (machine_files or {}).items():
                    digests[MACHINE + name] = _add_saved(tar, MACHINE + name, saved)
                listed = json.dumps({**asdict(manifest), "files": digests}, indent=1)
                if len(listed) > MANIFEST_CAP:
                    raise SettingsError("There are too many stored outputs for one backup; shorten their retention.")
                _add_saved(tar, MANIFEST, SavedFile(listed.encode(), 0o600))
            out.flush()
            os.fsync(handle)
        return Path(growing).rename(target)
    except OSError as error:
        raise SettingsError(f"{target} cannot be written: {error.strerror}.") from error
    finally:
        if growing:
            Path(growing).unlink(missing_ok=True)


def unpack(file: Path, into: Path, as_service: AsService = nullcontext) -> Unpacked:
    """Verify a backup, and unpack all but the files of the machine. Raises SettingsError."""
    try:
        with file.open("rb") as source, as_service():
            found = os.fstat(source.fileno())
            digests, machine_files = _extract(source, into)
            manifest = Manifest(**json.loads((into / MANIFEST).read_text("utf-8")))
    except _UNREADABLE as error:
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise SettingsError(
                f"{into.parent} has no room to unpack the backup. Nothing was changed; make room, and restore again."
            ) from error
        raise SettingsError(f"{file} is not a readable backup: {_describe(error)}") from error
    if manifest.format != FORMAT:
        raise SettingsError(f"{file} has format {manifest.format}; this version of nanny-ops reads format {FORMAT}.")
    for name, digest in manifest.files.items():
        if digests.get(name) != digest:
            raise SettingsError(f"{file} is damaged: the checksum of {name} differs from the manifest.")
    if strays := sorted(digests.keys() - {MANIFEST, *manifest.files}):
        raise SettingsError(f"{file} is damaged: {strays[0]} is not in the manifest.")
    if DATABASE.get(manifest.kind) not in manifest.files:
        raise SettingsError(f"{file} contains no database.")
    is_trusted = found.st_uid in (0, os.geteuid()) and not found.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return Unpacked(**asdict(manifest), machine_files=machine_files, is_trusted=is_trusted)


def _describe(error: Exception) -> str:
    if isinstance(error, tarfile.ReadError | EOFError | zlib.error):
        return "it is no archive, or a damaged one. Name a whole file, as 'db backup' writes it."
    if isinstance(error, OSError) and error.strerror:
        return f"{error.strerror}."
    return str(error)


def _extract(source: IO[bytes], into: Path) -> tuple[dict[str, str], dict[str, SavedFile]]:
    """Return the SHA-256 of each member, and the files of the machine.

    Filters of tarfile came with Python 3.11.4; Debian 12 has an older one.
    """
    digests: dict[str, str] = {}
    machine_files: dict[str, SavedFile] = {}
    room = MACHINE_CAP
    with tarfile.open(fileobj=source, mode="r:*") as tar:  # some browsers decompress a download but keep its name
        for member in (member for member in tar if not member.isdir()):
            path = PurePosixPath(member.name)
            name, content = str(path), tar.extractfile(member) if member.isreg() else None
            if content is None or path.is_absolute() or ".." in path.parts:
                raise ValueError(f"{member.name[:100]!r} is not a regular file below the top of the archive.")
            if name == MANIFEST and member.size > MANIFEST_CAP:
                raise ValueError(f"its {MANIFEST} is larger than the limit of {MANIFEST_CAP >> 20} MiB.")
            if not name.startswith(MACHINE):
                digests[name] = _write(content, into / path)
                continue
            room -= member.size
            if room < 0:
                raise ValueError(f"{member.name[:100]!r} is too large.")
            saved = content.read()
            digests[name] = hashlib.sha256(saved).hexdigest()
            machine_files[name.removeprefix(MACHINE)] = SavedFile(_in_utf8(path, saved), member.mode)
    if MANIFEST not in digests:
        raise ValueError(f"it has no {MANIFEST}.")
    return digests, machine_files


def _in_utf8(path: PurePosixPath, content: bytes) -> bytes:
    """Convert settings and certificates that a backup has in UTF-16, since nobody can edit them inside of it."""
    is_utf16 = path.suffix in {".toml", ".pem"} and content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return content.decode("utf-16").encode() if is_utf16 else content


def _write(content: IO[bytes], target: Path) -> str:
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with content, os.fdopen(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        shutil.copyfileobj(content, file)
    return _digest(target)


def in_directory(directory: Path) -> list[Path]:
    """Return the backups of a directory, oldest first. Raises OSError."""
    return sorted(path for path in directory.iterdir() if NAME.fullmatch(path.name))


def surplus(directory: Path, keep: int) -> list[Path]:
    """Return all but the newest ``keep`` backups of a directory."""
    return in_directory(directory)[:-keep]


def home_of(file: Path) -> bytes:
    """Return the id of the data directory that a backup was made of; empty if it has none, or cannot be read."""
    with suppress(*_UNREADABLE), tarfile.open(file) as tar:
        for member in tar:
            if member.name == DATA + HOME and member.isreg() and (content := tar.extractfile(member)):
                return content.read(100)
    return b""


def revision_of(file: Path) -> str:
    """Return the revision of the tables in a backup; empty if it cannot be read."""
    with suppress(*_UNREADABLE, KeyError), tarfile.open(file) as tar:
        if content := tar.extractfile(MANIFEST):
            return str(json.loads(content.read(MANIFEST_CAP))["revision"])
    return ""


def _members(data_dir: Path) -> Iterator[tuple[str, Path]]:
    files = [file for name in INCLUDED for file in (data_dir / name, *_files_below(data_dir / name))]
    files += [run / name for run in sorted((data_dir / RUNS).glob("*")) for name in OF_A_RUN]
    for file in files:
        if file.is_file() and not file.is_symlink():
            yield DATA + str(file.relative_to(data_dir)), file


def _files_below(directory: Path) -> list[Path]:
    """Return the files below a directory, without those of directories that retention deletes meanwhile."""

    def fail(error: OSError) -> None:
        if not isinstance(error, FileNotFoundError | NotADirectoryError):
            raise error

    return sorted(Path(parent, name) for parent, _, names in os.walk(directory, onerror=fail) for name in names)


def _add(tar: tarfile.TarFile, name: str, file: Path) -> str:
    """Add a file with its current size, even if it is growing, and return its SHA-256."""
    with file.open("rb") as source:
        member = tar.gettarinfo(arcname=name, fileobj=source)
        member.mode, member.uid, member.gid, member.uname, member.gname = 0o600, 0, 0, "", ""
        counted = _HashingReader(source)
        tar.addfile(member, counted)
    return counted.digest.hexdigest()


def _add_saved(tar: tarfile.TarFile, name: str, saved: SavedFile) -> str:
    member = tarfile.TarInfo(name)
    member.size, member.mode = len(saved.content), saved.mode
    tar.addfile(member, io.BytesIO(saved.content))
    return hashlib.sha256(saved.content).hexdigest()


class _HashingReader(io.BufferedReader):
    """A file that hashes what is read from it."""

    def __init__(self, source: io.BufferedReader) -> None:
        super().__init__(source.raw)
        self.digest = hashlib.sha256()

    def read(self, size: int | None = -1) -> bytes:
        """Read and hash."""
        piece = super().read(size)
        self.digest.update(piece)
        return piece


def _digest(file: Path) -> str:
    with file.open("rb") as source:
        return hashlib.file_digest(source, "sha256").hexdigest()
