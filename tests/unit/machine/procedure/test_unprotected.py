"""A guest without the requested snapshot or backup gets only its distribution's own updates."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import unprotected, workflow
from nanny_ops.machine.procedure.applications import update
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.patch_scripts.assembled import assembled
from nanny_ops.protocol.application import ImagePlan, ImageUpdate
from nanny_ops.protocol.patch_report import Protection
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard


def job(tmp_path: Path, protect: str, kind: str | None, **fields: object) -> JobContext:
    context = Play(tmp_path, Plan(protect=protect)).context()
    context.journal.note(protection=Protection(kind=kind) if kind else None)
    return replace(context, job=replace(context.job, **{"script": assembled("apt.sh"), "vmid": 101, **fields}))


@pytest.mark.parametrize(
    ("protect", "kind", "fields", "is_limited"),
    [
        ("prefer-snapshot", "none", {}, True),
        ("prefer-snapshot", None, {}, True),
        ("prefer-snapshot", "none", {"script": assembled("dnf.sh")}, True),
        ("prefer-snapshot", "none", {"script": assembled("apk.sh")}, True),
        ("prefer-snapshot", "snapshot", {}, False),
        ("prefer-snapshot", "backup", {}, False),
        ("none", None, {}, False),
        ("prefer-snapshot", "none", {"vmid": None}, False),
        ("prefer-snapshot", None, {"dry_run": True}, False),
        ("prefer-snapshot", "none", {"script": b"#!/bin/sh\n"}, False),
    ],
    ids=["none", "unknown", "dnf", "apk", "snapshot", "backup", "opted out", "node", "dry run", "custom script"],
)
def test_only_a_guest_that_lacks_its_protection_is_limited(
    tmp_path: Path, protect: str, kind: str | None, fields: dict, is_limited: bool
) -> None:
    assert ("--distribution-only" in workflow.script_options(job(tmp_path, protect, kind, **fields))) is is_limited


@pytest.mark.parametrize(("kind", "recreated"), [("none", ["blog"]), ("backup", ["blog", "shop"])])
def test_without_protection_only_an_accepted_project_gets_its_images(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, recreated: list[str]
) -> None:
    context = job(tmp_path, "prefer-snapshot", kind, images=ImagePlan(update=True, accepted=["blog"]))
    images = [ImageUpdate(project=name, service="web", image="nginx:latest") for name in ("blog", "shop")]
    context.remember(
        image_work=[ProjectWork(project=one.project, updates=[one], has_outside_data=False) for one in images]
    )
    done: list[ProjectWork] = []
    monkeypatch.setattr(update.aftercare, "record", lambda *_: None)
    monkeypatch.setattr(update, "_recreate", lambda _, works, **__: done.extend(works) or "")
    update.recreate(context)
    assert [work.project for work in done] == recreated
    left = [(one.project, one.why) for one in context.journal.facts.images_left]
    assert left == ([("shop", "unprotected")] if unprotected.applies(context) else [])


@pytest.mark.parametrize("protect", ["require-snapshot", "require-backup"])
def test_a_virtual_machine_that_lacks_any_kind_of_protection_is_limited(tmp_path: Path, protect: str) -> None:
    assert unprotected.applies(job(tmp_path, protect, "none", guest="qemu"))
