"""How long a patch or a reboot is expected to take: from the target's own history, else a default."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from math import ceil

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.forecasts.store import estimate_store
from nanny_ops.protocol.text.clock import SECOND

#: Seconds for a target without history.
DEFAULT_PATCH = {"apply": 600, "dry-run": 120}
DEFAULT_GUEST_REBOOT, DEFAULT_HOST_REBOOT = 180, 600
#: The estimate is the longest of the last few runs with a margin, and at least some seconds.
SAMPLE_SIZE, MARGIN, MIN_SECONDS = 5, 1.25, 30
HISTORY = timedelta(days=180)
#: The daily scans are dry runs, so a few days have enough of them.
DRY_RUN_HISTORY = timedelta(days=8)


@dataclass(frozen=True)
class Estimates:
    """The history of a team's targets."""

    mode: str
    patches: Mapping[TargetId, timedelta]
    reboots: Mapping[TargetId, timedelta]

    def patch(self, place: TargetId) -> int:
        """Return the seconds that a patch is expected to take."""
        return _seconds(self.patches.get(place), DEFAULT_PATCH[self.mode])

    def reboot(self, place: TargetId) -> int:
        """Return the seconds that a reboot is expected to take."""
        default = DEFAULT_HOST_REBOOT if place.key.startswith("host") else DEFAULT_GUEST_REBOOT
        return _seconds(self.reboots.get(place), default)


def load(tx: Tx, team_id: str, mode: str, now: datetime, agent_id: str = "") -> Estimates:
    """Read the history of a team's patches in a mode, and of its reboots; optionally of one agent only."""
    since = now - HISTORY
    first = now - DRY_RUN_HISTORY if mode == "dry-run" else since
    patches = estimate_store.longest(tx, team_id, "patch", mode, first, SAMPLE_SIZE, agent_id)
    return Estimates(mode, patches, estimate_store.longest(tx, team_id, "reboot", "", since, SAMPLE_SIZE, agent_id))


def _seconds(duration: timedelta | None, default: int) -> int:
    return default if duration is None else max(MIN_SECONDS, ceil(duration * MARGIN / SECOND))
