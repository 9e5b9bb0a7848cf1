"""Which updaters a patch starts, and which releases it counts as tried."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.patch_records import image, updater
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.updaters import status as application_status
from nanny_ops.control.updaters.code_host import Answer
from nanny_ops.control.updaters.status import FRESH, Application
from nanny_ops.protocol.patch_report import PatchReport, Suspect
from nanny_ops.protocol.updater import Updater, UpdaterResult
from nanny_ops.protocol.views.updater import ApplicationStatus
from tests.unit.control.downgrades.stored_guest import PLACE
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
SECOND = timedelta(seconds=1)


def application(name: str, state: str, newest: str = "", **fields: Any) -> Application:
    status = ApplicationStatus(name=name, kind="own", state=state, newest=newest)
    return Application(updater=Updater(name=name), status=status, **fields)


STATUS = PatchStatus(*PLACE, "team")
STATUS.applications = application_status.to_stored(
    [
        application("fresh", "up_to_date", "2", answer=Answer(), answered_at=NOW - FRESH),
        application("stale", "up_to_date", "2", answer=Answer(), answered_at=NOW - FRESH - SECOND),
        application("unasked", "up_to_date", answered_at=NOW),
        application("packaged", "with_packages", answer=Answer(only_packages=True)),
        application("mixed", "with_packages"),
        application("notes", "pending", "v3"),
        application("wiki", "pending", "5", told=UpdaterResult(name="wiki", why="question")),
        application("odd", "unknown"),
    ]
)


def test_only_an_updater_that_is_known_to_have_no_work_is_left() -> None:
    plan = updater.plan_of(STATUS, NOW)
    assert [(one.name, one.why) for one in plan.left] == [("fresh", "current"), ("packaged", "only_packages")]
    assert (plan.wanted, len(plan.told)) == (["notes", "wiki"], 1)


def test_only_a_pending_release_is_offered_but_an_unknown_one_may_come() -> None:
    assert updater.offered(STATUS) == {("app:notes", "v3"), ("app:wiki", "5")}
    assert updater.pending(STATUS) == {"app:mixed", "app:notes", "app:wiki", "app:odd"}


@pytest.mark.parametrize(
    ("vmid", "refusal", "allowed", "running"),
    [
        (100, "", None, ["images", "updaters"]),
        (100, "", ["images", "updaters"], ["images", "updaters"]),
        (100, "", ["images"], ["images"]),
        (100, "", ["updaters"], ["updaters"]),
        (100, "", [], []),
        (100, "The agent is too old.", None, []),
        (None, "", None, []),
    ],
)
def test_updaters_and_images_need_a_guest_and_an_agent_that_can_and_may_update_them(
    monkeypatch: pytest.MonkeyPatch, vmid: int | None, refusal: str, allowed: list[str] | None, running: list[str]
) -> None:
    policy = None if allowed is None else SimpleNamespace(images="images" in allowed, updaters="updaters" in allowed)
    monkeypatch.setattr(capability, "refusal_of", lambda *_: refusal)
    monkeypatch.setattr(policies, "get_policy", lambda *_: policy)
    monkeypatch.setattr(patch_status_store, "find", lambda *_: STATUS)
    agent = SimpleNamespace(hostname="pve1", dialect="guide", version="")
    spec = PatchSpec(mode="apply", update_images=True, run_updaters=True, accept_outside_data=["shop"])
    for part in (updater, image):
        spec = part.with_plan(None, spec, agent, PLACE, vmid, NOW)
    has_updaters = "updaters" in running
    assert (spec.update_images, spec.run_updaters) == ("images" in running, has_updaters)
    assert (bool(spec.updaters and spec.updaters.wanted), bool(spec.accept_outside_data)) == (
        has_updaters,
        bool(running),
    )


@pytest.mark.parametrize(
    ("name", "result", "is_suspect", "version"),
    [
        ("notes", {"version": "2"}, False, "2"),
        ("notes", {"version": "3"}, False, "v3"),
        ("notes", {"version": "2", "why": "failed"}, False, "2"),
        ("notes", {"version": "2", "has_run": False}, True, None),
        *(("notes", {"why": why}, True, None) for why in ("download_failed", "rate_limit", "refused", "interrupted")),
        ("notes", {"version": "1"}, False, None),
        ("notes", {}, False, None),
        ("notes", {"version": "1"}, True, "v3"),
        ("notes", {}, True, "v3"),
        ("notes", {"why": "unproven"}, False, updater.UNKNOWN_VERSION),
        ("fresh", {}, True, updater.UNKNOWN_VERSION),
        ("unlisted", {}, True, updater.UNKNOWN_VERSION),
        ("unlisted", {"version": "2"}, False, "2"),
    ],
)
def test_a_release_counts_as_tried_only_if_its_updater_has_installed_it_or_is_suspected(
    name: str, result: dict[str, Any], is_suspect: bool, version: str | None
) -> None:
    own = UpdaterResult(name=name, **{"old_version": "1", "has_run": True} | result)
    others = [UpdaterResult(name="idle"), UpdaterResult(name="same", has_run=True)]
    suspects = [Suspect(name=name), *[Suspect(name=f"app:{name}")] * is_suspect]
    found = updater.changes(PatchReport(updater_results=[*others, own], suspects=suspects), STATUS)
    assert [(one.name, one.version) for one in found] == ([(f"app:{name}", version)] if version else [])


@pytest.mark.parametrize(
    ("suspects", "was_outage"), [([], False), (["app:wiki", "vim"], True), (["app:notes", "app:wiki"], False)]
)
def test_a_failure_is_an_outage_only_if_the_download_of_the_first_suspect_has_failed(
    suspects: list[str], was_outage: bool
) -> None:
    results = [UpdaterResult(name="notes", why="failed"), UpdaterResult(name="wiki", why="download_failed")]
    report = PatchReport(updater_results=results, suspects=[Suspect(name=name) for name in suspects])
    assert updater.was_outage(report) is was_outage


def test_a_broken_updater_is_tried_again_only_after_a_check_two_weeks_later() -> None:
    due = NOW + timedelta(days=13, hours=12)
    statuses = [None, STATUS, replace(STATUS, looked_at=due - SECOND), replace(STATUS, looked_at=due)]
    assert [updater.is_retry_due(status, NOW) for status in statuses] == [False, False, False, True]
