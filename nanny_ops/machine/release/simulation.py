"""Ask a target's own package manager what the next release would change, with private sources and indexes."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Literal

from nanny_ops.machine.release import apt_files, apt_sources
from nanny_ops.machine.release.apt_files import AptFiles, FileChange
from nanny_ops.machine.release.apt_sources import Edit, Repository
from nanny_ops.machine.release.shell import FOLDER, Rows, first, run_script
from nanny_ops.machine.targets.target import Target
from nanny_ops.patch_scripts import assembled

#: Time limit of one round in seconds, and the number of rounds: as written, with Debian's aliases, with what must stay.
SECONDS, ROUNDS = 480, 3
#: The scripts that set up an apt with the new sources.
PRIVATE_APT = (assembled.FOLDER / "proxy.sh", apt_files.EDIT, FOLDER / "private_apt.sh")
_PARTS = (*PRIVATE_APT, FOLDER / "simulation.sh")


@dataclass(frozen=True)
class Move:
    """Two releases of Debian, by codename and by number."""

    old: str
    new: str
    old_number: str
    new_number: str

    @property
    def default_releases(self) -> dict[str, str]:
        """Return the new name for each name by which ``APT::Default-Release`` may mean the old release."""
        return dict.fromkeys((self.old, "stable", "oldstable"), self.new) | {self.old_number: self.new_number}


@dataclass(frozen=True)
class ReleaseFile:
    """What a repository says of itself; ``signature`` is in base64."""

    origin: str
    codename: str
    signature: str

    @property
    def is_debian(self) -> bool:
        """Return whether it is a suite of Debian's own archive."""
        return self.origin in ("Debian", "Debian Backports")


@dataclass(frozen=True)
class Simulation:
    """The last round: the changed files, the sources that they give, and apt's answer."""

    files: dict[str, FileChange]
    #: The repositories after the change, with the Release file of each that answered.
    repositories: dict[Repository, ReleaseFile | None]
    #: The repositories that stay as they are, since their new suite could not be fetched, with apt's reason.
    kept: dict[Repository, str]
    rows: Rows
    #: The repository that takes the place of each present one.
    moved: dict[Repository, Repository] = field(default_factory=dict)
    #: The arguments of :data:`PRIVATE_APT` that give these sources.
    arguments: tuple[str, ...] = ()

    @property
    def installs(self) -> list[str]:
        """Return the packages that would be installed or upgraded."""
        return self.rows.get("install", [])

    @property
    def removals(self) -> list[str]:
        """Return the packages that would be removed, less those that come back with ``t64`` in their name."""
        renamed = {_stem(name) for name in self.installs if "t64" in name}
        return sorted(name for name in self.rows.get("remove", []) if _stem(name) not in renamed)

    @property
    def download_bytes(self) -> int | None:
        """Return the size of the packages; None if apt did not tell it."""
        size = first(self.rows, "download")
        return int(size) if size.isdecimal() and len(size) < 15 else None

    def offered(self, repository: Repository, when: Literal["old", "new"]) -> set[str]:
        """Return the installed packages that a repository has, by the guest's own indexes or by the new ones."""
        names = set[str]()
        for place, _, packages in (row.partition("\t") for row in self.rows.get(f"{when}_offer", [])):
            uri, _, component = place.partition(" ")
            if Repository.of(uri, "").uri == repository.uri and component.startswith(f"{repository.suite}/"):
                names.update(packages.split())
        return names


def simulate(target: Target, files: AptFiles, move: Move, default_release: str) -> Simulation:
    """Simulate the upgrade; a round is repeated if its answers change which sources move. Raises MachineError."""
    setting = f'Default-Release "{default_release}"'
    release = apt_sources.edited(setting, apt_sources.default_release_edits(setting, move.default_releases))
    kept, aliases = dict[Repository, str](), set[Repository]()
    for _ in range(ROUNDS):
        changes = changes_of(files, move, kept, aliases)
        arguments = (release.split('"')[1], *apt_files.arguments(changes))
        rows = run_script(target, _PARTS, *arguments, seconds=SECONDS)
        moved = _moved(files, changes)
        found = _release_files(rows)
        result = Simulation(
            changes, {new: found.get(new.folder) for new in moved.values()}, kept, rows, moved, arguments
        )
        missing = {old: error_of(rows, new) for old, new in moved.items() if old != new and new.folder not in found}
        debian = {
            old
            for old, new in moved.items()
            if apt_sources.is_alias(new.suite) and new.folder in found and found[new.folder].is_debian
        }
        if "malformed" in rows or (missing.keys() <= kept.keys() and debian <= aliases):
            break
        kept, aliases = kept | missing, aliases | debian
    return result


def error_of(rows: Rows, repository: Repository) -> str:
    """Return apt's first error about a repository; empty if there is none."""
    names = (f"{repository} ", f"{repository.folder}/")
    errors = (line.removeprefix("E: ") for line in rows.get("refresh", []) if any(name in line for name in names))
    return " ".join(next(errors, "").split())


def changes_of(
    files: AptFiles, move: Move, kept: Collection[Repository] = (), aliases: Collection[Repository] = ()
) -> dict[str, FileChange]:
    """Return the files that change, by path."""
    edits: dict[str, list[Edit]] = {path: [] for path in files.sources}
    for entry in files.entries:
        edits[entry.path] += apt_sources.source_edits(entry, move.old, move.new, kept=kept, aliases=aliases)
    for path, text in files.pins.items():
        edits[path] = apt_sources.pin_edits(text, move.old, move.new)
    for path, text in files.settings.items():
        edits[path] = apt_sources.default_release_edits(text, move.default_releases)
    texts = files.sources | files.pins | files.settings
    return {path: FileChange(texts[path], some) for path, some in edits.items() if some}


def _moved(files: AptFiles, changes: dict[str, FileChange]) -> dict[Repository, Repository]:
    """Map each repository to the one that takes its place."""
    after = AptFiles(
        {path: changes[path].after if path in changes else text for path, text in files.sources.items()}, {}, {}
    )
    return {
        old: new
        for before, entry in zip(files.entries, after.entries, strict=True)
        for old, new in zip(before.repositories, entry.repositories, strict=True)
    }


def _release_files(rows: Rows) -> dict[str, ReleaseFile]:
    fields = (row.split("\t") for row in rows.get("repository", []))
    return {Repository.of(some[0], "").uri: ReleaseFile(*some[1:]) for some in fields if len(some) == 4}


def _stem(name: str) -> str:
    """Return a library's name without the suffixes of transitions: libaio1t64 and libaio1 have the same."""
    bare, _, architecture = name.partition(":")
    return f"{bare.replace('t64', '').removesuffix('v5').rstrip('abcdg')}:{architecture}"
