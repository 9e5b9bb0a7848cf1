"""The folder of a run, with mode 0700: its order, its events and its result.

The control plane and the supervisor of a run communicate only through it; the supervisor holds its lock while it runs.
"""

import fcntl
import hashlib
import json
import os
import shutil
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import IO, Any

from nanny_ops.protocol.playbook_run import RunOutcome
from nanny_ops.protocol.text import text_file

#: Maximum bytes of events to read at once.
PIECE = 256 * 1024
#: The name of Ansible's output, in the folder and among the outputs of the run.
OUTPUT = "output.txt"


@dataclass(frozen=True, kw_only=True)
class Order:
    """The order for a supervisor; paths are absolute or empty. Times in seconds, memory in MiB for each process."""

    run_id: str
    playbook: str
    check: bool
    timeout: int
    memory: int
    forks: int
    #: Directory for Ansible's temporary files and connection sockets, for all runs.
    ansible_home: str = ""
    remote_user: str = ""
    ssh_key_file: str = ""
    #: Whether no other key may be tried, such as those of the control plane's user.
    only_this_key: bool = False
    #: Whether the keys of the control plane's own user are tried beside it.
    with_user_keys: bool = False
    vault_password_file: str = ""
    known_hosts_file: str = ""
    #: Host keys that are trusted in this run only.
    host_keys_file: str = ""
    #: URL of the control plane for playbooks, and the file of CA certificates to verify it.
    url: str = ""
    ca_file: str = ""


@dataclass(frozen=True, kw_only=True)
class RunResult:
    """The result of a run; ``hosts`` is Ansible's recap by host."""

    outcome: RunOutcome
    reason: str
    exit_code: int | None = None
    hosts: dict[str, dict[str, int]] = field(default_factory=dict)
    left_out: int = 0


@dataclass(frozen=True)
class Folders:
    """The folders of all runs in a data directory."""

    path: Path

    @property
    def home(self) -> str:
        """Return the id of this data directory for other control planes, created once."""
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        name = self.path / "home"
        if not name.exists():
            new = self.path / f"home.{uuid.uuid4()}"
            new.write_text(f"home-{uuid.uuid4()}")
            with suppress(FileExistsError):
                os.link(new, name)  # created by another process meanwhile
            new.unlink()
        return name.read_text()

    @property
    def known_home(self) -> str:
        """Return that id without creating it; empty if there is none."""
        name = self.path / "home"
        return name.read_text() if name.exists() else ""

    def forget_home(self) -> None:
        """Let this data directory get a new id, so that the runs it has so far are another one's."""
        (self.path / "home").unlink(missing_ok=True)

    def ansible_home(self, team: str = "") -> Path:
        """Return the directory for Ansible's temporary files and connection sockets, for all runs of a team.

        Teams must not share it, as a run could use another team's open connection without its key. The name is short,
        since the path of a socket is limited to 107 bytes (unix(7)).
        """
        home = self.path.absolute() / "ansible"
        return home / hashlib.sha256(team.encode()).hexdigest()[:8] if team else home

    def run_ids(self) -> list[str]:
        """Return the ids of all runs that have a folder."""
        runs = self.path / "runs"
        return [path.name for path in runs.iterdir()] if runs.is_dir() else []

    def of(self, run_id: str) -> "Folder":
        """Return a run's folder."""
        return Folder(self.path / "runs" / run_id)

    def try_lock(self) -> IO[bytes] | None:
        """Lock the execution of runs while the returned file is open; None if another process has the lock."""
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        file = (self.path / "lock").open("ab")
        if _lock(file.fileno()):
            return file
        file.close()
        return None


