"""The way forward after a downgrade: which updates the node can install again, and with which saved packages."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure.downgrade import installed
from nanny_ops.machine.procedure.downgrade.installed import Installed
from nanny_ops.machine.procedure.downgrade.record import Entry, Record, image_key
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.application import Applications, ImageUpdate
from nanny_ops.protocol.downgrade import ReplacedPackage

#: Stands for a checksum that the record lacks. The script then accepts the package only if it is installed already.
_NO_CHECKSUM = "0" * 64


def pending_packages(entry: Entry, state: Installed) -> list[ReplacedPackage]:
    """Return the packages that a downgrade has changed, and that do not have their update again."""
    return [one for one in _packages(entry, state) if not state.has_update(one)]


def pending_images(entry: Entry, applications: Applications) -> list[ImageUpdate]:
    """Return the services of a downgraded image that still have the previous image."""
    present = {
        (project.name, one.name, one.image, one.image_id)
        for project in applications.projects
        for one in project.services
    }
    downgraded = [one for one in entry.images if image_key(one) in entry.downgraded]
    return [one for one in downgraded if (one.project, one.service, one.image, one.old_image_id) in present]


def reversed_entries(context: JobContext, entries: Sequence[Entry], state: Installed) -> list[Entry]:
    """Return the entries that install downgraded updates again; the two versions of each package are swapped."""
    # A downgrade that was killed has saved the new versions, but its output with their checksums may be lost.
    unrecorded = [
        one for entry in entries for one in pending_packages(entry, state) if one.name not in entry.new_checksums
    ]
    in_guest = installed.saved_checksums(context, [one for one in unrecorded if one.version])
    found = []
    for entry in entries:
        packages, known = _packages(entry, state), in_guest | entry.new_checksums
        swapped = [replace(one, old_version=one.version, version=one.old_version) for one in packages]
        checksums = {one.name: known.get(one.name, _NO_CHECKSUM) for one in packages if one.version}
        found.append(replace(entry, update=replace(entry.update, packages=swapped), checksums=checksums))
    return found


def remember_checksums(context: JobContext, stdout: bytes) -> None:
    """Record the checksums of the packages that a downgrade has saved; a file that is saved anew gets a new one."""
    saved = {(name, one.package.old_version): one.sha256 for name, one in note.read(stdout).saved.items() if one.sha256}

    def with_checksums(entry: Entry) -> Entry:
        packages = [one for one in entry.update.packages if one.name in entry.downgraded]
        old = {one.name: saved[key] for one in packages if (key := (one.name, one.old_version)) in saved}
        new = {one.name: saved[key] for one in packages if (key := (one.name, one.version)) in saved}
        return replace(entry, checksums=entry.checksums | old, new_checksums=entry.new_checksums | new)

    try:
        Record.of(context).change(with_checksums)
    except OSError as error:  # reversed_entries then reads them in the guest
        context.log(error)


def _packages(entry: Entry, state: Installed) -> list[ReplacedPackage]:
    """Return the packages of a downgrade, without those that an admin has removed since."""
    downgraded = (one for one in entry.update.packages if one.name in entry.downgraded)
    return [one for one in downgraded if state.versions[one.name] or not one.is_upgrade]
