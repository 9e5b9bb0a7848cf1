"""Find out whether a VM's guest agent may patch it, and name the steps that allow that on its distribution."""

from contextlib import suppress
from typing import Any

from nanny_ops.errors import GuestAgentForbids, ProxmoxError
from nanny_ops.machine.proxmox.row import with_fields
from nanny_ops.machine.targets.target import STANDARD_PATH, Problem
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

#: The commands of the guest agent that a patch needs.
NEEDED = ("guest-exec", "guest-exec-status", "guest-file-open", "guest-file-write", "guest-file-close")
#: The SELinux context of the process that reads it.
CONTEXT = "/proc/self/attr/current"
#: A permissive domain keeps its name, and a confined one may not ask SELinux about itself. So this tries something
#: that the policy forbids the domain: to run the package manager.
_CONFINEMENT = f"""PATH=$PATH:{STANDARD_PATH}
grep -qs :virt_qemu_ga_t "$1" || exit 0
{{ rpm --version || dpkg --version; }} >/dev/null 2>&1 || echo confined
"""
#: IDs of os-release. These systems have the agent's options in /etc/sysconfig, and enforce SELinux by default.
_RED_HAT = frozenset({"rhel", "centos", "rocky", "almalinux", "ol", "fedora"})
_PERMISSIVE = (
    "run 'semanage permissive -a virt_qemu_ga_t' (package policycoreutils-python-utils), "
    "so that SELinux only logs what the guest agent does"
)


def find(inside: VmExec) -> Problem | None:
    """Return the problem of a guest agent that its settings or SELinux restrict. Raises as :meth:`VmExec.run`."""
    try:
        is_confined = inside.sh(_CONFINEMENT, CONTEXT).stdout.strip() == b"confined"
    except GuestAgentForbids:
        return _by_settings(inside)
    commands = with_fields(_ask(inside, "info").get("supported_commands"), "name")
    disabled = {command["name"] for command in commands if not command.get("enabled")}
    # A program has just run, so only a freeze can have disabled guest-exec.
    if "guest-exec" not in disabled and disabled.intersection(NEEDED):
        return _by_settings(inside)
    return _problem("SELinux keeps its guest agent from installing updates", _PERMISSIVE) if is_confined else None


def _by_settings(inside: VmExec) -> Problem:
    commands = ",".join(NEEDED)
    if str(_ask(inside, "get-osinfo").get("id")) in _RED_HAT:
        steps = (
            f"add {commands} to --allow-rpcs in /etc/sysconfig/qemu-ga, or remove them from its list of blocked RPCs; "
            f"run 'systemctl restart qemu-guest-agent'; and {_PERMISSIVE}"
        )
    else:
        steps = (
            f"remove {commands} from block-rpcs, or add them to allow-rpcs, in /etc/qemu/qemu-ga.conf or in the "
            "options of the service qemu-guest-agent; then restart that service"
        )
    return _problem("The settings of its guest agent forbid programs or files", steps)


def _problem(cause: str, steps: str) -> Problem:
    reason = (
        f"{cause}. To have it patched, as root in the VM: {steps}. "
        "Whoever may use its guest agent through Proxmox VE can then run any command in it as root."
    )
    return Problem(Outcome.NO_GUEST_AGENT, reason, end=StepEnd.AGENT_RESTRICTED)


def _ask(inside: VmExec, command: str) -> dict[str, Any]:
    """Return the result of a command that the agent may forbid too; then it is empty."""
    with suppress(ProxmoxError):
        result = inside.api.get(f"{inside.guest().path}/agent/{command}")["result"]
        if isinstance(result, dict):
            return result
    return {}
