"""What an image update decides without an engine; tests/integration/applications has the rest."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.applications import pull, update
from nanny_ops.machine.procedure.applications.pull import Details
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.application import ImagePlan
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
