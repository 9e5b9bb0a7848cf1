"""Backup files: a tar with the database, other files of the data directory, and a manifest.

``manifest.json`` has ``format``, ``version`` and ``revision`` (of the program and of the tables), ``kind`` (of the
database), ``made_at`` and ``files``, the SHA-256 of every other member by its name.
"""

import hashlib
import io
import json
import os
import re
import shutil
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field
from datetime import datetime
from pathlib import Path, PurePosixPath
from typing import Literal

from nanny_ops.errors import SettingsError

Kind = Literal["sqlite", "postgresql"]
#: Increased when an older version could not read the file.
FORMAT = 1
MANIFEST, DATA = "manifest.json", "data/"
#: Member of the tar that is the database.
DATABASE: Mapping[Kind, str] = {"sqlite": "nanny-ops.db", "postgresql": "postgresql.dump"}
#: Other content of the data directory that is backed up: keys, outputs of scripts, and the id by which playbook runs
#: belong to this directory.
INCLUDED = ("secret.key", "signing.key", "results", "playbooks/home")
#: What is backed up of each playbook run. Its variables and keys are not; they are deleted when the run ends.
RUNS, OF_A_RUN = "playbooks/runs", ("began", "end.json", "events.jsonl", "output.txt")
NAME = re.compile(r"nanny-ops-\d{8}T\d{6}Z\.tar\.gz")
#: Compression level: most of the gain for little time.
COMPRESSION = 3


@dataclass(frozen=True, kw_only=True)
class Manifest:
    """The manifest of a backup."""

    version: str
    revision: str
    kind: Kind
    made_at: str
    format: int = FORMAT
    files: Mapping[str, str] = field(default_factory=dict)


def file_name(now: datetime) -> str:
    """Return the file name of a backup; names sort by time."""
    return f"nanny-ops-{now:%Y%m%dT%H%M%SZ}.tar.gz"


def pack(target: Path, manifest: Manifest, database: Path, data_dir: Path) -> Path:
    """Write a backup atomically with mode 0600. The database goes first, so that files it refers to are copied later.

    Raises SettingsError where the directory cannot be written.
    """
    growing = target.with_name(f".{target.name}.new")
    digests: dict[str, str] = {}
    try:
        with (
            os.fdopen(os.open(growing, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as out,
            tarfile.open(fileobj=out, mode="w:gz", compresslevel=COMPRESSION) as tar,
        ):
            for name, file in [(DATABASE[manifest.kind], database), *_members(data_dir)]:
                try:
                    digests[name] = _add(tar, name, file)
                except FileNotFoundError:  # deleted by retention meanwhile
                    continue
            _add_text(tar, MANIFEST, json.dumps({**asdict(manifest), "files": digests}, indent=1))
        return growing.rename(target)
    except OSError as error:
        raise SettingsError(f"{target} cannot be written: {error.strerror}.") from error
    finally:
        growing.unlink(missing_ok=True)


def unpack(file: Path, into: Path) -> Manifest:
    """Verify and unpack a backup; return its manifest. Raises SettingsError."""
    try:
        with tarfile.open(file, "r:*") as tar:  # some browsers decompress a download but keep its name
            for member in tar:
                if not member.isdir():
                    _extract(tar, member, into)
        manifest = Manifest(**json.loads((into / MANIFEST).read_text("utf-8")))
    except (OSError, EOFError, tarfile.TarError, ValueError, TypeError) as error:
        raise SettingsError(f"{file} is not a readable backup: {error}") from error
    if manifest.format != FORMAT:
        raise SettingsError(f"{file} has format {manifest.format}; this version of nanny-ops reads format {FORMAT}.")
    for name, digest in manifest.files.items():
        if not (into / name).is_file() or _digest(into / name) != digest:
            raise SettingsError(f"{file} is damaged: the checksum of {name} differs from the manifest.")
    found = {str(path.relative_to(into)) for path in into.rglob("*") if path.is_file()}
    if strays := sorted(found - {MANIFEST, *manifest.files}):
        raise SettingsError(f"{file} is damaged: {strays[0]} is not in the manifest.")
    if DATABASE.get(manifest.kind) not in manifest.files:
        raise SettingsError(f"{file} contains no database.")
    return manifest


def _extract(tar: tarfile.TarFile, member: tarfile.TarInfo, into: Path) -> None:
    """Write one member; filters of tarfile came with Python 3.11.4, Debian 12 has an older one."""
    path = PurePosixPath(member.name)
    content = tar.extractfile(member) if member.isreg() else None
    if content is None or path.is_absolute() or ".." in path.parts:
        raise ValueError(f"{member.name[:100]!r} is not a regular file below the top of the archive.")
    target = into / path
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with content, os.fdopen(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        shutil.copyfileobj(content, file)


def surplus(directory: Path, keep: int) -> list[Path]:
    """Return all but the newest ``keep`` backups of a directory."""
    found = sorted(path for path in directory.iterdir() if NAME.fullmatch(path.name))
    return found[:-keep]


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


def _add_text(tar: tarfile.TarFile, name: str, text: str) -> None:
    member, content = tarfile.TarInfo(name), text.encode()
    member.size, member.mode = len(content), 0o600
    tar.addfile(member, io.BytesIO(content))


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
