"""Run the check of the next boot, ``patch_scripts/next_boot.sh``, just before the reboot of a host or a VM."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from nanny_ops.errors import (
    GuestAgentForbids,
    GuestAgentOff,
    GuestAgentSilent,
    GuestProgramMissing,
    MachineError,
    ProxmoxForbidden,
)
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.target import STANDARD_PATH, Run, Target
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.patch_scripts.assembled import (
    NEXT_BOOT_END,
    NEXT_BOOT_NODE,
    kernel_script,
    network_script,
    next_boot_script,
)
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd

#: Seconds for the script, which unpacks an initramfs for each ESP.
SECONDS = 120
#: Characters of the problems that a reason keeps.
MAX_TEXT = 1500
NOT_CHECKED = "Its next boot was not checked."
#: The values of ``ostype`` for Linux; those for Windows begin with w.
_LINUX = ("l24", "l26")
_DIRECT_KERNEL_BOOT = re.compile(r"(?:^|\s)--?kernel\s")


@dataclass(frozen=True)
class NextBoot:
    """The result of the check. Without an ``end`` the reboot may begin, and ``text`` is at most a remark."""

    end: StepEnd | None = None
    text: str = ""


class _Output(Protocol):
    @property
    def stdout(self) -> bytes: ...
    @property
    def stderr(self) -> bytes: ...


def of_target(target: Target) -> NextBoot:
    """Check a target in which programs are known to run."""
    try:
        return _check(lambda script: target.command(["sh", "-c", script], SECONDS))
    except (MachineError, OSError) as error:
        return _unread(str(error))


def of_kernel(version: str, root: Path = Path("/"), runner: Run = run) -> NextBoot:
    """Check the image, modules and initramfs of one kernel of this machine, whatever the boot loader starts."""
    environ = {"PATH": STANDARD_PATH, "NANNY_ROOT": str(root).rstrip("/")}
    try:
        result = runner(["sh", "-c", kernel_script(), "sh", version], timeout=SECONDS, env=environ)
    except (MachineError, OSError) as error:
        return _unread(str(error))
    return _parse(result.stdout, result.stderr)


def of_vm(inside: VmExec) -> NextBoot:
    """Check a VM. One in which nanny-ops cannot run programs by design is not refused, and gets a remark."""
    ostype = ""
    try:
        config = inside.api.get(f"{inside.guest().path}/config")
        ostype = str(config.get("ostype", ""))
        if ostype.startswith("w") or _DIRECT_KERNEL_BOOT.search(str(config.get("args", ""))):
            return NextBoot()
        return _check(lambda script: inside.sh(f"PATH={STANDARD_PATH}\n{script}", seconds=SECONDS))
    except (GuestAgentOff, GuestAgentForbids, GuestProgramMissing, ProxmoxForbidden) as error:
        return unchecked(error.message)
    except GuestAgentSilent as error:
        return _unread(error.message) if ostype in _LINUX else unchecked(error.message)
    except MachineError as error:
        return _unread(error.message)


def unchecked(why: str) -> NextBoot:
    """Return the result for a VM that is out of the check's reach."""
    return NextBoot(text=f"{NOT_CHECKED} {why}")


def _check(run_script: Callable[[str], _Output]) -> NextBoot:
    boot = run_script(next_boot_script())
    if NEXT_BOOT_NODE.encode() not in boot.stdout.splitlines():
        return _parse(boot.stdout, boot.stderr)
    # The network is checked last, so only the end of the second script shows that the check is complete.
    network = run_script(network_script())
    return _parse(boot.stdout.partition(f"{NEXT_BOOT_NODE}\n".encode())[0] + network.stdout, network.stderr)


def _unread(why: str) -> NextBoot:
    return NextBoot(StepEnd.NEXT_BOOT_UNREAD, f"{NOT_CHECKED} {plain(why[:300])}")


def _parse(stdout: bytes, stderr: bytes) -> NextBoot:
    lines = stdout.decode("utf-8", "replace").splitlines()
    problems = [line.partition("\t")[2] for line in lines if "\t" in line]
    if problems:
        return NextBoot(StepEnd.NEXT_BOOT_UNSAFE, plain(" ".join(problems))[:MAX_TEXT])
    if NEXT_BOOT_END not in lines:
        return _unread(f"The check did not finish. {stderr.decode('utf-8', 'replace').strip()}".strip())
    return NextBoot()
