"""What a node keeps of a target's observation period; times are seconds since 1970 by the target's clock."""

import contextlib
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Self

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.logs.counts import Events
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.system import atomic_file
from nanny_ops.machine.trust.policy import HOST
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.patch_report import Suspect
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.regression import (
    OBSERVATION_PERIOD,
    UNATTENDED,
    LaterChange,
    Regression,
    ServiceUpdates,
    SuspectedUpdate,
)

FOLDER = "observations"
#: For how long an error line or an accepted symptom is followed, and a file that no job writes is kept.
#: A monthly job has run again by then.
KEPT = timedelta(days=35)
#: The last daily check may come a day after the period's end, and is the first to see its last hours.
OBSERVED = OBSERVATION_PERIOD + timedelta(days=1)


@dataclass(frozen=True)
class LeftContainer:
    """A container as a patch has left it."""

    id: str
    image_id: str


@dataclass(frozen=True, kw_only=True)
class Fault:
    """The time in which an update has caused failures, and their number for one subject."""

    began: int
    ended: int
    subject: str = ""
    failures: int = 0


@dataclass(frozen=True, kw_only=True)
class ObservedPatch:
    """A patch whose updates have stayed installed, or the run of another installer."""

    id: str
    #: Its end by the node's clock.
    at: datetime
    began: int
    #: The end of its health check, or of the check after its reboot; and the boot at that time.
    ended: int
    boot: str = ""
    updates: list[SuspectedUpdate] = field(default_factory=list)
    #: The versions of those packages in the spelling of ``changes.sh``.
    versions: dict[str, str] = field(default_factory=dict)
    images: list[ImageUpdate] = field(default_factory=list)
    applications: list[Suspect] = field(default_factory=list)
    users: list[ServiceUpdates] = field(default_factory=list)
    #: The services that no check has seen in a process from after the patch.
    not_restarted: list[str] = field(default_factory=list)
    containers: dict[str, LeftContainer] = field(default_factory=dict)

    @property
    def has_updates(self) -> bool:
        """Return whether it has changed anything; one that has not only renews the period."""
        return bool(self.updates or self.images or self.applications)

    @property
    def is_foreign(self) -> bool:
        """Return whether somebody else has run it."""
        return any(one.foreign for one in self.updates)

    @property
    def is_unattended(self) -> bool:
        """Return whether unattended-upgrades has run it."""
        return any(one.foreign and one.foreign.installer == UNATTENDED for one in self.updates)

    def seen_in(self, look: Sample) -> Self:
        """Return it after a later look at its target."""
        units = (look.find(name) for name in self.not_restarted)
        return replace(self, not_restarted=[one.name for one in units if one and one.started < self.began])

    def is_observed(self, now: datetime) -> bool:
        """Return whether a new symptom is still put down to it."""
        return now - self.at <= OBSERVED


def running_since_before(look: Sample, time: int) -> list[str]:
    """Return the services whose processes are older than a time."""
    return [name for name, unit in look.units.items() if unit.pid and unit.is_up and 0 < unit.started < time]


