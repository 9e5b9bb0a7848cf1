"""Space and inodes of file systems, and what uses them."""

import re
import shlex
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from posixpath import dirname

from nanny_ops.diagnosis.measure import Bytes, Probe, Share, ratio
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.diagnosis.sources.mount_table import Mount, fstab, is_below, mount_of, mount_points, mounts, statfs
from nanny_ops.diagnosis.sources.process_table import ALL, identify, open_files
from nanny_ops.diagnosis.sources.proxmox_api import storages
from nanny_ops.diagnosis.sources.recent_logs import logged, path_in
from nanny_ops.diagnosis.survey import Output, Pending, Survey, optional

#: Usage from which a file system is searched for what fills it.
CROWDED = 0.85
MAX_SEARCHED = 4
MAX_DELETED = 120
FILES_PER_COMMAND = 30


@dataclass(kw_only=True)
class DiskSpace:
    """A writable file system; what uses its space is only measured when it is nearly full."""

    mount: str
    size: Bytes
    available: Bytes
    used: Share
    inodes_used: Share
    growth: Bytes | None = None
    #: The growth as a share of what was available.
    filling: Share | None = None
    largest: str = ""
    largest_size: Bytes | None = None
    unexplained: Share | None = None
    #: Mount points on it, below which files can be hidden.
    covered: str = ""
    writer: str = ""
    crowded_directory: str = ""
    crowded_files: int | None = None
    deleted_file: str = ""
    deleted_size: Bytes | None = None
    deleted_share: Share | None = None
    holder: str = ""
    unit: str = ""
    unmounted_path: str = ""
    storage: str = ""
    kernels: int | None = None
    error: str = ""


def disk_space(survey: Survey) -> Iterator[DiskSpace]:
    """Measure each file system, the fullest first."""
    measured = []
    for mount, output in statfs(survey):
        with survey.part():
            if not output.ok:
                survey.skip(f"{mount.path}: {output.failure}")
            elif not mount.read_only and (space := _space(mount, output)).size:
                measured.append((mount, output, space))
    measured.sort(key=lambda entry: -max(entry[2].used, entry[2].inodes_used))
    for mount, output, space in measured[:MAX_SEARCHED]:
        searches = [_find_largest, _find_deleted, _find_mapped] if space.used >= CROWDED else []
        searches += [_find_crowded] if space.inodes_used >= CROWDED else []
        for search in (*searches, _find_error):
            with suppress(Pending), survey.part():  # the searches share their steps
                search(survey, space)
        with suppress(Pending), survey.part():
            if searches and (later := survey.run(output.command, reading=2)).ok:
                space.growth = space.available - _space(mount, later).available
                space.filling = ratio(space.growth, space.available)
    kernels = survey.run("ls -d /boot/vmlinuz-*").findall("^/boot/")
    for _, _, space in measured:
        space.kernels = len(kernels) if is_below(space.mount, "/boot") else None
        yield space


def _space(mount: Mount, output: Output) -> DiskSpace:
    block, total, free, available, inodes, free_inodes = map(int, output.text.split()[:6])
    return DiskSpace(
        mount=mount.path,
        size=block * total,
        available=block * available,
        used=ratio(total - free, total - free + available),
        inodes_used=ratio(inodes - free_inodes, inodes),
    )


def _holds(survey: Survey, space: DiskSpace, path: str) -> bool:
    own, other = mount_of(survey, space.mount), mount_of(survey, path)
    return own is not None and other is not None and own.device == other.device


def _find_error(survey: Survey, space: DiskSpace) -> None:
    lines = logged(survey, error_causes.DISK_FULL)
    space.error = next((str(line) for line in lines if _holds(survey, space, path_in(line.text) or space.mount)), "")


def _find_largest(survey: Survey, space: DiskSpace) -> None:
    """Follow the largest entry down the tree while it makes up a large part of its directory."""
    output = survey.run(f"du -a -x -k {shlex.quote(space.mount)} | sort -r -n | head -n 80")
    survey.excuse(output)  # a large tree takes longer on any machine
    sizes = {path: int(size) * 1024 for size, path in output.findall(r"^(\d+)\t(/.*)$")}
    if not sizes:
        survey.skip(f"what fills {space.mount}: {output.failure}")
        return
    path = space.mount
    while children := [child for child in sizes if dirname(child) == path and child != path]:
        # The installed system is often the largest part of a small root, and never what filled it.
        child = max(children, key=lambda entry: sizes[entry] / (8 if entry == "/usr" else 1))
        if path != "/" and sizes[child] < 0.4 * sizes.get(path, 0):
            break
        path = child
    space.largest, space.largest_size = path, sizes.get(path)
    if space.mount in sizes:
        space.unexplained = max(0.0, space.used - ratio(sizes[space.mount], space.size))
        inner = [m.path for m in mounts(survey) if m.path != space.mount and _holds(survey, space, dirname(m.path))]
        space.covered = ", ".join(path for path in inner if not _holds(survey, space, path) and path != "/run")
    if re.fullmatch(r"[\w./-]+", path):
        writers = open_files(survey, f"^l.w.* {path}(/|$)")
        space.writer = identify(survey, writers[0][0])[0] if writers else ""
    _find_storage(survey, space)


