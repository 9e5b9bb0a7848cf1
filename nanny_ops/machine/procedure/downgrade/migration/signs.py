"""Find the signs that the updates of a patch have migrated data, and compare that data after their downgrade.

The list of data files from before the patch lies beside the baseline, so that a later task can compare with it too.
A service may convert its data at a later start, so each patch and downgrade also compares with the guest's last list.

Only a failed patch blames updates that are not named like the data folder or its program. Elsewhere, a false alarm
would forbid the downgrade that repairs the guest, while a missed sign leaves the data in the kept state.
No sign is complete: a server that converts its tables in place and logs nothing shows none.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath
from urllib.parse import quote

import msgspec

from nanny_ops.machine.procedure.downgrade import record_file
from nanny_ops.machine.procedure.downgrade.migration import changes, data_files
from nanny_ops.machine.procedure.downgrade.migration.data_files import Folder, Listing
from nanny_ops.machine.procedure.downgrade.record import FOLDER as RECORDS
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.health.baseline import FOLDER, BaselineStore
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import JobFacts
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol import downgrade, updater
from nanny_ops.protocol.downgrade import Downgrade, RecentUpdate
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import SavedEvidence
from nanny_ops.protocol.text.redaction import masked_text

#: A line that reports a migration. "No migrations to apply" and "migration 12 is missing" do not.
_LOGGED = re.compile(
    r"\b(migrat(ed|ing)|(appl(ied|ying)|running) (\w+ )?migration|"
    r"(upgrad|convert)(ed|ing) (the )?(database|schema|tables?|data))\b",
    re.IGNORECASE,
)
_DENIED = re.compile(r"\b(no|not|nothing|never|already|0)\b", re.IGNORECASE)
#: The scripts of packages also migrate their settings, which a downgrade does not destroy.
_ABOUT_DATA = re.compile(r"\b(data(base)?s?|schema|tables?)\b", re.IGNORECASE)
#: A line after which the output is that of another package, or of none.
_STEP = re.compile(
    r"(?:Setting up|Unpacking) ([^\s:]+)|Preparing to unpack|Processing triggers|nanny-note "
    # dnf and zypper name a package with its version and architecture, and apk with its version and script.
    r"|.{0,200}?(?:scriptlet|Installing): (\S+)-[^\s-]+-[^\s-]+\.\w|.{0,9}Executing (\S+)-[^\s-]+-r\d+\.|\["
)
#: Programs whose names say nothing about the owner of a folder.
_INTERPRETER = re.compile(r"(python|perl|php|ruby|node|java|bash|dash|sh|sleep)\b")
#: Letters that two names need to have in common.
MIN_STEM = 3
_BEFORE_DOWNGRADE = "data-before-downgrade.json"


@dataclass(frozen=True)
class Comparison:
    """The data after a downgrade: as in ``changes.Shrinkage``, with the sources whose data looks destroyed."""

    #: False if one of the three lists is missing.
    is_complete: bool
    compared: int = 0
    smaller: list[str] = field(default_factory=list)
    destroyed: list[str] = field(default_factory=list)
    owners: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class _Look:
    """The last list of a guest's data files."""

    listing: Listing = field(default_factory=dict)
    #: The last search, and the updates that it has reinstalled and not downgraded again.
    search_id: str = ""
    reinstalled: list[str] = field(default_factory=list)


def note_before(context: JobContext) -> None:
    """List the data files before a job installs updates; a failure of that is none of the job."""
    with suppress(OSError):  # an unneeded list is removed with the old baselines at the latest
        needed = [one.order_id for one in BaselineStore.of(context).all_of(context.job.vmid)]
        needed += [one.update.patch_id for one in Record.of(context).read()]
        pattern = _path(context, "*")
        for path in set(pattern.parent.glob(pattern.name)) - {_path(context, one) for one in needed}:
            path.unlink()
    if (listing := _look(context)) is not None:
        _write(context, _path(context, context.job.job_id), listing)


def after_patch(context: JobContext, stdout: bytes) -> None:
    """Record the signs at the end of a patch that has kept its updates; a failure of that is none of the job."""
    facts = context.journal.facts
    if context.job.dry_run or not context.plan.save_packages or facts.downgrade_runs or facts.rolled_back:
        return
    try:
        updates = [one.update for one in Record.of(context).read() if one.update.patch_id == context.job.job_id]
        if updates and context.job.vmid is not None and not facts.out_of_sight:
            _look(context, {one.source for one in updates})
        mark(context, updates, _printed_by(updates, stdout))
    except OSError as error:
        context.log(error)
        context.notes.append(f"The signs of a migration could not be recorded: {error.strerror}.")


