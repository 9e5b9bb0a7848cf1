"""Start the tasks for a snapshot that leaves out bind mounts, by inner functions of Proxmox VE.

The API refuses to make such a snapshot and to roll back to it, and its removal there fails and leaves a lock.
"""

import shutil
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Literal

from nanny_ops.errors import MachineError, SnapshotImpossible
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.logic.package_list import plain

Verb = Literal["create", "rollback", "delete", "force-delete"]
SCRIPT = Path(__file__).with_suffix(".pl")
#: Seconds for the script, and so for the freeze of a container; and for each step of its unit's end.
SECONDS, STOP = 120, 30
#: It exists if systemd takes requests from root.
SYSTEMD = Path("/run/systemd/private")


def start(
    run: Callable[..., ProcessResult], environ: Mapping[str, str], verb: Verb, vmid: int, name: str, description: str
) -> str:
    """Start a task and return its UPID; that of ``create`` has ended by then. Raises SnapshotImpossible."""
    perl = shutil.which("perl", path=environ.get("PATH")) or "perl"
    argv, timeout = [perl, str(SCRIPT), verb, str(vmid), name, description], SECONDS
    recovery = [perl, str(SCRIPT), "recover", str(vmid), name]
    has_unit = verb == "create" and SYSTEMD.exists()
    if has_unit:
        argv, timeout = _in_unit(argv, recovery), SECONDS + 5 * STOP
    try:
        result = run(argv, timeout=timeout, env=environ, cwd="/")
    except (MachineError, OSError) as error:
        raise _failure(str(error)) from error
    if verb == "create" and not has_unit:
        with suppress(MachineError, OSError):  # the caller finds a lock that has stayed
            run(recovery, timeout=SECONDS, env=environ, cwd="/")
    for line in result.stdout.decode("utf-8", "replace").splitlines():
        if line.startswith("UPID:"):
            return line
    raise _failure(result.stderr.decode("utf-8", "replace").strip() or "no task was started")


def _in_unit(argv: list[str], recovery: list[str]) -> list[str]:
    """Return the command for a unit that thaws the container at its end, even if the job was killed.

    A frozen container shows as running, and neither ``pct resume`` nor ``lxc-unfreeze`` thaws it.
    """
    after = " ".join(f'"{word}"' for word in recovery)
    properties = [f"RuntimeMaxSec={SECONDS}", f"TimeoutStopSec={STOP}", f"ExecStopPost={after}"]
    options = ["--quiet", "--collect", "--no-ask-password", "--wait", "--pipe"]
    return ["systemd-run", *options, *(f"--property={item}" for item in properties), "--", *argv]


def _failure(cause: str) -> SnapshotImpossible:
    said = plain(cause.partition("\n")[0][:200]).rstrip(".")
    return SnapshotImpossible(f"The inner functions of Proxmox VE for snapshots with bind mounts have failed: {said}.")
