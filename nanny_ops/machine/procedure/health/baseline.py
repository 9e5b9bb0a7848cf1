"""The state of each target before its last patch, kept on the node for the later checks of that patch.

A later downgrade or patch does not replace it, since a run may still check the patch. ``baseline_transfer.py`` brings
a baseline to another node of the cluster.
"""

import contextlib
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Self

import msgspec

from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.procedure.health import updater_suspects
from nanny_ops.machine.procedure.health.answer_count import AnswerCount
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.system import atomic_file
from nanny_ops.machine.trust.policy import HOST
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.logic.health import SERVICES
from nanny_ops.protocol.patch_report import Suspect

FOLDER = "baselines"
#: Seconds after which the file of a target that was not patched again is removed; a ring may bake for 30 days.
KEPT = 35 * 86_400
#: The files of a target, by the ends of their names. A carried baseline must not replace the node's own.
_PATCH, _DOWNGRADE, _CARRIED = "", ".downgrade", ".carried"
#: The file of a patch that a later one has followed has this word and its ID; a target keeps so many of them.
_EARLIER, MAX_EARLIER = ".earlier-", 3


@dataclass(frozen=True, kw_only=True)
class Baseline:
    """What a patch leaves for its later checks."""

    order_id: str
    before: Sample
    #: The look with which its last watch ended, and the version of each package that it changed.
    last: Sample | None = None
    packages: dict[str, str] = field(default_factory=dict)
    #: The images that it has given to containers.
    images: list[ImageUpdate] = field(default_factory=list)
    #: The applications whose updaters it has run.
    applications: list[Suspect] = field(default_factory=list)
    #: Until when a service that the patch or its reboot has left down may be started, in seconds since 1970.
    starts_until: float = 0
    #: The services that its watches have seen to draw a new port at each start.
    drawing: list[str] = field(default_factory=list)
    #: How its pages and checks have answered in all its watches.
    counts: list[AnswerCount] = field(default_factory=list)
    #: Why the target could not be read before the patch; ``before`` is empty then.
    unread: str = ""
    #: Patterns of the services that the patch was told not to restart.
    spared: list[str] = field(default_factory=list)
    #: Whether it came from another node through the control plane, and so may be forged.
    is_carried: bool = False
    #: Whether its order was a downgrade.
    is_downgrade: bool = False
    #: The pages that failed now and then just before the patch. A carried one also has all else that the node which
    #: patched has seen come and go by itself; see :func:`unsteady`.
    unsteady: list[tuple[str, str]] = field(default_factory=list)

    def spares(self, unit: str) -> bool:
        """Return whether a service must not be restarted."""
        names = (unit, unit.removesuffix(".service"))
        return any(fnmatchcase(name, pattern) for name in names for pattern in self.spared)

    def with_log_ends(self, present: Sample) -> Self:
        """Return it with the clock and the sizes of logs of a later look, so that earlier errors no longer count."""
        tags = ("now\t", "log\t")
        ends = [row for row in present.rows if row.startswith(tags)]
        before = replace(self.before, rows=[*ends, *(row for row in self.before.rows if not row.startswith(tags))])
        return replace(self, before=before)

    def after(self, later: "Baseline") -> Self:
        """Return it without the updates that a later task has replaced, and without that task's restarts and errors.

        The state before the patch stays, so a service that the later task has not brought back is still missed.
        """
        packages = {name: version for name, version in self.packages.items() if name not in later.packages}
        images = [one for one in self.images if all(one.image != other.image for other in later.images)]
        renewed = self.with_log_ends(later.last) if later.last else self
        return replace(renewed, last=later.last, counts=[], packages=packages, images=images)


