"""An appliance that looks like an ordinary distribution is found before its snapshot, and by a dry run."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import appliance
from nanny_ops.machine.procedure.workflow import Workflow
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from tests.support.processes import TIME_LIMIT
from tests.unit.machine.procedure.stage import Play, ended

pytestmark = pytest.mark.safeguard


def on_truenas(folder: Path, script: bytes) -> tuple[Play, Workflow]:
    play = Play(folder, Plan(protect="prefer-snapshot"))
    play.target.one = lambda argv: ended(0, b"Filesystem\n== appliance\ntruenas\n== docker\n")  # type: ignore[method-assign]
    workflow = play.workflow()
    workflow.context.job = replace(workflow.context.job, script=script)
    return play, workflow


def test_an_appliance_gets_neither_a_snapshot_nor_a_shipped_script(tmp_path: Path) -> None:
    play, workflow = on_truenas(tmp_path, shipped.content("apt"))
    report = workflow.report(workflow.run())
    assert report.end == StepEnd.APPLIANCE
    assert report.appliance == "truenas"
    assert "protect" not in [step.name for step in report.steps]
    assert play.scripts_run == 0


def test_the_own_script_of_an_admin_runs_on_an_appliance(tmp_path: Path) -> None:
    _, workflow = on_truenas(tmp_path, b"#!/bin/sh\nmidclt call update.update\n")
    assert workflow.run().outcome is Outcome.OK


@pytest.mark.parametrize(
    ("path", "content", "kind"),
    [
        ("usr/local/bin/pkg_mgmt_disabled", "", "truenas"),
        ("opt/vyatta/etc/version", "", "vyos"),
        ("run/ostree-booted", "", "rpm-ostree"),
        ("etc/os-release", 'ID="openwrt"\nID_LIKE="lede openwrt"\n', "openwrt"),
        ("etc/os-release", "ID='gentoo'\n", "gentoo"),
        ("etc/os-release", "ID=debian\n", ""),
    ],
)
def test_the_query_names_an_appliance_by_its_files(tmp_path: Path, path: str, content: str, kind: str) -> None:
    (tmp_path / path).parent.mkdir(parents=True)
    (tmp_path / path).write_text(content)
    query = appliance.QUERY.replace("root=", "root=$1", 1)
    assert run(["sh", "-c", query, "sh", str(tmp_path)], timeout=TIME_LIMIT).stdout.decode().strip() == kind


@pytest.mark.parametrize(("host", "end"), [(False, StepEnd.APPLIANCE), (True, StepEnd.FAILED_UNCHANGED)])
def test_a_dry_run_skips_a_guest_that_its_script_refuses_but_no_host(tmp_path: Path, host: bool, end: StepEnd) -> None:
    (tmp_path / "root/run").mkdir(parents=True)
    (tmp_path / "root/run/ostree-booted").touch()
    (tmp_path / "apt.sh").write_bytes(shipped.content("apt"))
    environment = {"PATH": "/usr/bin:/bin", "NANNY_ROOT": str(tmp_path / "root")}
    done = run(["sh", str(tmp_path / "apt.sh"), "--dry-run"], timeout=TIME_LIMIT, env=environment)
    play = Play(tmp_path, dry_run=True, host=host, script=lambda: RunResult(Outcome.SCRIPT_FAILED, "", done))
    assert play.workflow().run_plain(seal="", began="").end is end


@pytest.mark.parametrize(("output", "host"), [("\n", False), ("truenas\n", True)])
def test_neither_an_ordinary_guest_nor_a_host_is_left_as_an_appliance(tmp_path: Path, output: str, host: bool) -> None:
    context = Play(tmp_path, host=host).context()
    context.job = replace(context.job, script=shipped.content("apt"))
    appliance.refuse(context, output)
    assert not context.journal.facts.appliance
