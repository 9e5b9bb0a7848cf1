"""The state of each target before its last patch, kept on the node for the later checks of that patch."""

import contextlib
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

import msgspec

from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.system import atomic_file
from nanny_ops.machine.trust.policy import HOST
from nanny_ops.protocol.application import ImageUpdate

FOLDER = "baselines"
#: Seconds after which the file of a target that was not patched again is removed; a ring may bake for 30 days.
KEPT = 35 * 86_400


@dataclass(frozen=True, kw_only=True)
class Baseline:
    """What a patch leaves for its later checks."""

    order_id: str
    before: Look
    #: The look with which its last watch ended, and the version of each package that it changed.
    last: Look | None = None
    packages: dict[str, str] = field(default_factory=dict)
    #: The images that it has given to containers.
    images: list[ImageUpdate] = field(default_factory=list)
    #: Until when a service that the patch or its reboot has left down may be started, in seconds since 1970.
    starts_until: float = 0
    #: The services that its watches have seen to draw a new port at each start.
    drawing: list[str] = field(default_factory=list)
    #: Why the target could not be read before the patch; ``before`` is empty then.
    unread: str = ""
    #: Patterns of the services that the patch was told not to restart.
    spared: list[str] = field(default_factory=list)

    def spares(self, unit: str) -> bool:
        """Return whether a service must not be restarted."""
        names = (unit, unit.removesuffix(".service"))
        return any(fnmatchcase(name, pattern) for name in names for pattern in self.spared)


@dataclass(frozen=True)
class BaselineStore:
    """The baselines below a state directory."""

    state_dir: Path

    def read(self, vmid: int | None, order_id: str) -> Baseline | None:
        """Return the baseline of a target if it is that of this patch, and can be read."""
        try:
            found = msgspec.json.decode(self._path(vmid).read_bytes(), type=Baseline)
        except (OSError, msgspec.DecodeError):
            return None
        return found if found.order_id == order_id else None

    def write(self, vmid: int | None, baseline: Baseline) -> None:
        """Replace the baseline of a target, and remove old ones. Raises OSError."""
        path = self._path(vmid)
        path.parent.mkdir(mode=0o700, exist_ok=True)
        atomic_file.replace(path, msgspec.json.encode(baseline))
        oldest = path.stat().st_mtime - KEPT
        for other in path.parent.iterdir():
            with contextlib.suppress(FileNotFoundError):  # the job of another target is at work too
                if other.stat().st_mtime < oldest:
                    other.unlink()

    def _path(self, vmid: int | None) -> Path:
        return self.state_dir / FOLDER / f"{HOST if vmid is None else vmid}.json"
