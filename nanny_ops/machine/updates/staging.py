"""Install a release next to the running version: verified before unpacking, and atomically."""

import errno
import fcntl
import hashlib
import json
import os
import re
import shutil
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

from nanny_ops.errors import MachineError, VerbRefused
from nanny_ops.machine.interface.update_verbs import StageUpdate, TryUpdate, UpdatePhase, UpdateTried
from nanny_ops.machine.interface.verbs import SignatureCheck, VerifySignature
from nanny_ops.machine.run import run
from nanny_ops.machine.system.atomic_file import sync_folder
from nanny_ops.machine.trust import signature
from nanny_ops.machine.updates import trial
from nanny_ops.machine.updates.versions import NOTE, Run, Versions, find, write
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.release import (
    ARCHIVE_CAP,
    CONTENT_CAP,
    MANIFEST,
    MAX_ENTRIES,
    REQUIREMENTS,
    WHEELS,
    is_version,
    read_manifest,
)
from nanny_ops.protocol.signature import KEY_SIZE, SIGNATURE_SIZE, decode, release_message
from nanny_ops.protocol.text.plural import counted

if TYPE_CHECKING:
    from tarfile import TarFile, TarInfo

#: Free bytes required in addition to five times the archive's size: wheels grow when unpacked.
RESERVE, GROWTH = 64 * 2**20, 5
#: Seconds for one program of the installation.
DEADLINE = 900.0
CHUNK_SIZE = 2**20
ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8"}
#: The archive's own pip and its options: no other source, nothing without a hash.
PIP = "pip.whl"
PIP_ARGUMENTS = (
    "install", "--quiet", "--no-input", "--disable-pip-version-check", "--no-cache-dir", "--no-index",
    "--require-hashes",
)  # fmt: skip
_SHA256 = re.compile(r"[0-9a-f]{64}")
_FULL = (errno.ENOSPC, errno.EDQUOT)


def stage(
    order: StageUpdate,
    versions: Versions,
    *,
    run: Run = run,
    verify: Callable[[VerifySignature], SignatureCheck] = signature.verify,
    python: str = sys.executable,
    processes: Path = Path("/proc"),
    free: Callable[[Path], int] = lambda folder: shutil.disk_usage(folder).free,
    uid: int | None = None,
) -> str:
    """Install a release and return its version's name; one that is installed already is left as it is.

    With a ``uid``, the archive must belong to that user. Raises VerbRefused with the order's outcome, MachineError if a
    later retry may succeed.
    """
    if not is_version(order.version) or not _SHA256.fullmatch(order.sha256):
        raise refusal("The release's version or SHA-256 is malformed.", Outcome.REFUSED)
    with lock_versions(versions):  # a switch in between would leave no way back
        if trial.get_state(versions).phase is UpdatePhase.TRIAL:
            raise MachineError("A version is on trial; wait until the trial ends.")
        known = versions.installed().get(order.sha256)
        if known is not None:
            return known
        name = f"{order.version}-{order.sha256[:8]}"
        work = versions.prefix / ".staging"
        shutil.rmtree(work, ignore_errors=True)
        try:
            work.mkdir(mode=0o700)
            _copy_verified(order, work / "archive", free(versions.prefix), uid)
            check_signatures(order, verify)
            _install(order, versions, name, work, run, python, processes)
        except OSError as error:
            outcome = Outcome.DISK_FULL if error.errno in _FULL else Outcome.UPDATE_FAILED
            raise refusal(f"The release cannot be installed: {error}", outcome) from error
        finally:
            shutil.rmtree(work, ignore_errors=True)
            if not (versions.home(name) / NOTE).exists():
                shutil.rmtree(versions.home(name), ignore_errors=True)
        return name


def self_test(order: TryUpdate, find: Callable[[], Versions | None] = find, run: Run = run) -> UpdateTried:
    """Run a staged version's self-test in this process's environment. Raises MachineError."""
    versions = find()
    if versions is None or order.version not in versions.installed().values():
        raise MachineError(f"There is no version {order.version[:64]} to try.")
    program = str(versions.home(order.version) / "bin/nanny-agent")
    result = run([program, "self-test", *order.words], timeout=DEADLINE, cwd="/", cap=2**16)
    if result.exit_code == 0:
        return UpdateTried()
    output = (result.stderr or result.stdout).decode(errors="replace").strip()[-500:]
    return UpdateTried(problem=output or f"It ended with {result.exit_code}.")


def check_signatures(order: StageUpdate, verify: Callable[[VerifySignature], SignatureCheck]) -> None:
    """Check that enough signatures are valid. Raises VerbRefused."""
    message, valid = release_message(order.release_id, order.sha256), set[str]()
    for signed in order.signatures:
        key = decode(signed.public_key, KEY_SIZE, "public_key")
        raw_signature = decode(signed.signature, SIGNATURE_SIZE, "signature")
        if verify(VerifySignature(public_key=key, message=message, signature=raw_signature)).valid:
            valid.add(signed.public_key)
    if len(valid) < order.threshold:
        reason = f"The release is signed by {len(valid)} of {counted(order.threshold, 'key')}; it was not installed."
        raise refusal(reason, Outcome.SIGNATURE_INVALID)


def refusal(message: str, outcome: Outcome = Outcome.UPDATE_FAILED) -> VerbRefused:
    """Return the error for a release that is not installed."""
    return VerbRefused(message, outcome=outcome.value)