@dataclass(frozen=True)
class BaselineStore:
    """The baselines below a state directory."""

    state_dir: Path
    folder: str = FOLDER

    @classmethod
    def of(cls, context: JobContext) -> Self:
        """Return the store of the node on which a job runs."""
        return cls(context.directory.parent.parent)

    def read(self, vmid: int | None, order_id: str, *, is_carried: bool = False) -> Baseline | None:
        """Return the baseline of a target if it is that of this patch, and can be read."""
        files = self._files(vmid)
        path = _path_of(files, order_id, is_carried=is_carried)
        if path is None:
            return None
        found, newest = files[path], files.get(self._path(vmid, _PATCH))
        is_behind = newest and newest.last and (found.last is None or found.last.time <= newest.last.time)
        return found.after(newest) if newest and is_behind and _EARLIER in path.name else found

    def write(self, vmid: int | None, baseline: Baseline) -> None:
        """Store a baseline of a target, and remove old ones. Raises OSError."""
        files = self._files(vmid)
        if (path := _path_of(files, baseline.order_id, is_carried=baseline.is_carried)) is None:
            path = self._path(vmid, _kind_of(baseline))
            self._supersede(vmid, files, baseline)
        path.parent.mkdir(mode=0o700, exist_ok=True)
        atomic_file.replace(path, msgspec.json.encode(baseline))
        oldest = path.stat().st_mtime - KEPT
        for other in path.parent.iterdir():
            with contextlib.suppress(FileNotFoundError):  # the job of another target is at work too
                if other.stat().st_mtime < oldest:
                    other.unlink()

    def forget_last_look(self, vmid: int | None) -> None:
        """Let the next check of a target's patch compare only with the state before that patch."""
        with contextlib.suppress(OSError):
            for found in (one for one in self.all_of(vmid) if not one.is_carried):
                self.write(vmid, replace(found, last=None))

    def all_of(self, vmid: int | None) -> list[Baseline]:
        """Return the node's own baselines of a target and the carried one, whatever their patches."""
        return list(self._files(vmid).values())

    def _files(self, vmid: int | None) -> dict[Path, Baseline]:
        found = {}
        for path in (*(self._path(vmid, kind) for kind in (_PATCH, _DOWNGRADE, _CARRIED)), *self._earlier(vmid)):
            with contextlib.suppress(OSError, msgspec.DecodeError):
                found[path] = msgspec.json.decode(path.read_bytes(), type=Baseline)
        return found

    def _earlier(self, vmid: int | None) -> list[Path]:
        pattern = self._path(vmid, f"{_EARLIER}*")
        return list(pattern.parent.glob(pattern.name))

    def _supersede(self, vmid: int | None, files: dict[Path, Baseline], new: Baseline) -> None:
        """Bring the other baselines of a target in line with a task that has just changed it."""
        if _kind_of(new) == _PATCH:
            self._path(vmid, _DOWNGRADE).unlink(missing_ok=True)
            if previous := files.get(self._path(vmid, _PATCH)):
                self._path(vmid, _PATCH).replace(self._path(vmid, f"{_EARLIER}{previous.order_id}"))
            for path in sorted(self._earlier(vmid), key=lambda path: path.stat().st_mtime_ns)[:-MAX_EARLIER]:
                path.unlink()
        elif _kind_of(new) == _DOWNGRADE:
            for one in (one for one in files.values() if _kind_of(one) != _DOWNGRADE):
                self.write(vmid, one.after(new))

    def _path(self, vmid: int | None, kind: str) -> Path:
        return self.state_dir / self.folder / f"{HOST if vmid is None else vmid}{kind}.json"


def _path_of(files: dict[Path, Baseline], order_id: str, *, is_carried: bool) -> Path | None:
    return next((path for path, one in files.items() if (one.order_id, one.is_carried) == (order_id, is_carried)), None)


def _kind_of(baseline: Baseline) -> str:
    return _CARRIED if baseline.is_carried else _DOWNGRADE if baseline.is_downgrade else _PATCH


def of_job(context: JobContext) -> Baseline | None:
    """Return the baseline that a patch has in its own journal; None if it has not looked at its target."""
    facts = context.journal.facts
    if facts.baseline is not None:
        baseline = msgspec.convert(facts.baseline, Baseline)
        if context.plan.undo is not None:  # it is that of an earlier job, with its images and applications
            return replace(baseline, packages=facts.changed_packages)
        is_downgrade = context.plan.downgrade is not None
        baseline = replace(baseline, applications=updater_suspects.of_job(facts), is_downgrade=is_downgrade)
        return replace(baseline, packages=facts.changed_packages, images=facts.changed_images)
    if why := facts.unread_before.get(SERVICES):
        return Baseline(order_id=context.job.job_id, before=Sample(profile_rows=[]), unread=why)
    # A job that an earlier release began has only a profile, or the names of its services.
    rows = facts.profile_before or [f"service {name} running - -" for name in facts.services_before or ()]
    if not rows:
        return None
    return Baseline(order_id=context.job.job_id, before=Sample(profile_rows=[*rows, "end -"]))


def unsteady(context: JobContext, baseline: Baseline) -> set[tuple[str, str]]:
    """Return the kind and name of what comes and goes by itself on a job's target, such as ``("port", "tcp/8200")``."""
    found = set(baseline.unsteady)
    try:
        history = ProfileStore(context.directory.parent.parent).read(context.job.vmid)
    except OSError:
        return found
    # The history may be that of an earlier guest with the same number.
    if history and history.system == baseline.before.served.system:
        found |= {(one.item.kind, one.item.name) for one in history.entries if one.item.works and not one.steady}
    return found