def before_downgrade(context: JobContext) -> Listing | None:
    """Look for signs again, and keep the present list of a guest for :func:`after_downgrade`."""
    if context.job.vmid is None:
        return None
    order, last = context.plan.downgrade, _last_look(context)
    # In its patch, the faulty update may have kept a service from starting, and so from converting its data.
    listing = _look(context, last.reinstalled if order is not None and order.search_id == last.search_id else ())
    if listing is not None:
        _write(context, context.directory / _BEFORE_DOWNGRADE, listing)
    return listing


def note_step(context: JobContext, order: Downgrade) -> None:
    """Remember which updates a search has reinstalled after this step."""
    if context.job.vmid is not None:
        last = _last_look(context)
        earlier = last.reinstalled if last.search_id == order.search_id else []
        _store(context, _Look(last.listing, order.search_id, sorted({*earlier, *order.restore} - {*order.packages})))


def record(context: JobContext, patch_id: str, stdout: bytes) -> None:
    """Mark the updates of a failed patch that show a sign, before they are downgraded. Raises OSError."""
    facts = context.journal.facts
    updates = [entry.update for entry in Record.of(context).read() if entry.update.patch_id == patch_id]
    now = before_downgrade(context)
    suspect = facts.suspects[0].name if facts.suspects else ""
    found = dict.fromkeys(_likely(updates, suspect), logged(facts.evidence)) | _printed_by(updates, stdout)
    for path, before in (_read(_path(context, patch_id)) or {}).items():
        if now is not None and (sign := changes.conversion(path, before, now.get(path, Folder()))):
            found |= dict.fromkeys(_owners(facts, path, before, updates, suspect), sign)
    mark(context, updates, found)


def mark(context: JobContext, updates: Sequence[RecentUpdate], by_source: Mapping[str, str]) -> None:
    """Add signs to the node's record, after which only the admin can have those updates downgraded. Raises OSError."""
    by_key = {(one.source, one.patch_id): by_source.get(one.source) for one in updates}

    def marked(entry: Entry) -> Entry:
        sign = by_key.get((entry.update.source, entry.update.patch_id))
        return replace(entry, update=replace(entry.update, migration=sign)) if sign else entry

    Record.of(context).change(marked)


def printed(stdout: bytes) -> dict[str, str]:
    """Return a sentence for each package whose installation has reported a migration."""
    found: dict[str, str] = {}
    package = ""
    for line in stdout.decode("utf-8", "replace").splitlines():
        if step := _STEP.match(line):
            package = next(filter(None, step.groups()), "")
        elif package and _reports_migration(line) and _ABOUT_DATA.search(line):
            found.setdefault(package, f'The installation of {package} says: "{plain(masked_text(line)).strip()[:200]}"')
    return found


def logged(evidence: Sequence[SavedEvidence]) -> str:
    """Return a sentence on the first line since the patch that reports a migration; empty without one."""
    for item in (one for one in evidence if one.kind == "log"):
        for line in item.text.splitlines():
            if _reports_migration(line):
                return f'The log of {item.subject} says: "{line.strip()[:200]}"'
    return ""


def folders_of(context: JobContext, updates: Sequence[RecentUpdate]) -> Listing | None:
    """Return the folders that may hold the data of some updates, as before their downgrade; None if unknown."""
    listing = _read(context.directory / _BEFORE_DOWNGRADE)
    if listing is None:
        return None
    facts = context.journal.facts
    # A crashed program is in no list.
    known = {path: one for path, one in (_before_patch(context, updates) or {}).items() if one.programs}
    named = {path: replace(one, programs=known.get(path, one).programs) for path, one in listing.items()}
    return {path: one for path, one in named.items() if one.files and _owners(facts, path, one, updates)}


def after_downgrade(context: JobContext, updates: Sequence[RecentUpdate]) -> Comparison:
    """Compare the data of downgraded updates with its state before the downgrade."""
    folders = folders_of(context, updates)
    if folders is None or (now := data_files.read(context) if folders else {}) is None:
        return Comparison(is_complete=False)
    lists = _before_patch(context, updates)
    first = lists or {}
    found = {
        path: changes.shrinkage(first.get(path, one), one, now.get(path, Folder())) for path, one in folders.items()
    }
    harmed = [path for path, one in found.items() if one.destroyed]
    return Comparison(
        is_complete=lists is not None,
        compared=sum(one.compared for one in found.values()),
        smaller=[name for one in found.values() for name in one.smaller],
        destroyed=[name for one in found.values() for name in one.destroyed],
        owners=[source for path in harmed for source in _owners(context.journal.facts, path, folders[path], updates)],
    )


