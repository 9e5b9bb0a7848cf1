"""A patch by hand and a dry run: what they leave in the mail, in the overview and among the reports."""

from typing import Any

import pytest

from nanny_ops.control.notifications.texts import task_result
from nanny_ops.control.reports import report as report_service
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.report import newest
from tests.fakes.simulated_fleet import PERSON
from tests.support import careful
from tests.support.overview import overview_of
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.rollouts.site import BROKEN, HEALTHY, watch_all
from tests.unit.control.schedules.site import ScheduledFleet


@pytest.fixture
def mail(site: Site, night: ScheduledFleet) -> Site:
    """The target of a person with the default rules, and guests that have snapshots."""
    site.add(rules=["digest", "failures"])
    site.change(type="apprise")
    watch_all(night)
    web1 = night.machines["web1"]
    web1.protection = Protection(kind="snapshot", name="nanny-1", ours=True, kept=True)
    web1.probed_after_rollback = HEALTHY
    return site


def by_hand(**policy: Any) -> dict[str, Any]:
    return careful.by_hand(["web1"], {"names": ["web1"]}, policy, reboots=True)


def play(mail: Site, night: ScheduledFleet, request: dict[str, Any]) -> list[dict[str, Any]]:
    """Start a request, and read the events while it runs, as the notifier does."""
    night.start(**request)
    for _ in range(5):
        night.run(120)
        mail.now = night.now
        messages = mail.queued()
    return messages


def problems(night: ScheduledFleet) -> list[str]:
    found = overview_of(night)
    assert found.failures == []
    return [state.title for state in found.states]


def test_a_good_patch_sends_nothing(mail: Site, night: ScheduledFleet) -> None:
    assert play(mail, night, by_hand()) == []
    assert night.begun() == ["web1"]


@pytest.mark.parametrize("step", ["patch", "reboot", "check"])
def test_a_rollback_is_one_message_and_one_problem(mail: Site, night: ScheduledFleet, step: str) -> None:
    web1 = night.machines["web1"]
    web1.reboot_required = True
    if step == "patch":
        web1.outcome = "rolled_back"
    elif step == "reboot":
        web1.reboot_outcome, web1.reboot_end = "not_rebooted", StepEnd.DID_NOT_START
    else:
        web1.probed = BROKEN
    (message,) = play(mail, night, by_hand())
    assert message["title"].endswith(": rolled back after a failed update")
    assert "rollout" not in f"{message['title']} {message['body']} {message['url']}".lower()
    assert problems(night) == ["web1: rolled back after a failed update"]
    web1.outcome, web1.reboot_required, web1.reboot_outcome, web1.reboot_end = "ok", False, "ok", ""
    play(mail, night, by_hand())
    (state,) = overview_of(night).states
    assert (state.tone, state.title) == ("ok", "web1: rolled back after an earlier patch")
    assert state.record.values("data_loss")


def test_a_failed_dry_run_is_no_message_problem_or_report(mail: Site, night: ScheduledFleet) -> None:
    night.start(name="earlier")
    night.run(600)
    before = mail.queued()
    for machine in night.machines.values():
        machine.packages = {"openssl": "3.0.3"}
    night.machines["web1"].outcome = "script_failed"
    play(mail, night, by_hand(mode="dry-run", protect="none", probes=[]))
    assert play(mail, night, {"name": "look", "policy": {"mode": "dry-run"}, "rings": [{"max_failures": 3}]}) == before
    assert problems(night) == []
    listed, _ = night.database.read_now(lambda tx: report_service.page(tx, PERSON, 10, 0))
    assert [one.name for one in listed] == ["look", "earlier"]
    assert newest(listed).name == "earlier"


def test_the_message_of_a_failed_reboot_announces_the_rollback(mail: Site, night: ScheduledFleet) -> None:
    mail.change(awaits_report=False)
    web1 = night.machines["web1"]
    web1.reboot_required = True
    web1.reboot_outcome, web1.reboot_end = "not_rebooted", StepEnd.DID_NOT_START
    first = play(mail, night, careful.terms({"select": {"names": ["web1"]}}))[0]
    assert first["data"]["kind"] == "reboot.ended"
    assert task_result.ROLLS_BACK in " ".join(first["body"].split())


@pytest.mark.parametrize(("outcome", "told"), [("ok", []), ("rollback_failed", ["rollback.ended"])])
def test_a_new_target_hears_singly_of_the_rollback_after_a_reboot_only_if_it_fails(
    mail: Site, night: ScheduledFleet, outcome: str, told: list[str]
) -> None:
    web1 = night.machines["web1"]
    web1.reboot_required, web1.rollback_outcome = True, outcome
    web1.reboot_outcome, web1.reboot_end = "not_rebooted", StepEnd.DID_NOT_START
    messages = play(mail, night, careful.terms({"select": {"names": ["web1"]}}))
    assert [message["type"] for message in messages] == [*told, "digest"]


def test_an_interrupted_patch_that_fails_its_target_is_told(mail: Site, night: ScheduledFleet) -> None:
    night.machines["web1"].prevented = {"apply": [("unknown", StepEnd.INTERRUPTED)]}
    messages = play(mail, night, {"select": {"names": ["web1"]}})
    assert "patch.ended" in [message["data"]["kind"] for message in messages]


def test_a_webhook_gets_each_event_of_a_patch_by_hand(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["all"], events=["rollout"])
    watch_all(night)
    kinds = [message["data"]["kind"].removeprefix("rollout.") for message in play(site, night, by_hand())]
    assert kinds == ["created", "started", "ring_started", "ring_passed", "ended"]


@pytest.mark.parametrize(
    ("end", "failures", "severities"),
    [
        (StepEnd.NO_NETWORK, 9, ["info", "info", "failure"]),
        (StepEnd.PACKAGES_LOCKED, 9, ["info", "info", "failure"]),
        (StepEnd.NO_NETWORK, 1, ["info", "success"]),
        (StepEnd.INTERRUPTED, 1, ["failure", "success"]),
    ],
)
def test_a_webhook_gets_a_failed_patch_as_a_failure_unless_another_attempt_follows(
    site: Site, night: ScheduledFleet, end: StepEnd, failures: int, severities: list[str]
) -> None:
    site.add(rules=["all"], events=["patch.ended"])
    watch_all(night)
    night.machines["web1"].prevented = {"apply": [("script_failed", end)] * failures}
    messages = play(site, night, by_hand())
    assert [one["severity"] for one in messages if one["data"]["detail"]["mode"] == "apply"] == severities
