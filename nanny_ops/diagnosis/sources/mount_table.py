"""Read the mounts, and query each separately, since a hung one would hang df."""

import re
import shlex
from dataclasses import dataclass

from nanny_ops.diagnosis.survey import Output, Survey, Unchecked, shared

MAX_MOUNTS = 40
_MOUNTINFO = "grep -v -E ' /(var/lib|run)/docker/' /proc/self/mountinfo"
_WITHOUT_DATA = re.compile(
    r"proc|sysfs|cgroup2?|dev(?:pts|tmpfs)|mqueue|bpf|pstore|binfmt_misc|fusectl|fuse\.lxcfs|rpc_pipefs|nfsd|iso9660|udf"
    r"|(?:auto|config|debug|trace|security|selinux|hugetlb|efivar|ns|ram|root|squash|ero)fs"
)
_INTERNAL = re.compile(
    r"/(?:proc|sys|dev(?!/shm)|run/(?:credentials|host|systemd|netns)|var/lib/(?:docker|containers|kubelet)/.+)(?:/.*)?"
)


@dataclass(frozen=True, kw_only=True)
class Mount:
    """A line of mountinfo; ``device`` is major:minor, ``root`` the directory of the file system that is mounted."""

    path: str
    device: str
    root: str
    type: str
    source: str
    options: list[str]
    superblock_options: list[str]

    @property
    def remote(self) -> bool:
        """Return whether it is served by a remote server or a user-space program."""
        return self.type.startswith(("nfs", "cifs", "smb", "ceph", "fuse", "9p", "glusterfs", "virtiofs"))

    @property
    def read_only(self) -> bool:
        """Return whether writes are refused; after an error, ext4 on new kernels still reports rw."""
        return bool({"ro", "emergency_ro", "shutdown"} & {*self.options, *self.superblock_options})


def unescape(path: str) -> str:
    """Decode the octal escapes of mountinfo and fstab."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), path)


@shared
def mounts(survey: Survey) -> list[Mount]:
    """Return the visible mounts that hold data: the root, then remote ones, then the rest. Raises Unchecked."""
    output = survey.run(_MOUNTINFO).require()
    lines = output.findall(r"^\d+ \d+ (\S+) (\S+) (/\S*) (\S+) .*?- (\S+) (\S*) (\S+)$")
    if not lines:
        raise Unchecked("the list of mounts is unreadable")
    table = {
        path: Mount(
            path=unescape(path),
            device=device,
            root=root,
            type=kind,
            source=unescape(source),
            options=options.split(","),
            superblock_options=superblock.split(","),
        )
        for device, root, path, options, kind, source, superblock in lines
    }
    kept = [m for m in table.values() if not _WITHOUT_DATA.fullmatch(m.type) and not _INTERNAL.fullmatch(m.path)]
    return sorted(kept, key=lambda mount: (mount.path != "/", not mount.remote, mount.root != "/", len(mount.path)))


def mount_points(survey: Survey) -> set[str]:
    """Return the paths of all mounts, including those without data."""
    return {unescape(path) for path in survey.run(_MOUNTINFO).require_whole().findall(r"^(?:\S+ ){4}(/\S*)")}


def statfs(survey: Survey) -> list[tuple[Mount, Output]]:
    """Request block size, total, free and available blocks, total and free inodes of each file system."""
    distinct: dict[tuple[str, bool], Mount] = {}
    for mount in mounts(survey):
        distinct.setdefault((mount.device, mount.read_only), mount)
    if len(distinct) > MAX_MOUNTS:
        survey.skip(f"only {MAX_MOUNTS} of {len(distinct)} file systems were queried")
    selected = sorted(distinct.values(), key=lambda mount: mount.path.lower() not in f"/ {survey.question}")
    return [
        (m, survey.run(f"timeout 5 stat -f -c '%S %b %f %a %c %d' {shlex.quote(m.path)}"))
        for m in selected[:MAX_MOUNTS]
    ]


def is_below(path: str, directory: str) -> bool:
    """Return whether a path is a directory or lies in it."""
    return f"{path}/".startswith(directory.rstrip("/") + "/")


def mount_of(survey: Survey, path: str) -> Mount | None:
    """Return the mount that holds a path."""
    return max((m for m in mounts(survey) if is_below(path, m.path)), key=lambda m: len(m.path), default=None)


def fstab(survey: Survey) -> dict[str, list[str]]:
    """Return the options in /etc/fstab by mount point."""
    entries = survey.run("cat /etc/fstab").findall(r"^[ \t]*[^#\s]+[ \t]+(/\S*[^\s:]|/)[ \t]+\S+[ \t]+(\S+)")
    return {unescape(path).rstrip("/") or "/": options.split(",") for path, options in entries}
