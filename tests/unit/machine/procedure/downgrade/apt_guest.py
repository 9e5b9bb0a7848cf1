"""Successive jobs in memory on a guest whose script saves and downgrades; the shard ``downgrades`` has the real one."""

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
from nanny_ops.machine.trust.downgrade import MARK
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport
from tests.unit.machine.procedure.stage import Play, ended


@dataclass
class _Scripts:
    run: Callable[..., RunResult]
    target: object = None
    at_once: bool = False


class AptGuest:
    """It has the package ``app`` in version 1, and works with 1 and 2."""

    def __init__(self, directory: Path) -> None:
        self.play, self.node_dir, self.pmxcfs = Play(directory), directory, directory / "pve"
        self.origin, self.system, self.why_not_saved = "distribution", "a", ""
        self.has_failing_postinst = False
        self.files: set[str] = set()
        self.installations: list[str] = []
        self.report = PatchReport()
        self._jobs = 0
        self._answer, self.play.target.one = self.play.target.one, self._one
        self.play.scripts = _Scripts(lambda call, on_start, prefix: self._script(call.arguments, "", prefix))

    @property
    def version(self) -> str:
        return self.play.node.disk["app"]

    def patch(self, version: str, **plan: Any) -> RunResult:
        return self._run(Plan(**{"save_packages": True} | plan), version)

    def downgrade(self, protect: str = "none", **order: Any) -> RunResult:
        return self._run(Plan(protect=protect, downgrade=Downgrade(packages=["app"], **order)), "")

    def workflow(self, version: str = "") -> Workflow:
        """Return the last job, as a new supervisor has it."""
        context = self.play.context()
        job = replace(context.job, job_id=f"op-{self._jobs}", script=b"#!/bin/sh" + MARK + saving.MARK)
        context = replace(context, job=job, pmxcfs=self.pmxcfs)

        def run_script(on_start: Callable[[], None]) -> RunResult:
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
        return ended(0, f"app installed {self.version}\n".encode()) if "versions" in argv else self._answer(argv)

    def _script(self, options: Sequence[str], new: str, prefix: str) -> RunResult:
        old = self.version
        for option in options:
            if option.startswith("--downgrade="):
                _, _, old, new, checksum = option.split("=")
                assert checksum == f"sum{new}"
        changes = [{"name": "app", "old_version": old, "version": new}] if new != old else []
        notes = [{"kind": "reboot", "required": False}]
        notes.append({"kind": "profile", "stage": "before", "rows": [f"end {self.system}"]})
        if changes and any(option.startswith(("--save-packages", "--downgrade")) for option in options):
            saved = changes[0] | {"source": "app", "origin": self.origin}
            if self.why_not_saved:
                notes.append(saved | {"kind": "not_saved", "why": self.why_not_saved})
            else:
                notes.append(saved | {"kind": "saved", "sha256": f"sum{old}"})
                self.files.add(old)
        self.play.node.disk["app"] = new
        self.installations.append(new)
        notes += [{"kind": "saved_file", "name": "app", "old_version": one, "installed": new} for one in self.files]
        if has_failed := self.has_failing_postinst and new != "1":
            notes.append({"kind": "failed", "name": "app", "version": new, "line": "postinst: exit status 1"})
        stdout = "".join(f"nanny-note {json.dumps(one)}\n" for one in notes) + json.dumps(changes)
        (self.play.job_dir / f"{prefix}stdout").write_text(stdout)
        if has_failed:
            return RunResult(Outcome.SCRIPT_FAILED, "dpkg failed.", ended(100, stdout.encode()))
        return RunResult(Outcome.OK, "1 package.", ended(0, stdout.encode()))