def _copy_verified(order: StageUpdate, target: Path, free: int, uid: int | None) -> None:
    """Copy the archive to a directory that no other user can write, and verify the copy."""
    descriptor = os.open(order.path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    checksum = hashlib.sha256()
    with os.fdopen(descriptor, "rb") as source, target.open("xb") as copy:
        about = os.fstat(descriptor)
        size = about.st_size
        if not stat.S_ISREG(about.st_mode) or uid not in (None, about.st_uid):
            raise refusal("The archive is not a regular file owned by the agent's user.", Outcome.REFUSED)
        if size > ARCHIVE_CAP:
            raise refusal(f"An archive of {size} bytes is too large.")
        if free < size * (GROWTH + 1) + RESERVE:
            message = f"{free // 2**20} MiB are free in the versions directory, which is too little for two versions."
            raise refusal(message, Outcome.DISK_FULL)
        left = ARCHIVE_CAP
        while left > 0 and (chunk := source.read(CHUNK_SIZE)):
            left -= len(chunk)
            checksum.update(chunk)
            copy.write(chunk)
    if checksum.hexdigest() != order.sha256:
        raise refusal("The archive is not the one whose SHA-256 was requested.", Outcome.CHECKSUM_MISMATCH)


def _install(
    order: StageUpdate, versions: Versions, name: str, work: Path, run: Run, python: str, processes: Path
) -> None:
    tree, home = work / "tree", versions.home(name)
    unpack(work / "archive", tree)
    version = read_manifest((tree / MANIFEST).read_bytes())
    if version != order.version:
        raise refusal(f"The archive holds version {version}, but {order.version} was requested.")
    keep = {versions.current, name}
    _check_unused(versions, keep, processes)
    versions.prune(keep)
    shutil.rmtree(home, ignore_errors=True)
    words = ["--find-links", str(tree / WHEELS), "--requirement", str(tree / REQUIREMENTS)]
    _run(run, [python, "-I", "-m", "venv", "--without-pip", str(home)], versions)
    # From its zip file pip would start a second later: Python compiles each module there twice.
    _run(run, [python, "-I", "-m", "zipfile", "--extract", str(tree / PIP), str(work / "pip")], versions)
    _run(run, [str(home / "bin/python"), "-I", "-B", str(work / "pip/pip"), *PIP_ARGUMENTS, *words], versions)
    output = _run(run, [str(home / "bin/nanny-agent"), "--version"], versions)
    if output.split()[-1:] != [version]:
        raise refusal(f"The installed program reports {output!r}, not version {version}.")
    for path in (versions.home(name), home.parent):
        path.chmod(0o755)
    shutil.copyfile(tree / MANIFEST, home / MANIFEST)
    write(home / NOTE, json.dumps({"release_id": order.release_id, "version": version, "sha256": order.sha256}) + "\n")
    sync_folder(home)


def _run(run: Run, argv: list[str], versions: Versions) -> str:
    result = run(argv, timeout=DEADLINE, env=ENVIRONMENT, cwd="/", cap=2**16)
    if result.exit_code == 0:
        return result.stdout.decode(errors="replace").strip()
    output = (result.stderr or result.stdout).decode(errors="replace").strip()
    full = "No space left" in output or shutil.disk_usage(versions.prefix).free < CHUNK_SIZE
    ending = "took too long" if result.timed_out else f"ended with {result.exit_code}: {output[-500:]}"
    raise refusal(f"{Path(argv[0]).name} {ending}", Outcome.DISK_FULL if full else Outcome.UPDATE_FAILED)


def _check_unused(versions: Versions, keep: set[str], processes: Path) -> None:
    """Raise MachineError while something, such as a job, still runs from a version that would be removed."""
    gone = [path.name for path in (versions.prefix / "versions").iterdir() if path.name not in keep]
    marks = [f"{versions.home(name)}/".encode() for name in gone]
    for process in processes.glob("[0-9]*") if marks else ():
        try:
            line = (process / "cmdline").read_bytes()
        except OSError:  # it has ended meanwhile
            continue
        if any(mark in line for mark in marks):
            raise MachineError(f"Process {process.name} still runs from a version that must be removed.")


@contextmanager
def lock_versions(versions: Versions) -> Iterator[None]:
    """Hold the lock for changing versions. Raises MachineError if another process holds it."""
    with (versions.prefix / ".lock").open("w") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise MachineError("Another release is being installed.") from error
        yield


def unpack(archive: Path, folder: Path, max_entries: int = MAX_ENTRIES) -> None:
    """Write an archive's files below a folder. Raises VerbRefused for any other kind of entry, OSError."""
    import tarfile  # daemon and helper do not need it in their memory between two updates

    left = CONTENT_CAP
    try:
        with tarfile.open(archive, mode="r:*") as tar:
            for number, entry in enumerate(tar):
                left -= entry.size
                if number >= max_entries or left < 0:
                    raise _refusal("It exceeds the limits of a release.")
                _extract(tar, entry, folder)
    except (tarfile.TarError, EOFError, ValueError) as error:
        raise _refusal(str(error)) from error


def _extract(tar: "TarFile", entry: "TarInfo", folder: Path) -> None:
    path = PurePosixPath(entry.name)
    if path.is_absolute() or ".." in path.parts or not path.parts:
        raise _refusal(f"The name {entry.name[:100]!r} points outside the archive.")
    target = folder / path
    if entry.isdir():
        target.mkdir(parents=True, exist_ok=True)
        return
    content = tar.extractfile(entry) if entry.isreg() else None
    if content is None:
        raise _refusal(f"{entry.name[:100]!r} is not a regular file.")
    target.parent.mkdir(parents=True, exist_ok=True)
    with content, target.open("xb") as file:  # a name that is there twice is an error
        shutil.copyfileobj(content, file)


def _refusal(message: str) -> VerbRefused:
    return VerbRefused(f"The archive was not unpacked. {message}", outcome=Outcome.UPDATE_FAILED.value)
