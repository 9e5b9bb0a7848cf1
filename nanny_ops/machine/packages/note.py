"""Parse the notes that a patch script prints beside its list of changes: lines ``nanny-note {"kind": ...}`` on stdout.

=================  ===================================================================================================
kind               further keys
=================  ===================================================================================================
``left``           name, old_version, version, why, security (true, false or null); docs/reference/patch-scripts.md
``conffile``       path of a new configuration file saved beside one that an administrator changed
``lock``           pid, name of the process that held the package manager's lock when the script gave up
``interrupted``    what: remains of an interrupted transaction; repaired: true or false; known: true if the run
                   has found all of them, and has gone on beside them
``failed``         name of a package that dpkg could not install; version, if it was not unpacked; one line of its
                   output; decisive: true for the line that names the cause
``not_refreshed``  repository whose index could not be fetched
``no_network``     no further keys: the run has installed nothing, since it could not reach its repositories
``changed``        no further keys: the run may have changed something, though its list is empty
``reboot``         required: true, false or null; why: list of texts
``service``        name of a service that uses files that were replaced; why it was left; packages of those files
``restarted``      name of a service that was restarted
``untested``       name of a package that is installed though no canary got its version
``installed``      rows: some of the installed packages, see :mod:`nanny_ops.protocol.installed`
``inventory``      digest, count, manager, architecture, kernel, kernel_build, in_container, processes_read
``changelog_text`` text: a piece of a kernel's changelog, compressed with gzip and encoded in base64
``changelog``      package, version, release, is_running, is_installed, boots_next and unread of the kernel that those
                   pieces belong to; it comes before ``inventory``
``profile``        stage: before or after; rows: some of the target's profile, see ``patch_scripts/profile.sh``
``kernel``         running, newest
``warning``        text of a problem that did not stop the run; it is added to the report's notes. With code,
                   subject and package it is also a :class:`Caution`
``system``         id, version, name and, if os-release has it, support_end: the last day of support
``appliance``      name of the kind of appliance that the target is; the script has changed nothing, and exits with 3
``saved``          name, source, old_version, version, origin and sha256 of a package that is saved for a downgrade
``not_saved``      the same with why in place of sha256
``saved_file``     name and old_version of a saved package that is still there; installed: its version now
``pin_file``       no further keys: the target has pins of ``patch_scripts/pins.sh``
``pinned``         name and version of a pin, which the target's own package manager obeys
``hold``           pattern of a hold among them; state: pinned if the package manager obeys it, else unpinned
``offered``        name and version of each update of a package that has several
``refused``        text that says why a downgrade has changed nothing
``docker``         no further keys: a Docker engine runs, so the agent lists its projects
``repairs``        no further keys: the prepared repairs of a release upgrade have run
``ended``          how: partial, blocked, quarantined, disk_full or untested; else any exit code but 0 is a failure;
                   by: restarts, if nothing else has made it partial
=================  ===================================================================================================

Unknown kinds and invalid lines are ignored, since the script may be newer than this agent or written by others.
"""

import base64
import json
import re
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from nanny_ops.diagnosis.profile import MAX_ROWS
from nanny_ops.machine.packages import kernel_changelog
from nanny_ops.protocol.downgrade import ReplacedPackage
from nanny_ops.protocol.installed import MAX_KERNELS, MAX_PACKAGES, MAX_ROW, InstalledReport, KernelChangelog
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import (
    MAX_LEFT,
    MAX_OBSTACLES,
    MAX_PATHS,
    MAX_STEPS,
    Caution,
    Interrupted,
    LockHolder,
    PatchReport,
    RemainingPackage,
    StaleService,
    System,
)
from nanny_ops.protocol.pins import MAX_PINS, as_pin, is_exact, is_pattern

