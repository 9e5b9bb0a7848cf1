"""Check that the mounts of a container answer before it is frozen, and will be there when it starts again."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from nanny_ops.errors import MachineError, ProxmoxError, SnapshotImpossible
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.proxmox.bind_mounts.config import BindMount
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.redaction import masked_text

#: Seconds for the mounts to answer; sleeping disks have to spin up.
SECONDS = 45
#: What begins the note of a source that only the running container still had.
LOST = "not "
#: Opens and syncs each mount, as the freeze will. An error does no harm, only a wait: the last line names its mount.
_OPEN_EACH = """
while read -r _ path type _; do
    case $type in proc | sysfs | tmpfs | devtmpfs | devpts | cgroup* | mqueue | fuse.lxcfs | overlay) continue ;; esac
    path=$(printf %s "$path" | sed 's/\\\\040/ /g')
    printf '%s\\n' "$path"
    if [ -d "$path" ]; then stat -f "$path"; sync -f "$path"; fi >/dev/null
done </proc/self/mounts
exit 0
"""
#: Prints the device of a path, and the mount that has it. The dot wakes an automount.
_DESCRIBE = '{ stat -L -c %d "$1/." || stat -L -c %d "$1"; } && findmnt -rn -o TARGET,FSTYPE --target "$1"'
_DEVICE_IF_MOUNTED = r"""sed 's/\\040/ /g' /proc/self/mounts | grep -qF " $1 " && stat -L -c %d "$1" """


def check_responsive(target: Target) -> None:
    """Raise SnapshotImpossible if a mount of a running container stalls, which would keep it frozen."""
    query = Query(argv=["sh", "-c", _OPEN_EACH, "open-mounts"], seconds=SECONDS, max_output=256 * 1024)
    (result,) = run_queries(target, [query])
    if result.code == 0:
        return
    last = plain(masked_text(result.output.strip().rpartition("\n")[2]))[:200]
    subject = f"The mount {last}" if last.startswith("/") else "A mount"
    raise SnapshotImpossible(
        f"{subject} of the container does not answer, so a snapshot would keep it frozen.", is_offline=True
    )


def note(target: Target, mounts: Sequence[BindMount]) -> dict[str, str]:
    """Return by source the mount of the node that has it.

    A container keeps a disk that the node has unmounted. What the node has in its place is then noted as wrong.
    """
    bound = [mount for mount in mounts if not mount.is_device]
    queries = [Query(argv=["sh", "-c", _DEVICE_IF_MOUNTED, "device", mount.path], seconds=SECONDS) for mount in bound]
    noted = {}
    for mount, inside in zip(bound, run_queries(target, queries), strict=True):
        device, place = _describe(mount.source)
        if inside.code == 0 and inside.output.strip() not in ("", device) and not _is_own_mount(mount.source, place):
            noted[mount.source] = LOST + place
        elif place:
            noted[mount.source] = place
    return noted


def check_mounted(noted: Mapping[str, str]) -> None:
    """Raise ProxmoxError unless each source is where :func:`note` has found it."""
    for source, expected in noted.items():
        place = _describe(source)[1]
        is_right = LOST + place != expected if expected.startswith(LOST) else place == expected
        if not place or not is_right:
            raise ProxmoxError(
                f"{source} is not mounted on the node as before, or does not answer, so the container would start "
                "without its data. Mount it again."
            )


def _is_own_mount(source: str, place: str) -> bool:
    """Return whether a source is a mount point or on a share, which get another device when they are mounted again."""
    point, _, kind = place.partition(" ")
    return point.replace("\\x20", " ") == source.rstrip("/") or kind.startswith(("nfs", "cifs", "smb", "ceph", "fuse"))


def _describe(source: str) -> tuple[str, str]:
    """Return the device of a path of the node, and the mount that has it; both are empty if it cannot be read."""
    with suppress(MachineError):  # a program, since a dead share would block this process for good
        result = run(["sh", "-c", _DESCRIBE, "sh", source], timeout=SECONDS)
        if result.exit_code == 0:  # of mounts on top of each other, the last one counts
            lines = result.stdout.decode("utf-8", "replace").splitlines()
            return lines[0], lines[-1]
    return "", ""
