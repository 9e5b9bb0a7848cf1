"""Mounts that hang, are missing, are read-only or have an unmapped owner."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.diagnosis.sources.counters import extract, known_time
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.mount_table import Mount, fstab, mount_of, mount_points, mounts, statfs
from nanny_ops.diagnosis.sources.named_objects import belongs_to_system, denied_path
from nanny_ops.diagnosis.sources.process_table import processes
from nanny_ops.diagnosis.sources.proxmox_api import guest_devices
from nanny_ops.diagnosis.sources.question_focus import focus, is_named
from nanny_ops.diagnosis.sources.recent_logs import kernel_lines, logged, path_in
from nanny_ops.diagnosis.sources.unit_table import is_system
from nanny_ops.diagnosis.survey import Output, Survey, optional

#: The owner that the kernel shows for an ID outside a user namespace's map.
OVERFLOW_ID = 65534
MAX_PATHS = 8
_LOCAL = re.compile(r"ext[234]|xfs|btrfs|zfs|f2fs|vfat|tmpfs|overlay")
_BROKEN = "(Transport endpoint is not connected|Socket not connected|Stale file handle|Host is down|Input/output error)"


@dataclass(kw_only=True)
class MountState:
    """A mount; ``state`` is ok, hung, broken or missing, ``configured`` is rw, ro or empty."""

    mount: str
    state: str
    type: str = ""
    source: str = ""
    server: str = ""
    read_only: bool = False
    forced_read_only: bool = False
    bind_only: bool = False
    configured: str | None = ""
    error: str = ""
    kernel_error: str = ""


@dataclass(kw_only=True)
class Access:
    """The owner of a mount point, or of a path to which a program was denied access."""

    path: str
    owner: int
    mode: str
    unmapped: bool
    world_writable: bool
    root_id: int
    denials: int
    error: str
    #: It is a program of the system, or a folder that all programs share.
    system: bool = False
    #: The question is about the program or the path, or about no other service.
    concerned: bool = True


def mount_state(survey: Survey) -> Iterator[MountState]:
    """Measure each mount, and each entry of fstab that is not mounted."""
    queries = statfs(survey)
    # If no mount responds, the access to the machine itself is slow.
    reachable = any(output.ok for _, output in queries)
    # On a busy machine any command may time out once. The kernel answers for a local file system from memory.
    doubtful = [(m, output) for m, output in queries if output.timed_out and reachable and not _LOCAL.fullmatch(m.type)]
    again = {mount.path: survey.run(output.command, reading=2) for mount, output in doubtful}
    for mount, first in queries:
        output = again.get(mount.path, first)
        if output.ran or (output.timed_out and mount.path in again):
            survey.excuse(first)
            survey.excuse(output)
            yield _state(survey, mount, output)
        else:
            survey.skip(f"{mount.path}: {output.failure}")
    mounted = mount_points(survey)
    for path, options in fstab(survey).items():
        if path not in mounted and not {"noauto", "sw", "x-systemd.automount"} & set(options):
            errors = logged(survey, rf"{re.escape(path)}\b")
            yield MountState(mount=path, state="missing", error=next(map(str, errors), ""))


def _state(survey: Survey, mount: Mount, output: Output) -> MountState:
    error = extract(_BROKEN, output.text)
    state = "hung" if output.timed_out else "broken" if error else "ok"
    measure = MountState(mount=mount.path, state=state, type=mount.type, source=mount.source, error=error)
    if state != "ok":
        stopped = [
            p for p in (optional(processes, survey) or {}).values() if p.state == "T" and mount.path in p.command
        ]
        measure.server = stopped[0].label if stopped else extract(r"^//([^/]+)|^(.+):/", mount.source)
    if mount.read_only:
        measure.read_only = True
        measure.forced_read_only = "ro" not in mount.options
        measure.bind_only = "ro" in mount.options and "rw" in mount.superblock_options
        measure.configured = _configured(survey, mount)
        refusals = logged(survey, error_causes.READ_ONLY)
        own = [line for line in refusals if mount_of(survey, path_in(line.text) or mount.path) == mount]
        measure.error = str(own[0]) if own else error
        device = re.escape(mount.source.rpartition("/")[2])
        lines = optional(lambda s: kernel_lines(s, "target" if s.scope.type == "vm" else "node"), survey) or []
        errors = [line.text for line in lines if re.search(rf"(?i)error.*\b{device}\b", line.text)]
        measure.kernel_error = errors[-1] if errors else ""
    return measure


def _configured(survey: Survey, mount: Mount) -> str | None:
    devices = optional(lambda s: guest_devices(s, "mp"), survey)
    points = [value.split(",") for value in (devices or {}).values()]
    if mount.type == "overlay" and not any(option.startswith("upperdir") for option in mount.superblock_options):
        return "ro"
    options = fstab(survey).get(mount.path) or next((point for point in points if f"mp={mount.path}" in point), [])
    if not options:
        return None if devices is None else ""
    return "ro" if {"ro", "ro=1"} & set(options) else "rw"


def access(survey: Survey) -> Iterator[Access]:
    """Measure paths that programs were denied, and the mount points of an unprivileged container."""
    root_id = 0
    with survey.part():
        root_id = int(extract(r"^\s*0\s+(\d+)", survey.run("cat /proc/self/uid_map").require().text) or 0)
    denied: dict[str, list[LogLine]] = {}
    for line in logged(survey, "permission denied"):
        if (path := denied_path(line.text)) and not path.startswith(("/proc/", "/sys/", "/dev/")):
            denied.setdefault(path, []).append(line)
    shares = [mount.path for mount in optional(mounts, survey) or [] if root_id and not mount.read_only]
    named = re.findall(r"(?<!\S)/[\w./-]*\w", survey.question) if root_id else []
    paths = list(dict.fromkeys([*list(denied)[:MAX_PATHS], *named[:2], *shares[: 2 * MAX_PATHS]]))
    # A file that could not be created does not exist, so its directory is checked.
    outputs = [survey.run(f"stat -L -c '%u %g %a %n' {shlex.join([p, p.rpartition('/')[0] or '/'])}") for p in paths]
    times = {path: _inode_times(survey, path) for path in list(denied)[:MAX_PATHS]}
    errors: dict[tuple[str, str, str, str], list[str]] = {}
    for path, output in zip(paths, outputs, strict=True):
        if not output.ran:
            survey.skip(f"{path}: {output.failure}")
        for attributes in output.findall(r"^(\d+) (\d+) ([0-7]+) (/.*)$")[:1]:
            errors.setdefault(attributes, []).extend(_still_denied(survey, denied.get(path, []), times.get(path)))
    for (owner, group, mode, existing), lines in errors.items():
        group_writes = int(group) != OVERFLOW_ID and int(mode, 8) & 0o020
        yield Access(
            path=existing,
            owner=int(owner),
            mode=mode,
            unmapped=bool(root_id) and int(owner) == OVERFLOW_ID and not group_writes,
            world_writable=bool(int(mode, 8) & 0o002),
            root_id=root_id,
            system=belongs_to_system(existing),
            concerned=_is_concerned(survey, existing, lines),
            denials=len(lines),
            error=lines[0] if lines else "",
        )


def _is_concerned(survey: Survey, path: str, lines: list[str]) -> bool:
    asked = optional(focus, survey)
    if not asked or asked.open or not asked.units or survey.mentions(["denied", "permission", path]):
        return True
    sources = [line.partition(": ")[0] for line in lines]
    # Any application may be behind a site.
    behind = asked.web and not all(is_system(source.rpartition("/")[2]) for source in sources)
    return behind or any(is_named(survey, part) for name in (path, *sources) for part in name.split("/") if part)


def _inode_times(survey: Survey, path: str) -> Output:
    folders = map(str, PurePosixPath(path).parents[:-1][:12])
    return survey.run(f"stat -L -c '%Y %Z' {shlex.join([path, *folders])}")


def _still_denied(survey: Survey, lines: list[LogLine], times: Output | None) -> list[str]:
    """Return the denials, unless an owner or mode on the way to the path has changed since the last of them."""
    if times and times.timed_out:
        return []
    rows = times.findall(r"^(\d+) (\d+)$") if times else []
    # Writing changes both times; chown and chmod change only that of the inode.
    changed = max((int(inode) for content, inode in rows if int(inode) > int(content)), default=0)
    age = (known_time(survey) or 0) - changed
    mended = changed and all(line.age is not None and line.age > age + 1 for line in lines)
    return [] if mended else list(map(str, lines))


PROBES = (
    Probe("mount_state", "mounts", MountState, mount_state, absent="all that are mounted respond"),
    Probe(
        "access", "file permissions", Access, access, absent="no repeated denials in recent logs", relies_on=("logs",)
    ),
)
