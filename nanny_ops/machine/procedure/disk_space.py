"""Check that a target has the disk space that every upgrade needs: blocks, inodes, and writable file systems.

The patch script checks the space for the planned packages (``patch_scripts/room.sh``). This check is cheap and runs
before snapshots and hooks. It also tells the script of a storage that has less room than the guest's ``df`` shows.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from nanny_ops.errors import ProgramMissing
from nanny_ops.machine.procedure import appliance
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.targets.target import Lxc
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

#: Directories for packages, and for kernels on machines that have their own.
PLACES, BOOT = ("/", "/usr", "/var"), ("/boot", "/boot/efi")
#: MiB and inodes that every upgrade needs.
MIN_MIB, MIN_INODES = 200, 1000
#: The same for boot file systems; an upgrade without a kernel writes at most a boot loader or an initramfs there.
MIN_BOOT_MIB, MIN_BOOT_INODES = {"/boot": 16, "/boot/efi": 5}, 20
#: Time limit of a query in seconds.
SECONDS = 30
#: The file in the guest from which ``room.sh`` takes the free KiB of the guest's storage.
STORAGE_FREE = "/run/nanny-ops-storage-free"
#: The folder of saved packages. Their room counts as free, since ``saved.sh`` removes them if a patch needs it.
SAVED_PACKAGES = "/var/cache/nanny-saved-packages"
#: Reads everything in one call, since each call into a container takes almost a second: blocks, inodes, mounts, and
#: whether a package manager's hook remounts read-only file systems, or a tool replaces the whole root. It also
#: tells whether the target is an appliance, and whether Docker runs, which spares further calls.
QUERY = f"""rm -f {STORAGE_FREE}
df -Pk "$@"
echo '== inodes'; df -Pi "$@"
echo '== mounts'; cat /proc/self/mounts
echo '== remount'; grep -rlsi remount /etc/apt /etc/pacman.d/hooks /etc/dnf /etc/yum
ls -d /run/ostree-booted /usr/sbin/transactional-update
echo '== saved'; [ -d {SAVED_PACKAGES} ] && du -sk {SAVED_PACKAGES} && df -Pk {SAVED_PACKAGES}
echo '== appliance'
{appliance.QUERY}
echo '== docker'; grep -lsx dockerd /proc/[0-9]*/comm
"""


@dataclass(frozen=True)
class Shortage:
    """A mount point and what it lacks, worded as the end of a sentence."""

    place: str
    lacks: str


def check_space(context: JobContext) -> str:
    """Check that the target has disk space for packages.

    Raises StepFailed or MachineError, and Skip if the free space is unknown.
    """
    if context.job.dry_run:
        raise Skip("A dry run needs no disk space.")
    places = PLACES if isinstance(context.target, Lxc) else PLACES + BOOT
    sections = _split_sections(_run(context, ["sh", "-c", QUERY, "sh", *places]))
    appliance.refuse(context, sections.get("appliance", ""))  # first, since its root may be read-only or full
    if context.job.images is not None and "docker" in sections:
        context.remember(has_docker=bool(sections["docker"].strip()))
    # Query separately what is missing in the output.
    free = _parse_df(sections.get("blocks", "")) or _parse_df(_run(context, ["df", "-Pk", *places]))
    if not free:
        raise Skip("The free disk space is unknown.")
    inodes = _parse_df(sections.get("inodes", "")) or _parse_df(_run(context, ["df", "-Pi", *places]))
    read_only = () if sections.get("remount", "").strip() else _read_only(free, sections.get("mounts", ""))
    usable = _with_saved_packages(free, sections.get("saved", ""))
    for short in (*_too_small(usable), *_too_few(inodes), *read_only):
        message = f"On {context.target_name} {short.place} {short.lacks}; nothing was changed."
        raise StepFailed(Outcome.DISK_FULL, message, says_unchanged=True, end=StepEnd.NO_WAY_BACK)
    rooms = {place: left for place, (_, left) in free.items() if place not in BOOT}
    place, least = min(rooms.items(), key=lambda room: room[1], default=("/", 0))
    if storage_free := context.journal.facts.storage_free:
        _run(context, ["sh", "-c", 'echo "$1" >"$2"', "sh", str(storage_free // 1024), STORAGE_FREE])
        return f"{least // 1024} MiB are free on {place}, and {storage_free >> 20} MiB on its storage."
    return f"{least // 1024} MiB are free on {place}."


def _run(context: JobContext, argv: Sequence[str]) -> str:
    """Run a program in the target and return its output. Raises StepFailed if it hangs, Skip if it cannot start."""
    try:
        result = context.target.command(argv, SECONDS)
    except ProgramMissing as error:
        raise Skip(f"The free disk space cannot be read: {error.message}") from error
    if result.timed_out:
        message = f"In {context.target_name} no program responds; a backup may have frozen it."
        raise StepFailed(Outcome.TARGET_STOPPED, message, end=StepEnd.NOT_RUNNING)
    return result.stdout.decode("utf-8", "replace")


def _split_sections(text: str) -> dict[str, str]:
    """Split the output of :data:`QUERY` at its headings."""
    first, *others = text.split("\n== ")
    return {"blocks": first, **{name: output for name, _, output in (part.partition("\n") for part in others)}}


def _parse_df(text: str) -> dict[str, tuple[int, int]]:
    """Return total and free amount by mount point from the output of ``df -P``."""
    usage = {}
    for line in text.splitlines()[1:]:
        words = line.split(maxsplit=5)
        if len(words) == 6 and words[5].startswith("/") and _is_number(words[1]) and _is_number(words[3]):
            usage[words[5]] = int(words[1]), max(0, int(words[3]))
    return usage


def _is_number(word: str) -> bool:
    """Check for an integer; free space is negative if only root's reserve is left."""
    return word.removeprefix("-").isdigit()


def _with_saved_packages(free: dict[str, tuple[int, int]], output: str) -> dict[str, tuple[int, int]]:
    """Add the saved packages to the free KiB of their file system; ``output`` is that of ``du``, and then of ``df``."""
    usage, _, table = output.partition("\n")
    kib = usage.partition("\t")[0]
    if not kib.isdecimal():
        return free
    return free | {
        place: (total, left + int(kib)) for place, (total, left) in _parse_df(table).items() if place in free
    }


def _too_small(free: dict[str, tuple[int, int]]) -> Iterator[Shortage]:
    for place, (_, kib) in free.items():
        wanted = MIN_BOOT_MIB.get(place, MIN_MIB)
        if kib // 1024 < wanted:
            more = "; old kernels there can be removed" if place == "/boot" else ""
            yield Shortage(place, f"has {kib // 1024} MiB left, but {wanted} MiB are required{more}")


def _too_few(inodes: dict[str, tuple[int, int]]) -> Iterator[Shortage]:
    for place, (total, left) in inodes.items():
        wanted = MIN_BOOT_INODES if place in BOOT else MIN_INODES
        if total > 0 and left < wanted:  # btrfs, vfat and others report 0 inodes
            yield Shortage(place, f"has {left} inodes left, but {wanted} are required")


def _read_only(free: dict[str, tuple[int, int]], mounts: str) -> Iterator[Shortage]:
    """Find read-only file systems, except boot file systems: few upgrades write there, and the script checks those."""
    options = {words[1]: words[3].split(",") for line in mounts.splitlines() if len(words := line.split()) >= 4}
    for place in free:
        if place not in BOOT and "ro" in options.get(place, []):
            yield Shortage(place, "is mounted read-only")