#: Prefix of a note.
MARK = b"nanny-note {"
#: Maximum size of a note in bytes, and maximum number of notes.
MAX_NOTE, MAX_NOTES = 16 * 1024, 20_000
#: Maximum number of characters of a name or version, of a path or repository, and of a keyword.
NAME, PATH, WORD = 255, 4096, 64

Ended = Literal["", "partial", "blocked", "quarantined", "disk_full", "untested"]
Record = dict[str, Any]
_FOR_THE_JOB = (
    "ended", "ended_by_restarts", "rows", "profiles", "has_docker", "has_run_repairs", "failed",
    "leaves_half_installed", "has_no_network", "may_have_changed", "has_updaters",
    "saved", "saved_files", "refusal", "offered", "changelog_parts", "kernels",
)  # fmt: skip
#: Maximum number of failed packages, and of lines for each.
MAX_FAILED, MAX_LINES = 5, 40
#: Maximum size of a changelog in bytes, after decompression.
MAX_CHANGELOG = 1024 * 1024
_NAME_OR_VERSION = re.compile(r"([A-Za-z0-9][A-Za-z0-9._+:~^-]*)?")


@dataclass
class FailedPackage:
    """A package that dpkg could not install, with the end of its output and the decisive line of that."""

    name: str
    version: str
    lines: list[str] = field(default_factory=list)
    line: str = ""


@dataclass(frozen=True)
class Saved:
    """A package that a run was about to replace; the checksum is empty unless its old version is saved."""

    source: str
    package: ReplacedPackage
    sha256: str
    #: Whether the update is from a repository of Proxmox for the target's release, other than those of Ceph.
    is_from_proxmox: bool = False


@dataclass
class Notes:
    """The notes of one run; of kinds that occur once, the last note counts."""

    left: list[RemainingPackage] = field(default_factory=list)
    conffiles: list[str] = field(default_factory=list)
    lock: LockHolder | None = None
    interrupted: Interrupted | None = None
    not_refreshed: list[str] = field(default_factory=list)
    reboot_required: bool | None = None
    reboot_why: list[str] = field(default_factory=list)
    services: list[str] = field(default_factory=list)
    stale: list[StaleService] = field(default_factory=list)
    restarted: list[str] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    installed: InstalledReport | None = None
    #: Installed packages so far; the note ``inventory`` comes after them.
    rows: list[str] = field(default_factory=list)
    #: The pieces of the next changelog, and the kernels so far; the note ``inventory`` comes after them too.
    changelog_parts: list[str] = field(default_factory=list)
    kernels: list[KernelChangelog] = field(default_factory=list)
    #: The rows of the target's profile, by stage.
    profiles: dict[str, list[str]] = field(default_factory=dict)
    kernel_running: str = ""
    kernel_newest: str = ""
    kernel_installed: str = ""
    system: System | None = None
    appliance: str = ""
    #: Warnings.
    notes: list[str] = field(default_factory=list)
    cautions: list[Caution] = field(default_factory=list)
    #: Result that the script reports, if it is neither success nor failure.
    ended: Ended = ""
    #: Whether it is partial only because services were not running right after their restart.
    ended_by_restarts: bool = False
    has_docker: bool = False
    has_updaters: bool = False
    #: Whether the prepared repairs of a release upgrade have run.
    has_run_repairs: bool = False
    failed: list[FailedPackage] = field(default_factory=list)
    #: Whether ``interrupted`` names remains that are not repaired, and that the run has not merely gone on beside.
    leaves_half_installed: bool = False
    has_no_network: bool = False
    may_have_changed: bool = False
    saved: dict[str, Saved] = field(default_factory=dict)
    #: For the name and the version of each saved package: the version that is installed.
    saved_files: dict[tuple[str, str], str] = field(default_factory=dict)
    refusal: str = ""
    #: Entries ``name=version``; ``pins`` is None without a pin file.
    pins: list[str] | None = None
    offered: list[str] = field(default_factory=list)
    pinned_holds: dict[str, bool] = field(default_factory=dict)

    def recovered(self) -> "Notes":
        """Return the notes as they are once the services that seemed not to start again have come back."""
        late = [service.name for service in self.stale if service.why == "failed"]
        stale = [service for service in self.stale if service.name not in late]
        services = [name for name in self.services if name not in late]
        return replace(self, stale=stale, services=services, restarted=[*self.restarted, *late])

    def report(self) -> PatchReport:
        """Return a report with these notes; the caller adds steps, probes, protection and further notes."""
        values = {name: value for name, value in vars(self).items() if name not in _FOR_THE_JOB}
        return PatchReport(**values)


