"""Record all that a watch was told, so that its verdict can be replayed without the guest.

A node records only while its state directory has the folder :data:`FOLDER`, which the verdict benchmark creates. A look
quotes logs and pages, and nothing removes these files.
"""

import contextlib
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.judgement import Judgement
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.system import atomic_file

FOLDER = "recorded-watches"


@dataclass(frozen=True, kw_only=True)
class Turn:
    """One look of a watch, or one failure to look."""

    at: float
    look: Sample | None = None
    may_start: bool = False
    may_remedy: bool = False
    #: The services that the watch has restarted for a lost function so far, and when this turn ended.
    remedied: list[str] = field(default_factory=list)
    ended_at: float = 0
    #: Without a look: why, and whether the guest had stopped.
    why: str = ""
    stopped: bool = False


@dataclass(frozen=True, kw_only=True)
class RecordedWatch:
    """The inputs of a :class:`Judgement`, and its verdict."""

    baseline: Baseline
    began: float
    unsteady: list[tuple[str, str]]
    reboot_follows: bool
    is_rolled_back: bool
    is_clone: bool
    undoes_losses: bool
    turns: list[Turn]
    result: str
    #: The kind and name of each loss, and how it is lost.
    losses: list[tuple[str, str, str]]


def losses_of(judgement: Judgement) -> list[tuple[str, str, str]]:
    """Return the losses of a watch as they are recorded."""
    return sorted((change.item.kind, change.item.name, change.how) for change in judgement.changes if change.lost)


class Recorder:
    """Collects the turns of one watch, if its node records."""

    def __init__(self, state_dir: Path) -> None:
        """Find out whether the node records."""
        self._folder = state_dir / FOLDER
        self._is_on = self._folder.is_dir()
        self._turns: list[Turn] = []

    def add(self, turn: Turn) -> None:
        """Keep a turn."""
        if self._is_on:
            self._turns.append(turn)

    def save(self, baseline: Baseline, judgement: Judgement) -> None:
        """Write a watch that has ended into a file whose name sorts by time."""
        if not self._turns:
            return
        watch = RecordedWatch(
            baseline=baseline,
            began=judgement.began,
            unsteady=sorted(judgement.unsteady),
            reboot_follows=judgement.reboot_follows,
            is_rolled_back=judgement.is_rolled_back,
            is_clone=judgement.is_clone,
            undoes_losses=judgement.undoes_losses,
            turns=self._turns,
            result=judgement.result,
            losses=losses_of(judgement),
        )
        with contextlib.suppress(OSError):  # a full disk must not cost the verdict
            atomic_file.replace(self._folder / f"{judgement.began:016.6f}.json", msgspec.json.encode(watch))
