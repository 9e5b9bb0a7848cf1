"""The step of a patch that runs the guest's updaters, one after the other, each at most once."""

from dataclasses import dataclass

from nanny_ops.errors import MachineError
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.job_facts import UpdaterRun
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.machine.procedure.updaters import holds, judgement, results, survey
from nanny_ops.machine.procedure.updaters.launch import Ended, Launch
from nanny_ops.machine.procedure.updaters.survey import Found, Survey
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.logic.progress import UPDATERS
from nanny_ops.protocol.text.redaction import masked_text
from nanny_ops.protocol.updater import COMMUNITY, UNKNOWN_KIND, Updater, UpdaterPlan, UpdaterResult, is_same_version

#: The share of the time limit that must be left for a further updater to begin.
LEAST_SHARE = 0.25
#: Attempts to read the guest after an updater, and the seconds between them.
TRIES, PAUSE = 3, 5
#: Arguments: the name of a version file, and its text; without a text the file is removed.
_WRITE_VERSION = """
root=${NANNY_ROOT:-}
[ -f "$root/root/.$1" ] || exit 0
if [ -n "$2" ]; then echo "$2" >"$root/root/.$1"; else rm "$root/root/.$1"; fi
"""


def run(context: JobContext, notes: Notes) -> None:
    """Run the updaters, or go on after a killed supervisor; ``notes`` are the script's. ``results`` tells the end."""
    plan = context.job.updaters
    if plan is None or not results.is_ordered(context) or context.journal.ended(UPDATERS) is not None:
        return
    if context.cancelled and not context.journal.begun(UPDATERS):
        return
    context.attempt(UPDATERS, _Step(context, plan, notes, context.pace.tick() + context.job.timeout_seconds).run)


