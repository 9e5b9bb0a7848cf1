"""The agent's package, settings and units on this machine."""

import time
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path

from nanny_ops.cli.node.join.step import DEADLINE, Step, must, output_of, read, write
from nanny_ops.errors import MachineError
from nanny_ops.protocol.text import toml_edit

PACKAGE, UNIT = "nanny-agent", "nanny-agent.service"
HOME = Path("/opt/nanny-agent")
PROGRAM = HOME / "bin/nanny-agent"
CA_FILE = Path("/etc/nanny-ops/ca.pem")
#: Never remove another package, and keep edited settings.
_APT = ("apt-get", "--yes", "-o", "DPkg::Lock::Timeout=120", "-o", "DPkg::Options::=--force-confold")
_QUIET = {"DEBIAN_FRONTEND": "noninteractive", "APT_LISTCHANGES_FRONTEND": "none", "NEEDRESTART_SUSPEND": "1"}


def installed_version() -> str:
    """Return the version of the package; empty unless it is installed completely."""
    status, _, version = output_of("dpkg-query", "--show", "-f=${db:Status-Status} ${Version}", PACKAGE).partition(" ")
    return version if status == "installed" else ""


def is_from_wheelhouse() -> bool:
    """Return whether the agent was installed from a wheelhouse, over which the package cannot be installed."""
    return (HOME / "versions").exists()


def plan_package(file: str) -> Iterator[Step]:
    """Yield the step that installs a package, unless this build or a later version is installed."""
    offered, present = must("dpkg-deb", "--field", file, "Version").strip(), installed_version()
    if present == offered:
        if must("dpkg-deb", "--info", file, "md5sums") == must("dpkg-query", "--control-show", PACKAGE, "md5sums"):
            return
        text = f"Install another build of the package {PACKAGE} {offered}"
    elif present and _is_later(present, offered):
        return
    else:
        text = (
            f"Upgrade {PACKAGE} from {present} to {offered}" if present else f"Install the package {PACKAGE} {offered}"
        )
    yield Step(text, partial(must, *_APT, "--no-remove", "--reinstall", "install", file, more=_QUIET))


def _is_later(version: str, other: str) -> bool:
    try:
        must("dpkg", "--compare-versions", version, "gt", other)
    except MachineError:
        return False
    return True


def plan_authority(pem: str) -> Iterator[Step]:
    """Yield the step that saves the CA of the control plane, if it has one of its own."""
    if pem and pem != read(CA_FILE):
        yield Step(f"Save the control plane's CA in {CA_FILE}", partial(write, CA_FILE, pem, 0o644))


def plan_settings(file: Path, wanted: Mapping[str, str]) -> Iterator[Step]:
    """Yield the step that gives settings these values; an empty value turns a setting off."""
    changes = [
        f"{key} = {value}" if value else f"no {key}"
        for key, value in wanted.items()
        if with_setting(read(file), key, value) != read(file)
    ]
    if changes:
        yield Step(f"Change the settings in {file}: {', '.join(changes)}", partial(_write_settings, file, wanted))


def _write_settings(file: Path, wanted: Mapping[str, str]) -> None:
    text = read(file)  # only now, since the package may have brought it
    for key, value in wanted.items():
        text = with_setting(text, key, value)
    if file.exists():  # it may hold a secret, with an owner and a mode to match
        file.write_text(text)
    else:
        write(file, text, 0o644)


def with_setting(text: str, key: str, value: str) -> str:
    """Return settings in which a key has a value; an empty value turns the setting off."""
    if not value:
        return toml_edit.without_setting(text, key)
    return toml_edit.with_setting(text, key, value)


def is_running() -> bool:
    """Return whether the agent runs, and will after a reboot."""
    return (output_of("systemctl", "is-active", UNIT), output_of("systemctl", "is-enabled", UNIT)) == (
        "active",
        "enabled",
    )


def start() -> None:
    """Start the agent anew, and its helper, which reads its token at its start. Jobs go on. Raises MachineError."""
    # A request to the helper's socket would cancel a job that only stops it.
    must("systemctl", "try-restart", "nanny-agent-helper.service")
    must("systemctl", "enable", "--now", "nanny-agent-helper.socket")
    must("systemctl", "enable", UNIT)
    try:
        must("systemctl", "restart", UNIT)
    except MachineError as error:
        said = output_of("journalctl", "--unit", UNIT, "--lines", "6", "--output", "cat", "--no-pager")
        raise MachineError(f"The agent does not start. Its log ends with:\n{said}") from error


def wait_for_jobs() -> None:
    """Wait until the jobs have ended, which may need their tokens for a rollback. Raises MachineError."""
    ends = time.monotonic() + DEADLINE
    while jobs := _running_jobs():
        if time.monotonic() > ends:
            raise MachineError(f"{jobs[0]} is still running.")
        time.sleep(1)


def _running_jobs() -> list[str]:
    listed = output_of("systemctl", "list-units", "--state=active,activating", "--plain", "--no-legend", "nanny-job*")
    return [line.split()[0] for line in listed.splitlines() if ".service" in line]


def purge() -> None:
    """Remove the package with its settings, secrets and state. Raises MachineError."""
    CA_FILE.unlink(missing_ok=True)
    must(*_APT, "purge", PACKAGE, more=_QUIET)
