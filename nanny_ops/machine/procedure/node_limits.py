"""What a node cannot run in a container. The container does not see that, so its patch script is told in ``--node``.

``patch_scripts/node.sh`` keeps back the packages that would not work.
"""

import re
from pathlib import Path

from nanny_ops.machine.procedure.job_context import JobContext

#: The line by which a script says that it has the option ``--node``.
NODE_MARK = b"\n# nanny-ops: node\n"
DPKG_STATUS = Path("/var/lib/dpkg/status")
#: The first versions of pve-container that start a release, in Proxmox VE 8 and 9.
FIRST_TO_START = {("debian", "13"): ((5, 3, 1), (6, 0, 10)), ("ubuntu", "26.04"): ((5, 3, 3), (6, 0, 12))}
#: The first versions of lxc-pve whose AppArmor profile lets a current runc start containers, in Proxmox VE 8 and 9.
FIRST_FOR_RUNC = ((6, 0, 0, 2), (6, 0, 5, 2))


def options(context: JobContext) -> list[str]:
    """Return the option for the script of a job; none unless its target is a container and its node has limits."""
    if context.job.vmid is None or NODE_MARK not in context.job.script:
        return []
    try:
        config = (context.pmxcfs / "lxc" / f"{context.job.vmid}.conf").read_text(errors="replace")
    except OSError:
        config = ""
    try:
        status = DPKG_STATUS.read_text(errors="replace")
    except OSError:  # the health check and the rollback remain
        status = ""
    found = limits(status, config)
    return [f"--node={','.join(found)}"] if found else []


def limits(status: str, config: str) -> list[str]:
    """Return the limits of a node with this status file of dpkg, for a container with this configuration file."""
    current = config.partition("\n[")[0]  # its snapshots follow
    settings = dict(re.findall(r"^([a-z0-9_.]+)\s*[:=]\s*(.*?)\s*$", current, re.MULTILINE))
    lxc = _version(status, "lxc-pve")
    container = _version(status, "pve-container")
    found = []
    in_8, in_9 = FIRST_FOR_RUNC
    first = in_8 if lxc < (6, 0, 1) else in_9
    if lxc and lxc < first and settings.get("lxc.apparmor.profile", "generated") == "generated":
        found.append("old-lxc")
    if container and container < first_to_start(container, ("debian", "13")) and settings.get("ostype") != "unmanaged":
        found.append("old-pve-container")
    if "ostype" in settings and "rootfs" in settings and not re.search("nesting=(1|on|yes|true)", current):
        found.append("no-nesting")
    return found


def first_to_start(installed: tuple[int, ...], release: tuple[str, str]) -> tuple[int, ...]:
    """Return the first version of pve-container that starts a release, in the series of the installed one."""
    in_8, in_9 = FIRST_TO_START[release]
    return in_8 if installed < (6,) else in_9


def _version(status: str, package: str) -> tuple[int, ...]:
    """Return the numbers of a package's version; empty if dpkg does not know it."""
    found = re.search(rf"^Package: {package}\n(?:.+\n)*?Version: (.+)", status, re.MULTILINE)
    return tuple(int(number) for number in re.findall(r"\d+", found[1])) if found else ()
