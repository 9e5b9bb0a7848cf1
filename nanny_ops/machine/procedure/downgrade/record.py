"""The node's own record of what its patches have replaced. Only root writes it, and only it can allow a downgrade.

An entry says what happened, not what is installed: a rollback may undo a patch, or a downgrade, at any time. So each
question comes with the versions that the target has now.

In a cluster, a guest's record is also kept in the private folder of the cluster file system. It so follows a migration
without passing through the control plane.
"""

import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Self

import msgspec

from nanny_ops.machine.procedure.downgrade import record_file
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.trust.policy import HOST
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.downgrade import MAX_UPDATES, RecentUpdate

#: Below the state directory.
FOLDER = "recent-updates"


@dataclass(frozen=True, kw_only=True)
class Entry:
    """One update, with what only the node needs to know of it."""

    update: RecentUpdate
    #: The SHA-256 of each saved package, by its name.
    checksums: dict[str, str] = field(default_factory=dict)
    #: What tells the target from a later guest with its VMID; see ``Profile.system``.
    system: str = ""
    #: The services that ran before the patch.
    services: list[str] = field(default_factory=list)
    #: For an image: each service that has got it, with the image that it had.
    images: list[ImageUpdate] = field(default_factory=list)
    #: The packages or services that a search has begun to downgrade, until they were seen with their update again.
    downgraded: list[str] = field(default_factory=list)
    #: The SHA-256 of each new version that a search has saved, by the name of its package.
    new_checksums: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class _Content:
    #: Counts the changes, so that the newer of two copies is known without comparing the clocks of nodes.
    serial: int = 0
    entries: list[Entry] = field(default_factory=list)


@dataclass(frozen=True)
class Record:
    """The record of one target: its file on this node, and the copy that a cluster shares."""

    own: Path
    shared: Path | None = None

    @classmethod
    def of(cls, context: JobContext) -> Self:
        """Return the record of a job's target. Raises OSError."""
        name = HOST if context.job.vmid is None else str(context.job.vmid)
        return cls(context.directory.parent.parent / FOLDER / name, record_file.shared_path(context))

    @classmethod
    def of_images(cls, context: JobContext) -> Self:
        """Return the record of its images, which has its own file. Raises OSError."""
        packages = cls.of(context)
        shared = packages.shared.with_suffix(".images") if packages.shared else None
        return cls(packages.own.with_suffix(".images"), shared)

    def read(self) -> list[Entry]:
        """Return the entries, the newest first. Raises OSError.

        While an update is downgraded, the updates that lead to its old versions are hidden: there is one step back.
        """
        found, versions, images = [], set[tuple[str, str]](), set[tuple[str, str]]()
        for entry in self._newest().entries:
            if entry.images:
                own = [one for one in entry.images if (image_key(one), one.image_id) not in images]
                found.append(replace(entry, images=own))
            elif versions.isdisjoint((one.name, one.version) for one in entry.update.packages if one.version):
                found.append(entry)
            versions.update(
                (one.name, one.old_version) for one in entry.update.packages if one.name in entry.downgraded
            )
            images.update(
                (key, one.old_image_id) for one in entry.images if (key := image_key(one)) in entry.downgraded
            )
        return found

    def change(self, changed: Callable[[Entry], Entry]) -> None:
        """Replace each entry by the result of a function. Raises OSError."""
        entries = self._newest().entries
        if (new := list(map(changed, entries))) != entries:
            self._write(new)

    def mark_downgraded(self, entries: Iterable[Entry]) -> None:
        """Note the packages or services of these entries as downgraded, before anything is changed. Raises OSError."""
        names = {
            (entry.update.source, entry.update.patch_id): list(map(image_key, entry.images))
            or [one.name for one in entry.update.packages]
            for entry in entries
        }

        def marked(entry: Entry) -> Entry:
            more = names.get((entry.update.source, entry.update.patch_id), ())
            return replace(entry, downgraded=sorted({*entry.downgraded, *more}))

        self.change(marked)

    def add(self, entries: Sequence[Entry], now: datetime) -> None:
        """Add the updates of a patch, once, and drop those that have expired. Raises OSError."""
        patches = {entry.update.patch_id for entry in entries}
        recent = [one for one in self._newest().entries if one.update.is_recent(now)]
        # The sender chooses the ID of a patch, and must not be able to uncover what a downgraded update hides.
        kept = [one for one in recent if one.downgraded or one.update.patch_id not in patches]
        self._write([*entries, *kept])

    def forget_earlier(self, updates: Iterable[RecentUpdate]) -> None:
        """Drop the updates that lead to the old versions of these, so that there is one step back. Raises OSError."""
        restored = {(package.name, package.old_version) for update in updates for package in update.packages}
        entries = self._newest().entries
        kept = [one for one in entries if restored.isdisjoint((new.name, new.version) for new in one.update.packages)]
        if kept != entries:
            self._write(kept)

    def forget_earlier_images(self, restored: Iterable[ImageUpdate]) -> None:
        """Do the same for the images that services get back; one image can have several digests. Raises OSError."""
        keys, entries = {(one.project, one.service, one.image_id) for one in restored}, self._newest().entries
        kept = [
            replace(entry, images=[one for one in entry.images if (one.project, one.service, one.image_id) not in keys])
            for entry in entries
        ]
        if kept != entries:
            self._write(kept)

    def _newest(self) -> _Content:
        shared = record_file.in_time(partial(_read, self.shared)) if self.shared else _Content()
        return max(_read(self.own), shared, key=lambda content: content.serial)

    def _write(self, entries: list[Entry]) -> None:
        packed = zlib.compress(msgspec.json.encode(_Content(self._newest().serial + 1, entries[:MAX_UPDATES])))
        record_file.write(self.own, packed)
        if self.shared is not None:
            record_file.write_shared(self.shared, packed)


def image_key(update: ImageUpdate) -> str:
    """Return the name of a service in ``Entry.downgraded``."""
    return f"{update.project}/{update.service}"


def still_installed(
    entries: Iterable[Entry], versions: Mapping[str, str], *, is_unfinished: bool = False
) -> list[Entry]:
    """Return the updates that a target still has, each package in its newest one only.

    In ``versions`` an empty one means that a package is not installed, and a missing one that nothing is known. While
    dpkg ``is_unfinished``, an old version may be that of a downgrade which was killed, and has to be ordered again.
    """
    found, taken = [], set[str]()
    for entry in entries:
        now = {one.name: versions.get(one.name, one.version) for one in entry.update.packages}
        packages = [one for one in entry.update.packages if now[one.name] or not one.version]  # an admin removes some
        has_new = is_unfinished or any(now[one.name] == one.version for one in entry.update.updated)
        has_other = any(now[one.name] not in (one.version, one.old_version) for one in packages)
        if packages and has_new and not has_other and taken.isdisjoint(now):
            found.append(replace(entry, update=replace(entry.update, packages=packages)))
            taken.update(now)
    return found


def _read(path: Path) -> _Content:
    """Read one copy; a damaged one allows nothing, and the next patch replaces it. Raises OSError."""
    try:
        return msgspec.json.decode(zlib.decompress(path.read_bytes()), type=_Content)
    except (FileNotFoundError, zlib.error, msgspec.DecodeError):
        return _Content()
