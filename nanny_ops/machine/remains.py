"""List what nanny-ops leaves on a node and in its guests, with the commands that remove it. Nothing is changed.

``nanny-agent leave`` imports this module. The Ansible collection carries a copy, which it runs also on nodes with an
older agent or none. Therefore the module uses only the standard library, and a test compares its names with those that
the jobs use. The kernel pin is listed by :mod:`nanny_ops.machine.kernel_trial.uninstall`.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess  # noqa: TID251  the collection's copy cannot import machine.run
import sys
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

PMXCFS = Path("/etc/pve")
STATE_DIRS = ("/var/lib/nanny-agent-helper/", "/var/lib/nannyagent/")
SHARED_FOLDER = "priv/nanny-ops-recent-updates"
KEPT_STATES = "kept-states"
PIN_FILE = "/etc/apt/preferences.d/00-nanny-ops-downgrades"
PIN_RECORD = "/var/lib/nanny-ops-pins"
PING_FILE = "/etc/sysctl.d/60-nanny-ops-ping.conf"
APT_CACHE = "/var/tmp/nanny-apt-cache"  # noqa: S108  only named here
CACHES = ("/var/cache/nanny-saved-packages", APT_CACHE, "/var/cache/nanny-ops-release", "/var/lib/nanny-ops-updater")
#: The folders of a node's guests in the cluster file system, with the program for each kind.
PROGRAMS = {"lxc": "pct", "qemu-server": "qm"}
#: Seconds for one program, and the number of guests that are checked at the same time.
DEADLINE, PARALLEL = 60, 4
#: The start of the description of a snapshot or backup that nanny-ops has made; the name alone proves nothing.
_OURS = re.compile(r"Made before operation [A-Za-z0-9][\w.-]{0,127};|The source of a clone for nanny-ops,", re.ASCII)
#: The heading of a snapshot in a guest's configuration, and the first line of its description.
_SNAPSHOT = re.compile(r"^\[(nanny-[\w-]+)\]\n#(.*)", re.MULTILINE)
_STREAM = re.compile(r"/.*/nanny-kept/nanny-kept-[\w-]+", re.ASCII)
_IMAGE = re.compile(r"\w[\w.:/-]{0,254}:nanny-ops-[\w.-]{1,128}", re.ASCII)
_NO_DOCKER, _END = "docker-failed", "end"
#: Prints those of its arguments that exist, and the tags under which nanny-ops has saved images.
_PROBE = f"""
for path; do [ ! -e "$path" ] || echo "$path"; done
if command -v docker >/dev/null; then
    {{ docker image ls --format '{{{{.Repository}}}}:{{{{.Tag}}}}' || echo {_NO_DOCKER}; }} |
        grep -e :nanny-ops- -e '^{_NO_DOCKER}$'
