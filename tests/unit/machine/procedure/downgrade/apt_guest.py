"""Successive jobs in memory on a guest whose script saves and downgrades."""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.downgrade import saving
from nanny_ops.machine.procedure.workflow import Workflow, script_options
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.trust.downgrade import MARK, STEP_MARK
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport
from tests.unit.machine.procedure.stage import Play, ended

Row = dict[str, Any]


def output(notes: Sequence[Row] = (), changes: Sequence[Row] = ()) -> bytes:
    """Return what a script prints."""
    return ("".join(f"nanny-note {json.dumps(one)}\n" for one in notes) + json.dumps(changes)).encode()


REFUSED = RunResult(
    Outcome.SCRIPT_FAILED, "Exit code 9.", ended(9, output([{"kind": "refused", "text": "It is held."}]))
)
FAILED = RunResult(Outcome.SCRIPT_FAILED, "dpkg failed.", ended(100, output()))


@dataclass
class _Scripts:
    run: Callable[..., RunResult]
    target: object = None
    at_once: bool = False
    ignores_cancel: bool = False
    cap: int = 0


class AptGuest:
    """It has the package ``app`` in version 1, and works with 1 and 2.

    A package ``tls-lib`` has the source ``tls``, and a patch removes one such as ``tls-old``.
    """

    def __init__(self, directory: Path) -> None:
        self.play, self.node_dir, self.pmxcfs = Play(directory), directory, directory / "pve"
        self.origin, self.system, self.why_not_saved = "distribution", "a", ""
        self.has_failing_postinst = False
        #: Names and versions: those that are saved, and those that cannot be.
        self.files: set[tuple[str, str]] = set()
        self.unsavable: set[tuple[str, str]] = set()
        #: Fields of each job, and the facts that it has when its script begins.
        self.job: Row = {"script": b"#!/bin/sh" + MARK + STEP_MARK + saving.MARK}
        self.facts: Row = {}
        #: The options of each run of the script, and by its number from 1 a result that takes the place of its work.
        self.options: list[list[str]] = []
        self.results: dict[int, RunResult] = {}
        #: What dpkg says in place of the truth, and the output of scripts of the health check by their names.
        self.dpkg_answer: ProcessResult | None = None
        self.answers: dict[str, str] = {}
        #: Called when a run of the script begins.
        self.on_script: Callable[[], None] = lambda: None
        #: The version of app after each run.
        self.installations: list[str] = []
        self.report = PatchReport()
        self._jobs = 0
        self._answer, self.play.target.one = self.play.target.one, self._one
        self.play.scripts = _Scripts(lambda call, on_start, prefix: self._script(call.arguments, "", prefix))

    @property
    def version(self) -> str:
        return self.play.node.disk["app"]

    @property
    def versions(self) -> dict[str, str]:
        return self.play.node.disk

    def patch(self, version: str, **plan: Any) -> RunResult:
        return self._run(Plan(**{"save_packages": True} | plan), version)

    def downgrade(self, protect: str = "none", **order: Any) -> RunResult:
        return self._run(Plan(protect=protect, downgrade=Downgrade(**{"packages": ["app"]} | order)), "")

    def workflow(self, version: str = "") -> Workflow:
        """Return the last job, as a new supervisor has it."""
        context = self.play.context()
        job = replace(context.job, job_id=f"op-{self._jobs}", **self.job)
        context = replace(context, job=job, pmxcfs=self.pmxcfs)

        def run_script(on_start: Callable[[], None]) -> RunResult:
            context.journal.note(**self.facts)
            options = script_options(context)
            on_start()
            return self._script(options, version, "")

        return Workflow(context, run_script, lambda: None)

    def _run(self, plan: Plan, version: str) -> RunResult:
        self._jobs += 1
        self.play.plan, self.play.job_dir = plan, self.node_dir / "jobs" / str(self._jobs)
        self.play.job_dir.mkdir(parents=True)
        workflow = self.workflow(version)
        result = workflow.run()
        self.report = workflow.report(result)
        return result

    def _one(self, argv: Sequence[str]) -> ProcessResult:
        if "versions" in argv:
            rows = "".join(f"{name} installed {version}\n" for name, version in self.versions.items())
            return self.dpkg_answer or ended(0, rows.encode())
        return ended(0, self.answers[argv[3]].encode()) if argv[3:] and argv[3] in self.answers else self._answer(argv)

    def _script(self, options: Sequence[str], version: str, prefix: str) -> RunResult:
        self.options.append(list(options))
        self.on_script()
        result = self.results.get(len(self.options)) or self._install(options, version)
        (self.play.job_dir / f"{prefix}stdout").write_bytes(result.done.stdout if result.done else b"")
        return result

    def _install(self, options: Sequence[str], version: str) -> RunResult:
        steps = [(name, old, version) for name, old in self.versions.items() if version not in ("", old)]
        steps = [(name, old, "" if name.endswith("-old") else new) for name, old, new in steps]
        for option in options:
            if option.startswith("--downgrade="):
                _, name, old, new, checksum = option.split("=")
                if checksum != (new and f"{name}{new}"):
                    refusal = {"kind": "refused", "text": f"The saved package of {name} is missing or has changed."}
                    return RunResult(Outcome.REFUSED, refusal["text"], ended(2, output([refusal], [])))
                steps.append((name, old, new))
        changes = [{"name": name, "old_version": old, "version": new} for name, old, new in steps]
        notes = [{"kind": "reboot", "required": False}]
        notes.append({"kind": "profile", "stage": "before", "rows": [f"end {self.system}"]})
        if any(option.startswith(("--save-packages", "--downgrade")) for option in options):
            notes += map(self._save, changes)
        self.versions.update({name: new for name, _, new in steps})
        self.installations.append(self.version)
        for name, old in self.files:
            notes.append({"kind": "saved_file", "name": name, "old_version": old, "installed": self.versions[name]})
        if self.has_failing_postinst and self.version != "1":
            notes.append({"kind": "failed", "name": "app", "version": self.version, "line": "postinst: exit status 1"})
            return RunResult(Outcome.SCRIPT_FAILED, "dpkg failed.", ended(100, output(notes, changes)))
        return RunResult(Outcome.OK, "1 package.", ended(0, output(notes, changes)))

    def _save(self, change: Row) -> Row:
        name, old = change["name"], change["old_version"]
        origin = self.origin if name == "app" else "distribution"
        note = change | {"source": name.partition("-")[0], "origin": origin}
        if self.why_not_saved or (name, old) in self.unsavable:
            return note | {"kind": "not_saved", "why": self.why_not_saved}
        self.files.add((name, old))
        return note | {"kind": "saved", "sha256": old and f"{name}{old}"}