@dataclass(frozen=True)
class _Step:
    """The updaters of one job, which share its time limit; that ends at ``until``."""

    context: JobContext
    plan: UpdaterPlan
    notes: Notes
    until: float

    def run(self) -> str:
        """Give each updater its turn. Raises Skip, StepFailed, MachineError, OSError."""
        context = self.context
        for number, found in enumerate(self._survey(0).found.values()):
            runs = context.journal.facts.updater_runs
            if number >= len(runs):
                self._take_turn(number, found)
            elif not runs[number].has_ended:
                launch = self._launch(number, found, context.job.timeout_seconds)
                self._judge(number, launch, launch.follow())
        if failure := results.failure(context):
            raise StepFailed(*failure)
        if not results.has_run(context):
            raise Skip(results.sentences(context) or "The guest has no updater.")
        return results.sentences(context)

    def _survey(self, number: int) -> Survey:
        """Return the guest before the turn with this number; a later supervisor finds the same. Raises MachineError."""
        path = self.context.directory / f"updater-{number + 1}.before"
        if not path.exists():
            atomic_file.replace(path, survey.ask(self.context.target, with_packages=True).encode())
        return survey.parse(path.read_text("utf-8"))

    def _take_turn(self, number: int, found: Found) -> None:
        updater = found.updater
        if why := self._why_left(found):
            if updater.package:
                why = "only_packages"
            elif updater.kind == UNKNOWN_KIND and why != "exception":  # no other remedy would get it started
                why = "unfit"
            self._record(number, _left(updater, why, _details(updater, why)))
            return
        if updater.name not in self._survey(number).found:
            self._record(number, _left(updater, "not_reached", "An earlier updater has removed it."))
            return
        begun = UpdaterRun(result=UpdaterResult(name=updater.name, why="interrupted", has_run=True), is_lead=True)
        launch = self._launch(number, found, max(1, round(self.until - self.context.pace.tick())))
        ended = launch.start(lambda: self._record(number, begun))
        if number < len(self.context.journal.facts.updater_runs):
            self._judge(number, launch, ended)
        else:
            self._record(number, _left(updater, "unfit", ended.reason))

    def _why_left(self, found: Found) -> str:
        context, facts, updater = self.context, self.context.journal.facts, found.updater
        if updater.newest and is_same_version(updater.version, updater.newest):
            return "current"
        has_snapshot = facts.protection is not None and facts.protection.kind == "snapshot"
        if why := self.plan.why_left(updater.name, has_snapshot=has_snapshot):
            return why
        if not found.is_fit:
            return "unfit"
        if facts.baseline is None:
            return "unchecked"
        is_late = (
            results.has_run(context) and self.until - context.pace.tick() < LEAST_SHARE * context.job.timeout_seconds
        )
        was_cut_off = any(one.is_half_done or one.result.why == "interrupted" for one in facts.updater_runs)
        return "not_reached" if context.cancelled or is_late or was_cut_off else ""

    def _launch(self, number: int, found: Found, seconds: int) -> Launch:
        held = holds.of(self.context.job.argv, self.notes.left, self._survey(number).packages)
        return Launch(self.context, f"updater-{number + 1}", found, held, seconds)

    def _judge(self, number: int, launch: Launch, ended: Ended) -> None:
        name = launch.found.updater.name
        evidence = judgement.Evidence(
            name=name,
            before=self._survey(number),
            after=self._read_again(name if launch.found.updater.kind == COMMUNITY else ""),
            ended=ended,
            holds=launch.holds,
            is_wanted=name in self.plan.wanted,
        )
        judged = judgement.judge(evidence)
        self.context.remember(updater_runs=self._runs_with(number, judged))
        if judged.is_half_done:
            self._put_versions_back(evidence.old, evidence.new)
        self._add_to_output(name, ended.lines)

    def _read_again(self, known_as: str) -> Survey | None:
        for _ in range(TRIES):
            try:
                return survey.parse(survey.ask(self.context.target, with_packages=True, known_as=known_as), known_as)
            except MachineError as error:
                self.context.log(error)
                self.context.pace.sleep(PAUSE)
        return None

    def _record(self, number: int, run: UpdaterRun) -> None:
        self.context.journal.note(updater_runs=self._runs_with(number, run))

    def _runs_with(self, number: int, run: UpdaterRun) -> list[UpdaterRun]:
        return [*self.context.journal.facts.updater_runs[:number], run]

    def _add_to_output(self, name: str, lines: list[str]) -> None:
        """Append an updater's lines to the order's stderr; its stdout is read for the notes of the script."""
        text = masked_text("\n".join(["", f"The updater of {name}:", *lines, ""])).encode()
        with (self.context.directory / "stderr").open("ab") as file:
            room = max(0, self.context.job.output_cap - file.tell())
            file.write(text[max(0, len(text) - room) :])

    def _put_versions_back(self, old: Updater, new: Updater) -> None:
        """Undo the changes of version files; without a rollback, the next ``update`` would find nothing to do."""
        earlier = {file.name: file.version for file in old.version_files}
        queries = [
            Query(argv=["sh", "-c", _WRITE_VERSION, "sh", file.name, earlier.get(file.name, "")], seconds=10)
            for file in new.version_files
            if file.version != earlier.get(file.name)
        ]
        target_query.run_queries(self.context.target, queries)


def _details(updater: Updater, why: str) -> str:
    """Return the cause or the remedy for an updater that is not started; empty if ``why`` says all."""
    if why == "unfit":
        return updater.problem
    if why == "no_snapshot":
        return (
            "If a bind mount prevents the snapshot, run 'nanny-agent allow bind-snapshots' on the node. "
            f"To update it without a rollback, give --accept-outside-data {updater.name}."
        )
    return ""


def _left(updater: Updater, why: str, reason: str) -> UpdaterRun:
    result = UpdaterResult(
        name=updater.name, why=why, reason=reason[:1024], old_version=updater.version, version=updater.version
    )
    return UpdaterRun(result=result, has_ended=True)
