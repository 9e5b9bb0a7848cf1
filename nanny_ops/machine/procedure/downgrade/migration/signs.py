"""Find the signs that the updates of a patch have migrated data, and compare that data after their downgrade.

The list of data files from before the patch lies beside the baseline, so that a later task can compare with it too.
No sign is complete: a server that converts its tables in place and logs nothing shows none.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath
from urllib.parse import quote

import msgspec

from nanny_ops.machine.procedure import remedy_state as state
from nanny_ops.machine.procedure.downgrade.migration import changes, data_files
from nanny_ops.machine.procedure.downgrade.migration.data_files import Folder, Listing
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.health.baseline import FOLDER, BaselineStore
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import JobFacts
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol import downgrade, updater
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import SavedEvidence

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


def note_before(context: JobContext) -> None:
    """List the data files before a job installs updates; a failure of that is none of the job."""
    checked = {_path(context, one.order_id) for one in BaselineStore.of(context).all_of(context.job.vmid)}
    pattern = _path(context, "*")
    for path in set(pattern.parent.glob(pattern.name)) - checked:
        with suppress(OSError):  # it is removed with the old baselines at the latest
            path.unlink()
    if (listing := data_files.read(context)) is not None:
        _write(context, _path(context, context.job.job_id), listing)


def has_both_lists(context: JobContext) -> bool:
    """Return whether :func:`record` could compare the data files with those before the patch."""
    return _read(context.directory / _BEFORE_DOWNGRADE) is not None and _before_patch(context) is not None


def record(context: JobContext, patch_id: str, stdout: bytes) -> None:
    """Mark the updates of a patch that show a sign in the node's record, and keep the present list. Raises OSError."""
    facts = context.journal.facts
    updates = [entry.update for entry in Record.of(context).read() if entry.update.patch_id == patch_id]
    now = data_files.read(context)
    if now is not None:
        _write(context, context.directory / _BEFORE_DOWNGRADE, now)
    suspect = facts.suspects[0].name if facts.suspects else ""
    found = dict.fromkeys(_likely(updates, suspect), logged(facts.evidence))
    for package, sign in printed(stdout).items():
        found |= dict.fromkeys((one.source for one in downgrade.named(updates, [package])), sign)
    for path, before in (_before_patch(context) or {}).items():
        if now is not None and (sign := changes.conversion(path, before, now.get(path, Folder()))):
            found |= dict.fromkeys(_owners(facts, path, before, updates, suspect), sign)
    mark(context, patch_id, found)


def mark(context: JobContext, patch_id: str, by_source: Mapping[str, str]) -> None:
    """Add signs to the node's record, after which only the admin can have those updates downgraded. Raises OSError."""

    def marked(entry: Entry) -> Entry:
        sign = by_source.get(entry.update.source) if entry.update.patch_id == patch_id else ""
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
            found.setdefault(package, f'The installation of {package} says: "{plain(line).strip()[:200]}"')
    return found


def logged(evidence: Sequence[SavedEvidence]) -> str:
    """Return a sentence on the first line since the patch that reports a migration; empty without one."""
    for item in (one for one in evidence if one.kind == "log"):
        for line in item.text.splitlines():
            if _reports_migration(line):
                return f'The log of {item.subject} says: "{line.strip()[:200]}"'
    return ""


def folders_of(context: JobContext, updates: Sequence[RecentUpdate]) -> Listing | None:
    """Return the folders that may hold the data of some updates, as :func:`record` saw them; None if it could not."""
    listing = _read(context.directory / _BEFORE_DOWNGRADE)
    if listing is None:
        return None
    facts = context.journal.facts
    # A crashed program is in no list.
    known = {path: one for path, one in (_before_patch(context) or {}).items() if one.programs}
    named = {path: replace(one, programs=known.get(path, one).programs) for path, one in listing.items()}
    return {path: one for path, one in named.items() if one.files and _owners(facts, path, one, updates)}


def after_downgrade(context: JobContext, updates: Sequence[RecentUpdate]) -> Comparison:
    """Compare the data of downgraded updates with its state before the downgrade."""
    folders = folders_of(context, updates)
    if folders is None or (now := data_files.read(context) if folders else {}) is None:
        return Comparison(is_complete=False)
    first = _before_patch(context) or {}
    found = {
        path: changes.shrinkage(first.get(path, one), one, now.get(path, Folder())) for path, one in folders.items()
    }
    harmed = [path for path, one in found.items() if one.destroyed]
    return Comparison(
        is_complete=has_both_lists(context),
        compared=sum(one.compared for one in found.values()),
        smaller=[name for one in found.values() for name in one.smaller],
        destroyed=[name for one in found.values() for name in one.destroyed],
        owners=[source for path in harmed for source in _owners(context.journal.facts, path, folders[path], updates)],
    )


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


def _before_patch(context: JobContext) -> Listing | None:
    return _read(_path(context, state.patch_id(context)))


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