def _find_storage(survey: Survey, space: DiskSpace) -> None:
    """Check whether the data is in a storage, or in a directory where another file system should be mounted."""
    expected = [*fstab(survey), *re.findall(r"^/mnt/pve/[^/]+", space.largest)]
    for storage in (optional(storages, survey) or []) if survey.scope.type == "node" else []:
        if (path := storage.get("path")) and is_below(space.largest, path):
            space.storage = storage["storage"]
            if storage.get("is_mountpoint") or (space.mount == "/" and path.startswith(("/mnt/", "/media/"))):
                expected.append(path)
    absent = [path for path in expected if path not in mount_points(survey)]
    space.unmounted_path = next((p for p in absent if is_below(space.largest, p) and is_below(p, space.mount)), "")


def _find_deleted(survey: Survey, space: DiskSpace) -> None:
    files = {
        f"/proc/{pid}/fd/{descriptor}": (pid, target.removesuffix(" (deleted)"))
        for pid, descriptor, target in open_files(survey, "[(]deleted[)]$")
        if not target.startswith("/memfd:") and _holds(survey, space, target)
    }
    # Workers inherit their parent's files: each name is measured before any is measured twice.
    first = {files[link][1]: link for link in sorted(files, key=files.__getitem__, reverse=True)}
    links = list(dict.fromkeys([*first.values(), *files]))[:MAX_DELETED]
    outputs = [
        survey.run(f"stat -L -c '%n %i %b %B' {' '.join(links[start : start + FILES_PER_COMMAND])}")
        for start in range(0, len(links), FILES_PER_COMMAND)
    ]
    by_inode: dict[str, tuple[int, str]] = {}
    for output in outputs:
        for link, inode, blocks, block in output.findall(r"^(/proc/\S+) (\d+) (\d+) (\d+)$"):
            by_inode.setdefault(inode, (int(blocks) * int(block), link))
    if by_inode:
        pid, space.deleted_file = files[max(by_inode.values())[1]]
        space.holder, space.unit = identify(survey, pid)
        space.deleted_size = sum(size for size, _ in by_inode.values())
        space.deleted_share = ratio(space.deleted_size, space.size)


def _find_mapped(survey: Survey, space: DiskSpace) -> None:
    """Explain invisible data by deleted files that are mapped into memory, for which no descriptor need be open."""
    if not space.unexplained or space.unexplained < 0.05:
        return
    output = survey.run(f"grep -s -H ' (deleted)$' {ALL}/maps | grep -v -E ' /(memfd:|SYSV|dev/)' | head -n 400")
    mappings = output.findall(r"^/proc/(\d+)/maps:(\w+)-(\w+) \S+ \S+ \S+ \d+ +(/.*) \(deleted\)$")
    own = [(int(end, 16) - int(start, 16), path, int(pid)) for pid, start, end, path in mappings]
    size, path, pid = max((entry for entry in own if _holds(survey, space, entry[1])), default=(0, "", 0))
    # A mapping can be larger than its file.
    size = min(size, int(space.unexplained * space.size))
    if size > 2 * (space.deleted_size or 0):
        space.deleted_file, space.deleted_size, space.deleted_share = path, size, ratio(size, space.size)
        space.holder, space.unit = identify(survey, pid)


def _find_crowded(survey: Survey, space: DiskSpace) -> None:
    """Find the deepest directory that holds most of the files."""
    output = survey.run(
        f"find {shlex.quote(space.mount)} -xdev | grep -a -o '^.*/' | uniq -c | sort -r -n | head -n 400"
    )
    survey.excuse(output)  # a large tree takes longer on any machine
    counts: Counter[str] = Counter()
    for count, directory in output.findall(r"^ *(\d+) (/.{1,400})/$"):
        while directory.strip("/") and not (space.mount == "/" and is_below(directory, "/usr/share")):
            counts[directory] += int(count)
            directory = dirname(directory)
    if not counts:
        survey.skip(f"what takes the inodes of {space.mount}: {output.failure}")
        return
    most = max(counts.values())
    space.crowded_directory = max((path for path, count in counts.items() if count > most / 2), key=len)
    space.crowded_files = counts[space.crowded_directory]


PROBES = (Probe("disk_space", "disk space", DiskSpace, disk_space, normal="{mount} {used} (inodes {inodes_used})"),)