fi
echo {_END}
"""

SNAPSHOTS = "Snapshots, which no longer expire:"
STREAMS = "Kept states of guests on ZFS, which no longer expire:"
BACKUPS = "Protected backups, which no retention removes:"
PINS = "Pins, which still block harmful versions, and with a hold all updates of its packages:"
FILES = "Caches and saved packages:"
IMAGES = "Docker images that were saved for a downgrade:"
SETTINGS = "Settings from a release upgrade; without them, only root can use ping:"
RECORD = "The cluster's record of recent updates, which downgrades need; keep it while any node has an agent:"
UNKNOWN = "The following could not be checked, so more may remain:"
#: A heading, and one line below it.
Item = tuple[str, str]


class UnreadableError(Exception):
    """A read has failed; the message says why."""


@dataclass(frozen=True)
class Target:
    """A guest with its program and configuration, or the host."""

    name: str = "host"
    program: str = ""
    config: str = ""

    def argv(self, *words: str) -> list[str]:
        """Return the command that runs these words in the target."""
        enter = {"pct": ["pct", "exec", self.name, "--"], "qm": ["qm", "guest", "exec", self.name, "--"], "": []}
        return [*enter[self.program], *words]

    def command(self, *words: str) -> str:
        """Return the same command for a shell."""
        return shlex.join(self.argv(*words))

    def can_be_patched(self) -> bool:
        """Return false for templates, and for VMs with Windows or without a guest agent."""
        current = self.config.partition("\n[")[0]
        if re.search(r"^(template: 1|ostype: w)", current, re.MULTILINE):
            return False
        has_agent = re.search(r"^agent: (.*,)?(enabled=)?(1|on|yes|true)\b", current, re.MULTILINE)
        return self.program != "qm" or bool(has_agent)


def describe(node: str, pmxcfs: Path | None, state_dirs: Iterable[Path], removed: Sequence[str] = ()) -> str:
    """Return the list for an admin; empty if nothing remains.

    ``pmxcfs`` is None on a host without Proxmox VE. ``removed`` names the host's folders that the caller removes, or
    reports itself.
    """
    items: list[Item] = []
    guests = read_guests(pmxcfs / "nodes" / node, items) if pmxcfs else []
    items += _snapshots(guests)
    if pmxcfs:
        items += _backups(node, pmxcfs)
        if str(pmxcfs / SHARED_FOLDER) not in removed:
            items += _record(pmxcfs / SHARED_FOLDER)
    state_dirs = list(dict.fromkeys(state_dirs))
    items += _streams(state_dirs)
    pins = read_pins(state_dirs, items)
    targets = [Target(), *(guest for guest in guests if guest.can_be_patched())]
    with ThreadPoolExecutor(PARALLEL) as pool:
        for found in pool.map(lambda target: list(_inside(target, pins.get(target.name, ""), removed)), targets):
            items += found
    for name in sorted(pins.keys() - {target.name for target in targets}):
        advice = f"If it still exists, delete {PIN_FILE} in it; without apt, run 'sh {PIN_RECORD}'."
        items.append((PINS, f"# Guest {name} was last seen here with {pins[name]}. {advice}"))
    if not items:
        return ""
    lines = [f"nanny-ops leaves the following behind. To remove an item, run its command as root on {node}."]
    for heading in (SNAPSHOTS, STREAMS, BACKUPS, PINS, FILES, IMAGES, SETTINGS, RECORD, UNKNOWN):
        if below := [f"  {_printable(line)}" for title, line in items if title == heading]:
            lines += [heading, *below]
    return "\n".join(lines)


def read_guests(folder: Path, problems: list[Item]) -> list[Target]:
    """Return the guests in a node's folder; a failed read is added to ``problems``."""
    guests = []
    for kind, program in PROGRAMS.items():
        try:
            files = sorted((folder / kind).iterdir())  # glob would take an unreadable folder for an empty one
        except OSError as error:
            if not (isinstance(error, FileNotFoundError) and folder.is_dir()):
                problems.append((UNKNOWN, f"The guests in {folder / kind} cannot be read: {error.strerror}."))
            continue
        for file in (file for file in files if file.suffix == ".conf" and file.stem.isdecimal()):
            try:
                guests.append(Target(file.stem, program, file.read_text(errors="replace")))
            except OSError as error:
                problems.append((UNKNOWN, f"{file} cannot be read: {error.strerror}."))
    return guests


def _snapshots(guests: Iterable[Target]) -> Iterator[Item]:
    for guest in guests:
        for name, description in _SNAPSHOT.findall(guest.config):
            if _OURS.match(description):
                force = " --force" if name.endswith("-bind") else ""
                yield SNAPSHOTS, f"{guest.program} delsnapshot {guest.name} {name}{force}"


def _streams(state_dirs: Iterable[Path]) -> Iterator[Item]:
    """Yield the folders of kept states. Not only root can write every record, so a path must have their form."""
    for file in sorted(file for state_dir in state_dirs for file in state_dir.glob(f"{KEPT_STATES}/*.json")):
        try:
            folders = [str(folder) for folder in json.loads(file.read_text()).get("folders", [])]
        except (OSError, ValueError, AttributeError, TypeError):
            yield UNKNOWN, f"The record of a kept state in {file} cannot be read."
            continue
        if present := [folder for folder in folders if _STREAM.fullmatch(folder) and Path(folder).exists()]:
            yield STREAMS, Target().command("rm", "-r", *present)


def _backups(node: str, pmxcfs: Path) -> Iterator[Item]:
    """Yield our protected backups; on a shared storage, those of another node's guests belong to that node's list."""
    try:
        storages = _get(f"/nodes/{node}/storage", "--content", "backup", "--enabled", "1")
    except UnreadableError as error:
        yield UNKNOWN, f"The storages cannot be read, so protected backups are unknown: {error}"
        return
    elsewhere = {file.stem for file in pmxcfs.glob("nodes/*/*/*.conf") if file.parents[1].name != node}
    for storage in sorted(storages, key=lambda row: str(row["storage"])):
        path = f"/nodes/{node}/storage/{storage['storage']}/content"
        if not storage.get("active"):  # its content may be listed as empty
            yield UNKNOWN, f"The backups on {storage['storage']} cannot be read: the storage is not active."
            continue
        try:
            backups = _get(path, "--content", "backup")
        except UnreadableError as error:
            yield UNKNOWN, f"The backups on {storage['storage']} cannot be read: {error}"
            continue
        for backup in backups:
            is_ours = backup.get("protected") and _OURS.match(str(backup.get("notes", "")))
            if is_ours and not (storage.get("shared") and str(backup.get("vmid")) in elsewhere):
                volume = shlex.quote(f"{path}/{backup['volid']}")
                yield BACKUPS, f"pvesh set {volume} --protected 0 && pvesh delete {volume}"