def read(stdout: bytes) -> Notes:
    """Parse the notes in a script's output."""
    notes = Notes()
    for record in _records(stdout):
        kind = record.get("kind")
        reader = _READERS.get(kind) if isinstance(kind, str) else None
        if reader is not None:
            reader(notes, record)
    return notes


def _records(stdout: bytes) -> Iterator[Record]:
    seen = 0
    for line in stdout.split(b"\n"):
        if not line.startswith(MARK) or len(line) > MAX_NOTE:
            continue
        seen += 1
        if seen > MAX_NOTES:
            return
        try:
            record = json.loads(line[len(MARK) - 1 :].decode("utf-8", "replace"))
        except (ValueError, RecursionError):
            continue
        if isinstance(record, dict):
            yield record


def _text(record: Record, key: str, max_length: int) -> str:
    value = record.get(key)
    return plain(value)[:max_length] if isinstance(value, str) else ""


def _left(notes: Notes, record: Record) -> None:
    name = _text(record, "name", NAME)
    if name and len(notes.left) < MAX_LEFT:
        old, new = _text(record, "old_version", NAME), _text(record, "version", NAME)
        why, flag = _text(record, "why", WORD), record.get("security")
        security = flag if isinstance(flag, bool) else None
        needs, removes = (_text(record, key, NAME).split()[:MAX_OBSTACLES] for key in ("needs", "removes"))
        notes.left.append(
            RemainingPackage(
                name=name,
                old_version=old,
                version=new,
                why=why,
                security=security,
                pinned_by=_text(record, "pinned_by", NAME),
                needs=needs,
                removes=removes,
            )
        )


def _lock(notes: Notes, record: Record) -> None:
    pid = record.get("pid")
    if not isinstance(pid, int) or isinstance(pid, bool) or not 0 < pid < 2**31:
        pid = 0
    notes.lock = LockHolder(pid=pid, name=_text(record, "name", NAME))


def _interrupted(notes: Notes, record: Record) -> None:
    notes.interrupted = Interrupted(what=_text(record, "what", PATH), repaired=record.get("repaired") is True)
    notes.leaves_half_installed = not notes.interrupted.repaired and record.get("known") is not True


def _failed(notes: Notes, record: Record) -> None:
    name, line = _text(record, "name", NAME), _text(record, "line", PATH)
    package = next((one for one in notes.failed if one.name == name), None)
    if package is None:
        if not name or len(notes.failed) >= MAX_FAILED:
            return
        package = FailedPackage(name, _text(record, "version", NAME))
        notes.failed.append(package)
    if len(package.lines) < MAX_LINES:
        package.lines.append(line)
    if record.get("decisive") is True and not package.line:
        package.line = line


def _reboot(notes: Notes, record: Record) -> None:
    required, cause = record.get("required"), record.get("why")
    notes.reboot_required = required if isinstance(required, bool) else None
    reasons = cause if isinstance(cause, list) else []
    notes.reboot_why = [plain(reason)[:NAME] for reason in reasons if isinstance(reason, str)][:MAX_PATHS]


def _kernel(notes: Notes, record: Record) -> None:
    notes.kernel_running, notes.kernel_newest = _text(record, "running", NAME), _text(record, "newest", NAME)
    notes.kernel_installed = _text(record, "installed", NAME)