def _look(context: JobContext, fresh: Collection[str] = ()) -> Listing | None:
    """List the data files, and mark the updates whose data has been converted since the last list.

    The ``fresh`` sources were installed just after that list, so any conversion counts against them.
    """
    if (now := data_files.read(context)) is None:
        return None  # the last list stays the one to compare with
    last = _last_look(context)
    try:
        newest = {one.update.source: one for one in reversed(Record.of(context).read())}
        updates, found = [one.update for one in newest.values() if not one.downgraded], dict[str, str]()
        for path, before in last.listing.items():
            after = now.get(path, Folder())
            early, late = changes.conversion(path, before, after), changes.later_conversion(before, after)
            for source in namesakes(path, after if after.programs else before, updates) if early or late else ():
                found[source] = found.get(source) or (early if source in fresh else "") or late
        mark(context, updates, found)
    except OSError as error:
        context.log(error)
    else:
        _store(context, replace(last, listing=now))
    return now


def _last_look(context: JobContext) -> _Look:
    with suppress(OSError, msgspec.DecodeError):
        return msgspec.json.decode(_look_path(context).read_bytes(), type=_Look)
    return _Look()


def _store(context: JobContext, look: _Look) -> None:
    try:
        record_file.write(_look_path(context), msgspec.json.encode(look))
    except OSError as error:
        context.log(error)
        context.notes.append("The list of data files could not be stored, so a migration may go unnoticed.")


def _look_path(context: JobContext) -> Path:
    """Return the file of the last list; a search that an earlier release has begun has its list there too."""
    return context.directory.parent.parent / RECORDS / f"{context.job.vmid}.search-data"


def _printed_by(updates: Sequence[RecentUpdate], stdout: bytes) -> dict[str, str]:
    return {one.source: sign for name, sign in printed(stdout).items() for one in downgrade.named(updates, [name])}


def _reports_migration(line: str) -> bool:
    return bool(_LOGGED.search(line)) and not _DENIED.search(line)


def namesakes(path: str, folder: Folder, updates: Sequence[RecentUpdate]) -> list[str]:
    """Return the sources that are named like a folder or one of its programs."""
    words = _words(path, folder)
    names: Mapping[str, list[str]] = {one.source: [one.source, *(its.name for its in one.packages)] for one in updates}
    exact = [source for source, own in names.items() if not set(own).isdisjoint(words)]
    return exact or [source for source, own in names.items() if _are_alike(own, words)]


def _words(path: str, folder: Folder) -> list[str]:
    return [PurePosixPath(path).name, *(name for name in folder.programs if not _INTERPRETER.match(_stem(name)))]


def _owners(
    facts: JobFacts, path: str, folder: Folder, updates: Sequence[RecentUpdate], suspect: str = ""
) -> list[str]:
    """Return the sources whose data a folder may hold: by its name and its programs, or else the likely ones.

    Those are blamed for the folder of a failed service, and for one outside /var/lib, whose name an admin has chosen.
    No package is likely if the main ``suspect`` is an application, and the folder and all its programs have its name.
    """
    if found := namesakes(path, folder, updates):
        return found
    words = _words(path, folder)
    if all(updater.as_package(word) == suspect for word in words):
        return []
    evidence = facts.breakdown.evidence if facts.breakdown else facts.evidence
    failed = [item.subject for item in evidence if item.kind == "status"]
    return _likely(updates, suspect) if _are_alike(failed, words) or not path.startswith("/var/lib/") else []


def _likely(updates: Sequence[RecentUpdate], suspect: str) -> list[str]:
    """Return the source of the main suspect, or all sources if that is none of the updates."""
    return [one.source for one in downgrade.named(updates, [suspect]) or updates]


def _are_alike(names: Sequence[str], others: Sequence[str]) -> bool:
    """Return whether a name begins like one of the others, as ``mariadb-server`` and ``mariadbd`` do."""
    stems = [[stem for stem in map(_stem, some) if len(stem) >= MIN_STEM] for some in (names, others)]
    return any(one.startswith(other) or other.startswith(one) for one in stems[0] for other in stems[1])


def _stem(name: str) -> str:
    return re.split("[^a-z]", name.lower(), maxsplit=1)[0]


def _before_patch(context: JobContext, updates: Sequence[RecentUpdate]) -> Listing | None:
    """Return the list from before the first patch of some updates that has one."""
    patch_ids = dict.fromkeys(one.patch_id for one in sorted(updates, key=lambda one: one.installed_at))
    return next((found for one in patch_ids if (found := _read(_path(context, one))) is not None), None)


def _path(context: JobContext, patch_id: str) -> Path:
    name = f"{context.job.vmid}.data-{quote(patch_id, safe='*')}.json"  # the sender of an order chooses the ID
    return context.directory.parent.parent / FOLDER / name


def _read(path: Path) -> Listing | None:
    with suppress(OSError, msgspec.DecodeError):
        return msgspec.json.decode(path.read_bytes(), type=Listing)
    return None


def _write(context: JobContext, path: Path, listing: Listing) -> None:
    try:
        path.parent.mkdir(mode=0o700, exist_ok=True)
        atomic_file.replace(path, msgspec.json.encode(listing))
    except OSError as error:  # nothing is compared then, and the report says so
        context.log(error)
