"""The control plane's disk, its nightly backup, and the age of its version."""

import shutil
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

from nanny_ops import __version__
from nanny_ops.control.db.database import Tx
from nanny_ops.control.installation import disk
from nanny_ops.control.installation import store as installation_store
from nanny_ops.control.installation.problem import AFTER_A_REBOOT, Problem
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text import units

#: Two nights in a row without a backup.
BACKUP_OVERDUE = timedelta(days=2, hours=3)
UNITS, BACKUP_TIMER = Path("/etc/systemd/system"), "nanny-ops-backup.timer"
#: No address is asked for a newer version, so only the age of this one can tell.
OLD_VERSION = timedelta(days=365)
NOT_STORED = "The control plane cannot store anything, so nothing is patched"
MAKE_ROOM = (
    "Make room, as with 'journalctl --vacuum-size=50M' there. "
    "Or enlarge its container with 'pct resize VMID rootfs +4G' on the node."
)


def find(tx: Tx, settings: Settings, now: datetime) -> Iterator[Problem]:
    """Yield the problems of the control plane that answers."""
    installed_at = installation_store.first_run(tx, __version__) or now
    if tx.storage_fault:  # the watch sends this alarm itself, since no announcement can be stored
        cause = f"The database cannot be written: {tx.storage_fault}. The reports of agents are not stored either."
        yield Problem(
            code="not_stored", tone="bad", title=NOT_STORED, cause=cause, advice=MAKE_ROOM, announce_after=None
        )
    else:
        yield from _filling_disk(settings.data_dir)
    if not _is_backup_disabled():
        yield from _missing_backup(settings.backup_dir, installed_at, now)
    if now - installed_at > OLD_VERSION:
        yield Problem(
            code="version_old",
            subject=__version__,
            tone="warn",
            title=f"nanny-ops {__version__} has run for more than a year",
            advice="apt does not upgrade it, and it does not look for releases. If there is a newer one, get it, and "
            "run its './run install' where you ran this one's.",
            since=installed_at,
        )


def _filling_disk(directory: Path) -> Iterator[Problem]:
    try:
        total, _, free = shutil.disk_usage(directory)
    except OSError:  # nothing can be stored then, which has a message of its own
        return
    if tone := disk.tone_of(free, total):
        detail = f"{units.size(free)} of {units.size(total)} are free. On a full disk nothing is patched. {MAKE_ROOM}"
        yield Problem(code="disk_filling", tone=tone, title="The control plane's disk is nearly full", advice=detail)


def _is_backup_disabled() -> bool:
    """Return whether the timer is installed and not enabled; one that is only stopped is still wanted."""
    try:
        return (UNITS / BACKUP_TIMER).exists() and not (UNITS / "timers.target.wants" / BACKUP_TIMER).is_symlink()
    except OSError:
        return False


def _missing_backup(directory: Path, installed_at: datetime, now: datetime) -> Iterator[Problem]:
    try:
        last = max(_backup_times(directory), default=None)
    except (FileNotFoundError, PermissionError):  # the service's installation makes the folder, so this is not it
        return
    except OSError as error:
        state = f"{directory} cannot be read: {error.strerror}."
    else:
        if now - (last or installed_at) <= BACKUP_OVERDUE:
            return
        state = (
            f"The last backup in {directory} is from {last:%Y-%m-%d}."
            if last
            else f"There is no backup in {directory}."
        )
    yield Problem(
        code="backup_missing",
        tone="warn",
        title="The control plane's nightly backup is missing",
        cause=state,
        advice=(
            "On the control plane's machine, 'journalctl -u nanny-ops-backup' shows the cause, and 'systemctl "
            "start nanny-ops-backup.timer nanny-ops-backup.service' creates a backup now. If you back up the "
            f"control plane in another way, run 'systemctl disable --now {BACKUP_TIMER}'."
        ),
        announce_after=AFTER_A_REBOOT,  # a machine that was off catches up
    )


def _backup_times(directory: Path) -> Iterator[datetime]:
    for file in directory.iterdir():
        with suppress(ValueError):
            yield datetime.strptime(file.name, "nanny-ops-%Y%m%dT%H%M%SZ.tar.gz").replace(tzinfo=UTC)
