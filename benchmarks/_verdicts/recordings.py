"""The recorded watches and regression checks of a scenario, and the replay of a watch with the present rules."""

import lzma
from dataclasses import dataclass
from pathlib import Path

import msgspec

from benchmarks._verdicts.trial import Trial
from nanny_ops.machine.procedure.health import recording
from nanny_ops.machine.procedure.health.judgement import Judgement
from nanny_ops.machine.procedure.health.recording import RecordedWatch
from nanny_ops.machine.procedure.health.sample_history import begin_course
from nanny_ops.protocol.regression import RegressionCheck

SUFFIX, CHECKS_SUFFIX = ".json.xz", ".checks.xz"


@dataclass(frozen=True)
class RecordedCheck:
    """A regression check, and the event of "everyday" that was going on."""

    event: str
    check: RegressionCheck


@dataclass(frozen=True)
class RecordedChecks:
    """The checks of a scenario, oldest first, with the truth."""

    #: The names of the harmful update; a healthy guest has none.
    guilty: list[str]
    checks: list[RecordedCheck]


def begin(state_dir: Path) -> None:
    """Let the agent with this state directory record its watches."""
    state_dir.mkdir(mode=0o700, exist_ok=True)
    (state_dir / recording.FOLDER).mkdir(mode=0o700)


def pack(state_dir: Path, file: Path) -> None:
    """Write an agent's watches into one file; looks repeat each other, so they shrink to a few kilobytes."""
    if watches := sorted((state_dir / recording.FOLDER).glob("*.json")):
        file.write_bytes(lzma.compress(b"[" + b",".join(watch.read_bytes() for watch in watches) + b"]"))


def load(file: Path) -> list[RecordedWatch]:
    return msgspec.json.decode(lzma.decompress(file.read_bytes()), type=list[RecordedWatch])


def save_checks(trial: Trial, file: Path) -> None:
    checks = [
        RecordedCheck(one.event, msgspec.convert(one.check, RegressionCheck)) for one in trial.findings if one.check
    ]
    if trial.findings:
        recorded = RecordedChecks(sorted(trial.guilty), checks)
        file.write_bytes(lzma.compress(msgspec.json.encode(recorded)))


def replay(watch: RecordedWatch) -> Judgement:
    """Judge the recorded looks as ``Watcher`` does; the result is empty if the present rules want further looks."""
    baseline = watch.baseline
    course = begin_course(baseline, is_rolled_back=watch.is_rolled_back)
    judgement = Judgement(
        course,
        watch.began,
        set(watch.unsteady),
        reboot_follows=watch.reboot_follows,
        is_rolled_back=watch.is_rolled_back,
        is_clone=watch.is_clone,
        undoes_losses=watch.undoes_losses,
    )
    for turn in watch.turns:
        if turn.look is None:
            judgement.miss(turn.why, turn.at, stopped=turn.stopped)
        else:
            judgement.see(turn.look, turn.at, may_start=turn.may_start, may_remedy=turn.may_remedy)
        if judgement.result:
            break
        if turn.may_start:
            course.started.update(judgement.to_start())
            course.ports.restarted.update([name for name in judgement.to_restart() if not baseline.spares(name)])
        if turn.look is not None and judgement.to_remedy:
            judgement.note_restarts([name for name in judgement.to_remedy if name in turn.remedied], turn.ended_at)
    return judgement