@dataclass(frozen=True, kw_only=True)
class GoodDays:
    """The events in the logs before a patch; they are kept, since logs rotate and a journal may not survive a boot."""

    patch_id: str
    began: int
    ended: int
    events: list[Events] = field(default_factory=list)
    log_sizes: dict[str, int] = field(default_factory=dict)
    #: When each later patch and check began and ended; their restarts and questions leave lines in the logs too.
    own_work: list[tuple[int, int]] = field(default_factory=list)
    #: The failures of these times are no part of the usual state.
    faults: list[Fault] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class SymptomTest:
    """How downgrades and searches test one symptom."""

    #: The beginning of that symptom; a later symptom with the same key gets a new test.
    since: str
    #: The successes after a step that show the end of the symptom.
    successes: int = 1
    #: The front page of the site at which the node has reproduced a failing request.
    site: str = ""
    #: The parts that could not be read while the symptom was visible, and therefore cannot hide it.
    unread: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class Period:
    """The recent patches of a target, its last good state, and its symptoms."""

    #: The oldest first; never empty.
    patches: list[ObservedPatch]
    #: Each is that before the latest patch which found nothing lost.
    good_state: Baseline
    good_days: GoodDays
    #: The names of the losses that a patch has reported itself.
    told: list[str] = field(default_factory=list)
    probes: list[Probe] = field(default_factory=list)
    #: All installed packages as they were last read, and the changes among them that no observed patch has made.
    versions: dict[str, str] = field(default_factory=dict)
    package_changes: list[LaterChange] = field(default_factory=list)
    #: When each package was last found in another version.
    changed_at: dict[str, int] = field(default_factory=dict)
    regressions: list[Regression] = field(default_factory=list)
    #: As in ``RegressionCheck``, by the last reading of the logs.
    unwatched: list[str] = field(default_factory=list)
    #: When each downgrade began and ended.
    downgrades: list[tuple[int, int]] = field(default_factory=list)
    #: The runs of other installers, the oldest first.
    foreign: list[ObservedPatch] = field(default_factory=list)
    #: When a check has last read the states, and gathered the evidence on each loss.
    checked_at: int = 0
    #: By key, until when each symptom that has ended may have gone on.
    ended_at: dict[str, int] = field(default_factory=dict)
    #: By key, the kinds of errors that each open symptom has had.
    error_kinds: dict[str, list[str]] = field(default_factory=dict)
    #: By key, the tests of the symptoms that a downgrade or a search has tested.
    tests: dict[str, SymptomTest] = field(default_factory=dict)

    @property
    def installations(self) -> list[ObservedPatch]:
        """Return the patches and the runs of other installers, the oldest first."""
        return sorted([*self.patches, *self.foreign], key=lambda patch: patch.began)

    @property
    def system(self) -> str:
        """Return a word that differs for another guest with the same number."""
        return self.good_state.before.served.system

    @property
    def reported(self) -> list[Regression]:
        """Return the symptoms without the error lines of known services that use no update."""
        return [one for one in self.regressions if one.suspects or not one.service or one.signal != "error_line"]

    def was_patching(self, time: float) -> bool:
        """Return whether a patch or a downgrade was at work."""
        spans = [*((patch.began, patch.ended) for patch in self.patches), *self.downgrades]
        return any(began <= time <= ended for began, ended in spans)

    def is_due(self, now: datetime) -> bool:
        """Return whether a check has anything to look for."""
        return self.patches[-1].is_observed(now) or any(one.is_open for one in self.regressions)


@dataclass(frozen=True)
class PeriodStore:
    """The file of one target below a state directory; only a job that holds the target's lock writes it."""

    state_dir: Path
    vmid: int | None

    @classmethod
    def of(cls, context: JobContext) -> Self:
        """Return the store of a job's target."""
        return cls(context.directory.parent.parent, context.job.vmid)

    def read(self) -> Period | None:
        """Return the period; None if there is none. Raises MachineError."""
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=Period)
        except FileNotFoundError:
            return None
        except (OSError, msgspec.DecodeError) as error:
            message = "The node's record of the days before the patch is unreadable; the next patch replaces it."
            raise MachineError(message) from error

    def write(self, period: Period) -> None:
        """Replace the period, and remove the old ones of other targets. Raises OSError."""
        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        atomic_file.replace(self._path, msgspec.json.encode(period))
        oldest = self._path.stat().st_mtime - KEPT.total_seconds()
        for other in self._path.parent.iterdir():
            with contextlib.suppress(FileNotFoundError):  # the job of another target is at work too
                if other.stat().st_mtime < oldest:
                    other.unlink()

    def remove(self) -> None:
        """Forget the period. Raises OSError."""
        self._path.unlink(missing_ok=True)

    @property
    def _path(self) -> Path:
        return self.state_dir / FOLDER / f"{HOST if self.vmid is None else self.vmid}.json"