@dataclass(frozen=True)
class Folder:
    """One run's folder."""

    path: Path

    @property
    def runner(self) -> Path:
        """The directory for ansible-runner's input and own files; deleted when the run ends."""
        return self.path / "runner"

    @property
    def events(self) -> Path:
        """The events of the run, one JSON object per line."""
        return self.path / "events.jsonl"

    @property
    def output(self) -> Path:
        """The output of Ansible, without secrets."""
        return self.path / OUTPUT

    @property
    def host_keys(self) -> Path:
        """The host keys that are trusted in this run only, in addition to those in the settings."""
        return self.path / "known_hosts"

    @property
    def ssh_key(self) -> Path:
        """The SSH key of the run's team, if stored by the control plane; deleted when the run ends."""
        return self.runner / "team_key"

    def prepare(
        self,
        order: Order,
        inventory: Mapping[str, Any],
        variables: Mapping[str, Any],
        host_keys: Sequence[str] = (),
        ssh_key: str = "",
    ) -> None:
        """Write all files that the supervisor needs, with mode 0600; the order comes last."""
        (self.runner / "env").mkdir(mode=0o700, parents=True, exist_ok=True)
        self.path.chmod(0o700)
        _write(self.runner / "inventory.json", inventory)
        _write(self.runner / "env" / "extravars", variables)
        if host_keys:
            _write_text(self.host_keys, "".join(f"{line}\n" for line in host_keys))
        if ssh_key:
            _write_text(self.ssh_key, ssh_key)
        values = asdict(order)
        _write(self.path / "order.json", values | write_plain_copies(values, self.runner))

    def order(self) -> Order:
        """Return the order."""
        return Order(**json.loads((self.path / "order.json").read_text()))

    def begin(self) -> bool:
        """Mark the run as started; return False if it was before, since no run starts twice."""
        try:
            os.close(os.open(self.path / "began", os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600))
        except FileExistsError:
            return False
        return True

    @property
    def has_started(self) -> bool:
        """Check whether a supervisor has started the run."""
        return (self.path / "began").exists()

    def cancel(self) -> None:
        """Ask the supervisor to end the run."""
        (self.path / "cancel").touch(mode=0o600)

    @property
    def cancelled(self) -> bool:
        """Check whether the run was cancelled."""
        return (self.path / "cancel").exists()

    def end(self, result: RunResult) -> None:
        """Write the result atomically, and delete the files that were needed for the run."""
        shutil.rmtree(self.runner, ignore_errors=True)
        new = self.path / "end.json.new"
        _write(new, asdict(result))
        new.replace(self.path / "end.json")

    def read_result(self) -> RunResult | None:
        """Return the result of the run, None if there is none."""
        try:
            values = json.loads((self.path / "end.json").read_text())
        except FileNotFoundError:
            return None
        return RunResult(**{**values, "outcome": RunOutcome(values["outcome"])})

    @contextmanager
    def held(self) -> Iterator[bool]:
        """Hold the folder's lock; yield False if another process has it."""
        descriptor = os.open(self.path / "lock", os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600)
        try:
            yield _lock(descriptor)
        finally:
            os.close(descriptor)

    def is_supervised(self) -> bool:
        """Check whether the run's supervisor is alive."""
        try:
            descriptor = os.open(self.path / "lock", os.O_RDWR | os.O_CLOEXEC)
        except FileNotFoundError:
            return False
        try:
            return not _lock(descriptor)
        finally:
            os.close(descriptor)

    def read(self, offset: int) -> tuple[list[dict[str, Any]], int]:
        """Return events after an offset, a bounded number at once, and the next offset; omit an incomplete line."""
        try:
            with self.events.open("rb") as file:
                file.seek(offset)
                piece = file.read(PIECE)
        except FileNotFoundError:
            return [], offset
        complete_lines = piece[: piece.rfind(b"\n") + 1]
        return [json.loads(line) for line in complete_lines.splitlines()], offset + len(complete_lines)

    def drop(self) -> None:
        """Remove the folder."""
        shutil.rmtree(self.path, ignore_errors=True)


def _lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _write(path: Path, value: Any) -> None:
    _write_text(path, json.dumps(value))


def _write_text(path: Path, text: str) -> None:
    descriptor = os.open(path, os.O_CREAT | os.O_TRUNC | os.O_WRONLY, 0o600)
    with os.fdopen(descriptor, "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def _plain_text(content: bytes) -> bytes:
    text_file.check_mark(content)
    try:
        return text_file.decode(content).encode()
    except ValueError:  # a password may be binary
        return content


#: Fields of an order that name a file -> the function that makes its content readable.
READERS: Mapping[str, Callable[[bytes], bytes]] = {
    "ssh_key_file": text_file.pem,
    "ca_file": text_file.pem,
    "vault_password_file": _plain_text,
    "known_hosts_file": _plain_text,
}


def write_plain_copies(named: Mapping[str, str], folder: Path) -> dict[str, str]:
    """Write converted copies of the files that need it below ``folder``, with mode 0600; return their paths by field.

    Unreadable files, and scripts that Ansible runs to get a password, are not copied.
    Raises OSError, also for a file in UTF-16.
    """
    copied = {}
    for name, read in READERS.items():
        file = named.get(name, "")
        if not os.path.isfile(file) or (name == "vault_password_file" and os.access(file, os.X_OK)):  # noqa: PTH113  Path.is_file raises PermissionError
            continue
        try:
            content = Path(file).read_bytes()
        except OSError:  # ssh or Ansible will report it
            continue
        try:
            plain = read(content)
        except ValueError as error:
            raise OSError(f"{file} cannot be read: {error}") from None
        if plain != content:
            copied[name] = str(folder / name)
            with open(folder / name, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as copy:
                copy.write(plain)
    return copied
