"""What an image update decides without an engine; tests/integration/applications has the rest."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import discovery, pull, recreation, update
from nanny_ops.machine.procedure.applications.pull import Details
from nanny_ops.machine.procedure.applications.update import outside_data
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.application import Applications, ImageDigest, ImagePlan, ImageUpdate, Project, Service
from nanny_ops.protocol.operation import Outcome
from tests.unit.machine.procedure.stage import DF, Play, ended

pytestmark = pytest.mark.safeguard


def calls_of(directory: Path, images: ImagePlan | None) -> int:
    play, calls = Play(directory), list[Sequence[str]]()

    def command(argv: Sequence[str], _seconds: float) -> ProcessResult:
        calls.append(argv)
        return ended(1, f"{DF}== inodes\n{DF}== docker\n".encode())

    play.target.command = command  # type: ignore[method-assign, assignment]
    workflow = play.workflow()
    workflow.context.job = replace(workflow.context.job, images=images)
    assert workflow.run().outcome == "ok"
    return len(calls)


def test_a_guest_without_docker_costs_no_further_call(tmp_path: Path) -> None:
    assert calls_of(tmp_path / "a", ImagePlan(update=True, remove=["sha256:" + "0" * 64])) == calls_of(
        tmp_path / "b", None
    )


@pytest.mark.parametrize(
    ("old", "new", "is_major"),
    [
        ("PG_MAJOR=16", "PG_MAJOR=17", True),
        ("PG_MAJOR=16", "PG_MAJOR=16", False),
        ("MARIADB_VERSION=1:11.4.2+maria~ubu2404", "MARIADB_VERSION=1:11.4.5+maria~ubu2404", False),
        ("MARIADB_VERSION=1:11.4.2+maria~ubu2404", "MARIADB_VERSION=1:11.8.2+maria~ubu2404", True),
        ("MYSQL_MAJOR=8.4", "MYSQL_MAJOR=innovation", True),
        ("MONGO_MAJOR=7.0", "MONGO_MAJOR=8.0", True),
        ("NGINX_VERSION=1.0", "NGINX_VERSION=2.0", False),
    ],
)
def test_only_a_new_major_version_of_a_database_is_held(old: str, new: str, is_major: bool) -> None:
    assert bool(pull.new_major_version(Details(id="a", variables=[old]), Details(id="b", variables=[new]))) is is_major


@pytest.mark.parametrize(
    ("created", "is_older"),
    [
        ("2026-01-01T00:00:00.123456789Z", True),
        ("2026-03-01T00:00:00Z", False),
        ("1970-01-01T00:00:00Z", False),
        ("", False),
    ],
)
def test_an_image_is_older_only_by_a_true_date(created: str, is_older: bool) -> None:
    assert Details(id="a", created=created).is_older_than(Details(id="b", created="2026-02-01T00:00:00Z")) is is_older


@pytest.mark.parametrize(
    ("change", "is_wanted"),
    [({}, True), ({"dry_run": True}, False), ({"vmid": None}, False), ({"images": ImagePlan()}, False)],
)
def test_images_are_updated_only_on_order_in_the_patch_of_a_guest(
    tmp_path: Path, change: dict, is_wanted: bool
) -> None:
    context = Play(tmp_path).context()
    context.job = replace(context.job, **{"images": ImagePlan(update=True)} | change)
    assert update.is_wanted(context) is is_wanted


DIGEST, OTHER_DIGEST = "sha256:" + "2" * 64, "sha256:" + "3" * 64
RUNNING = Details(id="old", created="2026-02-01T00:00:00Z", variables=["PG_MAJOR=16"])


@pytest.mark.parametrize(
    ("plan", "pulled", "why"),
    [
        ({}, {}, ""),
        ({"held": ["image:postgres"]}, {}, "exception"),
        ({"suspects": [ImageDigest(image="postgres:latest", digest=DIGEST)]}, {}, "suspect"),
        ({"suspects": [ImageDigest(image="postgres:latest", digest=OTHER_DIGEST)]}, {}, "suspect"),
        ({}, {"variables": ["PG_MAJOR=17"]}, "major_version"),
        ({}, {"created": "2026-01-01T00:00:00Z"}, "newer_than_tested"),
    ],
    ids=["sound", "held", "suspect", "suspect under another index", "major version", "downgrade"],
)
def test_no_service_of_a_tag_gets_an_image_that_one_must_not_get(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, plan: dict, pulled: dict, why: str
) -> None:
    local = {"old": RUNNING, "bare": Details(id="bare")}
    services = [Service(name=name, image="postgres:latest", image_id=name) for name in local]
    found = discovery.Found(applications=Applications(projects=[Project(name="shop", services=services)]))
    monkeypatch.setattr(discovery, "discover", lambda _: found)
    monkeypatch.setattr(pull, "details", lambda *_: local)
    monkeypatch.setattr(pull, "rooms", lambda *_: dict.fromkeys(local, 0))
    monkeypatch.setattr(
        pull, "pull", lambda *_: pull.Pulled(digest=DIGEST, details=replace(RUNNING, id="new", **pulled))
    )
    monkeypatch.setattr(
        recreation.Planner,
        "work_for",
        lambda _, project, new: ProjectWork(project=project.name, updates=new, has_outside_data=False),
    )
    context = Play(tmp_path).context()
    context.job = replace(context.job, images=ImagePlan(update=True, **plan))
    update.pull_images(context)
    assert [item.why for item in context.journal.facts.images_left] == ([why, why] if why else [])
    assert len(context.journal.facts.image_work) == (0 if why else 1)


def test_outside_data_forbids_no_rollback_before_a_container_is_recreated(tmp_path: Path) -> None:
    context = Play(tmp_path).context()
    context.remember(image_work=[ProjectWork(project="shop", updates=[], has_outside_data=True)])
    assert update.outside_data(context) == []


@pytest.mark.parametrize(
    ("was_begun", "done", "projects"),
    [(False, None, []), (True, 0, []), (True, 1, ["b"]), (True, 3, ["b", "c"]), (True, None, ["b", "c"])],
)
def test_outside_data_counts_for_each_project_that_may_have_been_reached(
    was_begun: bool, done: int | None, projects: list[str]
) -> None:
    works = [ProjectWork(project=name, updates=[], has_outside_data=name != "a") for name in "abc"]
    journal = Mock(begun=lambda _: was_begun, facts=Mock(image_work=works, projects_done=done))
    assert outside_data(Mock(journal=journal)) == projects


@pytest.mark.parametrize(
    ("case", "recreated", "whys"),
    [
        ({}, "abc", ["", "", ""]),
        ({"is_unprotected": True}, "b", ["", "unprotected", "unprotected"]),
        ({"is_cancelled": True}, "", ["not_reached"] * 3),
        ({"record": MachineError("No answer.")}, "", ["not_reached"] * 3),
        ({"damage": "A mount is missing."}, "abc", ["damaged"] * 3),
        ({"outcome": Outcome.SCRIPT_FAILED}, "abc", ["", "failed", "not_reached"]),
    ],
)
def test_projects_are_recreated_once_and_only_if_their_containers_are_known_and_protected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, case: dict[str, Any], recreated: str, whys: list[str]
) -> None:
    context, run = Play(tmp_path).context(), Mock(return_value=RunResult(case.get("outcome", Outcome.OK), ""))
    context.job = replace(context.job, images=ImagePlan(update=True, accepted=["b"]))
    updates = [ImageUpdate(project=name, service="web", image=name) for name in "abc"]
    works = [ProjectWork(project=one.project, updates=[one], has_outside_data=False) for one in updates]
    context.remember(image_work=works)
    monkeypatch.setattr(type(context), "cancelled", case.get("is_cancelled", False))
    monkeypatch.setattr(update.unprotected, "applies", lambda _: case.get("is_unprotected", False))
    monkeypatch.setattr(update.aftercare, "record", Mock(return_value={}, side_effect=case.get("record")))
    monkeypatch.setattr(update.aftercare, "damage", lambda *_: case.get("damage", ""))
    monkeypatch.setattr(update.addresses, "refresh", lambda *_: [])
    monkeypatch.setattr(update, "recreation", Mock(run=run, projects_done=lambda _: 1, is_at_fault=lambda _: False))
    update.recreate(context)
    update.recreate(context)
    assert "".join(work.project for call in run.call_args_list for work in call.args[1]) == recreated
    assert [one.why for one in update.results(context)] == whys
    suspected = "".join(one.project for one in context.journal.facts.changed_images)
    assert suspected == ("" if "damage" in case else "ab" if "outcome" in case else recreated)