def _record(folder: Path) -> Iterator[Item]:
    try:
        folder.stat()
    except FileNotFoundError:
        return
    except OSError as error:
        yield UNKNOWN, f"{folder} cannot be read: {error.strerror}."
    else:
        yield RECORD, Target().command("rm", "-rf", str(folder))


def read_pins(state_dirs: Iterable[Path], problems: list[Item]) -> dict[str, str]:
    """Return the pins that jobs have last seen, by VMID or ``host``; a failed read is added to ``problems``."""
    pins: dict[str, str] = {}
    for folder in dict.fromkeys(state_dir / "pins" for state_dir in state_dirs):
        try:
            pins |= {file.stem: file.read_text(errors="replace") for file in folder.iterdir() if file.suffix == ".txt"}
        except FileNotFoundError:
            continue
        except OSError as error:
            problems.append((UNKNOWN, f"The record of pins in {folder} cannot be read: {error.strerror}."))
    return pins


def _inside(target: Target, pins: str, removed: Sequence[str]) -> Iterator[Item]:
    """Yield what a target holds. A guest's output is not trusted: only known paths and valid tags are used."""
    caches = [path for path in CACHES if target.program or path not in removed]
    place = f"Guest {target.name}" if target.program else "The host"
    try:
        found = _probe(target, [*caches, PIN_FILE, PIN_RECORD, PING_FILE])
    except UnreadableError as error:
        yield UNKNOWN, f"{place} cannot be read ({error}). When it runs, this command removes any caches:"
        yield UNKNOWN, f"  {target.command('rm', '-rf', *caches)}"
        found = [PIN_FILE] if pins else []
    for removal in (("rm", "-f", PIN_FILE), ("sh", PIN_RECORD)):
        if removal[-1] in found:
            yield PINS, target.command(*removal) + (f"  # {pins}" if pins else "")
    if present := [path for path in caches if path in found]:
        yield FILES, target.command("rm", "-rf", *present)
    if images := list(filter(_IMAGE.fullmatch, found)):
        yield IMAGES, target.command("docker", "image", "rm", *images)
    if PING_FILE in found:
        yield SETTINGS, target.command("rm", "-f", PING_FILE)
    if _NO_DOCKER in found:
        yield UNKNOWN, f"{place} has Docker, which does not answer. Saved images have tags that begin with nanny-ops-."


def _probe(target: Target, paths: Sequence[str]) -> list[str]:
    output = _output(target.argv("sh", "-c", _PROBE, "sh", *paths))
    if target.program == "qm":
        output = str(_parse(output, dict).get("out-data", ""))
    if _END not in output.split():
        raise UnreadableError("the check did not finish")
    return output.split()


def _get(path: str, *options: str) -> Any:
    return _parse(_output(["pvesh", "get", path, *options, "--output-format", "json"]), list)


def _parse(output: str, kind: type) -> Any:
    try:
        parsed = json.loads(output)
    except ValueError:
        parsed = None
    if not isinstance(parsed, kind):
        raise UnreadableError("the answer is not the expected JSON")
    return parsed


def _path() -> str:
    return f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"


def _output(argv: Sequence[str]) -> str:
    """Run a program and return its output. Raises UnreadableError."""
    # pct passes its environment into the container, so it gets no variable that could hold a secret.
    env = {"PATH": _path(), "LC_ALL": "C", "HOME": "/root"}
    try:
        done = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=DEADLINE, env=env, cwd="/", check=False
        )
    except subprocess.TimeoutExpired:
        raise UnreadableError(f"{argv[0]} did not answer within {DEADLINE} s") from None
    except OSError as error:
        raise UnreadableError(f"{argv[0]}: {error.strerror}") from error
    if done.returncode != 0:
        reason = " ".join(done.stderr.decode(errors="replace").split())[:200]
        raise UnreadableError(reason or f"{argv[0]} ended with exit code {done.returncode}")
    return done.stdout.decode(errors="replace")


def _printable(line: str) -> str:
    return "".join(character if character.isprintable() else " " for character in line)


def this_machine() -> tuple[str, Path | None, list[Path]]:
    """Return its name, its cluster file system if it has Proxmox VE, and the agent's state folders."""
    pmxcfs = PMXCFS if shutil.which("pvesh", path=_path()) else None
    return os.uname().nodename.partition(".")[0], pmxcfs, list(map(Path, STATE_DIRS))


def main() -> None:
    """Print the list for this machine, before its agent is purged."""
    if text := describe(*this_machine(), [APT_CACHE]):
        sys.stdout.write(f"{text}\n")


if __name__ == "__main__":
    main()