def _system(notes: Notes, record: Record) -> None:
    values = {key: _text(record, key, NAME) for key in ("id", "version", "name")}
    notes.system = System(**values, support_end=_text(record, "support_end", WORD))


def _service(notes: Notes, record: Record) -> None:
    name, why = _text(record, "name", NAME), _text(record, "why", WORD)
    if not name or len(notes.stale) >= MAX_PATHS or any(service.name == name for service in notes.stale):
        return
    packages = [package[:NAME] for package in _text(record, "packages", PATH).split()][:MAX_PATHS]
    notes.stale.append(StaleService(name=name, packages=packages, why=why))
    if name != "init":  # only a reboot helps it, and the note ``reboot`` says so
        notes.services.append(name)


def _installed(notes: Notes, record: Record) -> None:
    rows = record.get("rows")
    if isinstance(rows, list):
        notes.rows += [plain(row)[:MAX_ROW] for row in rows if isinstance(row, str)][: MAX_PACKAGES - len(notes.rows)]


def _profile(notes: Notes, record: Record) -> None:
    stage, rows = record.get("stage"), record.get("rows")
    if (stage == "before" or stage == "after") and isinstance(rows, list):
        known = notes.profiles.setdefault(stage, [])
        known += [row for row in rows if isinstance(row, str)][: MAX_ROWS - len(known)]


def _inventory(notes: Notes, record: Record) -> None:
    count = record.get("count")
    notes.installed = InstalledReport(
        digest=_text(record, "digest", WORD),
        count=count if type(count) is int and 0 <= count < 2**31 else 0,
        manager=_text(record, "manager", WORD),
        architecture=_text(record, "architecture", WORD),
        kernel=_text(record, "kernel", NAME),
        kernel_build=_text(record, "kernel_build", NAME),
        in_container=record.get("in_container") is True,
        processes_read=record.get("processes_read") is True,
        rows=notes.rows,
        kernels=notes.kernels,
    )


def _changelog_text(notes: Notes, record: Record) -> None:
    notes.changelog_parts.append(_text(record, "text", MAX_NOTE))


def _changelog(notes: Notes, record: Record) -> None:
    packed, notes.changelog_parts = "".join(notes.changelog_parts), []
    if len(notes.kernels) >= MAX_KERNELS:
        return
    unread, fixes = _text(record, "unread", NAME), []
    try:
        fixes = [] if unread else kernel_changelog.fixes(_unpacked(packed))
    except (ValueError, zlib.error):
        unread = "the changelog is damaged or too large"
    notes.kernels.append(
        KernelChangelog(
            package=_text(record, "package", NAME),
            version=_text(record, "version", WORD),
            release=_text(record, "release", NAME),
            is_running=record.get("is_running") is True,
            is_installed=record.get("is_installed") is True,
            boots_next=record.get("boots_next") is True,
            fixes=fixes,
            unread=unread,
        )
    )


def _unpacked(packed: str) -> str:
    """Return a changelog. Raises ValueError or zlib.error unless it is whole: a missing piece may revert a fix."""
    unpacker = zlib.decompressobj(wbits=16 + zlib.MAX_WBITS)
    text = unpacker.decompress(base64.b64decode(packed), MAX_CHANGELOG)
    if not unpacker.eof:
        raise ValueError("The changelog is cut off.")
    return text.decode(errors="replace")


def _warning(notes: Notes, record: Record) -> None:
    text = _text(record, "text", PATH)
    if not text or text in notes.notes or len(notes.notes) >= MAX_STEPS:
        return
    notes.notes.append(text)
    if code := _text(record, "code", WORD):
        subject = _text(record, "subject", NAME)
        notes.cautions.append(Caution(code=code, subject=subject, package=_text(record, "package", NAME), text=text))


def _saved(notes: Notes, record: Record) -> None:
    name, source, old, new, sha256 = words = [
        _text(record, key, NAME) for key in ("name", "source", "old_version", "version", "sha256")
    ]
    if not (name and source and (old or new) and all(map(_NAME_OR_VERSION.fullmatch, words))):  # they become arguments
        return
    package = ReplacedPackage(
        name=name,
        old_version=old,
        version=new,
        from_distribution=record.get("origin") == "distribution",
        not_saved="" if record["kind"] == "saved" else _text(record, "why", WORD) or "failed",
    )
    notes.saved[name] = Saved(source, package, sha256, is_from_proxmox=record.get("origin") == "proxmox")


def _saved_file(notes: Notes, record: Record) -> None:
    name, version, installed = (_text(record, key, NAME) for key in ("name", "old_version", "installed"))
    notes.saved_files[name, version] = installed


def _pin_file(notes: Notes, _record: Record) -> None:
    notes.pins = []


def _pinned(notes: Notes, record: Record) -> None:
    if notes.pins is not None:
        _add_version(notes.pins, record)


def _hold(notes: Notes, record: Record) -> None:
    pattern = _text(record, "pattern", NAME)
    if is_pattern(pattern) and len(notes.pinned_holds) < MAX_PINS:
        notes.pinned_holds[pattern] = record.get("state") == "pinned"


def _offered(notes: Notes, record: Record) -> None:
    _add_version(notes.offered, record)


def _add_version(pins: list[str], record: Record) -> None:
    pin = as_pin(_text(record, "name", NAME), _text(record, "version", NAME))
    if is_exact(pin) and len(pins) < MAX_PINS:
        pins.append(pin)


def _refused(notes: Notes, record: Record) -> None:
    notes.refusal = _text(record, "text", PATH)


def _appliance(notes: Notes, record: Record) -> None:
    notes.appliance = _text(record, "name", WORD)


def _docker(notes: Notes, _record: Record) -> None:
    notes.has_docker = True


def _updaters(notes: Notes, _record: Record) -> None:
    notes.has_updaters = True


def _repairs(notes: Notes, _record: Record) -> None:
    notes.has_run_repairs = True


def _no_network(notes: Notes, _record: Record) -> None:
    notes.has_no_network = True


def _changed(notes: Notes, _record: Record) -> None:
    notes.may_have_changed = True


def _ended(notes: Notes, record: Record) -> None:
    how = record.get("how")
    if how == "partial" or how == "blocked" or how == "quarantined" or how == "disk_full" or how == "untested":
        notes.ended, notes.ended_by_restarts = how, record.get("by") == "restarts"


def _appender(attribute: str, key: str, max_length: int) -> Callable[[Notes, Record], None]:
    """Return a reader that adds a text to a list, without duplicates."""

    def add(notes: Notes, record: Record) -> None:
        values: list[str] = getattr(notes, attribute)
        text = _text(record, key, max_length)
        if text and len(values) < MAX_PATHS and text not in values:
            values.append(text)

    return add


_READERS: dict[str, Callable[[Notes, Record], None]] = {
    "left": _left,
    "conffile": _appender("conffiles", "path", PATH),
    "lock": _lock,
    "interrupted": _interrupted,
    "failed": _failed,
    "not_refreshed": _appender("not_refreshed", "repository", PATH),
    "reboot": _reboot,
    "service": _service,
    "restarted": _appender("restarted", "name", NAME),
    "untested": _appender("untested", "name", NAME),
    "installed": _installed,
    "inventory": _inventory,
    "changelog_text": _changelog_text,
    "changelog": _changelog,
    "profile": _profile,
    "kernel": _kernel,
    "system": _system,
    "warning": _warning,
    "appliance": _appliance,
    "saved": _saved,
    "not_saved": _saved,
    "saved_file": _saved_file,
    "pin_file": _pin_file,
    "pinned": _pinned,
    "hold": _hold,
    "offered": _offered,
    "refused": _refused,
    "docker": _docker,
    "updaters": _updaters,
    "no_network": _no_network,
    "changed": _changed,
    "repairs": _repairs,
    "ended": _ended,
}
