"""The verdict for each outcome, and for what a report adds to it."""

import random
from datetime import UTC, datetime
from typing import Any, Literal

import pytest

from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import (
    Caution,
    PatchReport,
    ProbeResult,
    Protection,
    RemainingPackage,
    SavedEvidence,
    ServiceChange,
    StaleService,
    Suspect,
    Watch,
)
from nanny_ops.protocol.rehearsal import Rehearsal

LEVELS = {
    "success": "ok nothing_to_do",
    "degraded": "unhealthy rollback_failed quarantined not_rebooted",
    "unknown": "unknown target_lost timed_out cancelled expired",
}
LOST = ServiceChange(kind="service", name="shop.service", how="failed", lost=True, text="shop.service has failed")


def order(count: int = 1, outcome: str = "ok", **report: Any) -> OrderFacts:
    return OrderFacts(outcome=outcome, package_count=count, report=PatchReport(**report))


def codes(**facts: Any) -> list[str]:
    return [reason.code for reason in judge(Facts(**facts)).reasons]


@pytest.mark.parametrize("outcome", list(Outcome))
def test_every_outcome_has_a_level(outcome: Outcome) -> None:
    expected = next((level for level, names in LEVELS.items() if outcome in names.split()), "failed")
    assert judge(Facts(patch=order(outcome=outcome))).level == expected


@pytest.mark.parametrize(("outcome", "level"), [("cancelled", "skipped"), ("expired", "failed")])
def test_an_order_that_never_began_has_changed_nothing(outcome: str, level: str) -> None:
    verdict = judge(Facts(patch=OrderFacts(outcome=outcome, began=False)))
    assert (verdict.level, verdict.changed) == (level, False)


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        (order(outcome="of_a_later_release"), ["unknown"]),
        (order(watch=Watch(result="of_a_later_release")), ["health_unknown"]),
        (order(watch=Watch(result="degraded")), ["service_lost"]),
        (order(0, "nothing_to_do", left=[RemainingPackage(name="php", why="tested_gone")]), ["updates_withheld"]),
        (order(0, "nothing_to_do", left=[RemainingPackage(name="php", why="held")]), []),
        (order(left=[RemainingPackage(name="php", why="held", security=True)]), ["security_updates_left"]),
        (order(0, "nothing_to_do", cautions=[Caution(code="repository_missing", text="x")]), ["repository_missing"]),
        (order(cautions=[Caution(code="other_release", text="x")]), ["other_release"]),
        (order(cautions=[Caution(code="replacement_left", package="app", text="x")]), ["replacement_left"]),
        (order(left=[RemainingPackage(name="wiki", why="unprotected")]), ["vendor_updates_left"]),
        (
            order(0, "nothing_to_do", left=[RemainingPackage(name="wiki", why="unprotected", security=True)]),
            ["vendor_updates_left"],
        ),
        (order(cautions=[Caution(code="major_version", text="x")]), []),
        (
            order(
                0,
                "nothing_to_do",
                left=[RemainingPackage(name="runc", why="node", security=True)],
                cautions=[Caution(code="left_for_node", text="x")],
            ),
            ["left_for_node"],
        ),
        (order(stale=[StaleService(name="dbus", why="protected")]), []),
        (order(stale=[StaleService(name="php", why="still_stale")]), ["restart_required"]),
        (order(stale=[StaleService(name="php", why="reboot")], reboot_required=False), ["reboot_required"]),
        (order(reboot_required=None), []),
        (OrderFacts(has_probes=True, package_count=1), ["not_verified"]),
    ],
)
def test_patch_report_adds_codes_to_the_verdict(patch: OrderFacts, expected: list[str]) -> None:
    assert codes(patch=patch) == expected


def test_a_rollback_that_leaves_a_probe_failing_says_first_that_the_guest_is_not_healthy() -> None:
    probes = [
        ProbeResult(name="tcp 80", stage=stage, healthy=stage == "before") for stage in ("before", "after_rollback")
    ]
    verdict = judge(Facts(patch=order(outcome="rolled_back", probes=probes)))
    assert verdict.level == "degraded"
    assert verdict.headlines()[0] == "Status: needs repair: the rollback did not restore a healthy state (tcp 80)"


def test_later_probe_replaces_the_first_unless_it_is_unknown() -> None:
    known = {"patch": order(service_changes=[LOST]), "state": "succeeded", "step": "probe"}
    assert codes(**known, probe=order(watch=Watch(result="healthy"), service_changes=[])) == []
    assert codes(**known, probe=order(watch=Watch(result="unknown"))) == ["service_lost", "health_unknown"]


def test_a_later_failure_offers_the_rollback() -> None:
    verdict = judge(Facts(patch=order(), probe=order(service_changes=[LOST]), state="succeeded", step="probe"))
    assert [reason.code for reason in verdict.reasons] == ["failed_later"]
    assert "'nanny-ops snapshot rollback 107'" in verdict.remedy("lxc:107", "")
    assert "snapshot" not in verdict.remedy("host", "")


def test_a_rollback_after_the_reboot_says_what_broke_and_what_it_discarded() -> None:
    patch = order(protection=Protection(kind="snapshot", made_at="2027-01-31T02:00:00Z"))
    rollback = OrderFacts(started_at=datetime(2027, 1, 31, 2, 7, tzinfo=UTC))
    probe = order(service_changes=[LOST])
    facts = Facts(patch=patch, probe=probe, rollback=rollback, state="failed", step="probe", outcome="rolled_back")
    assert judge(facts).headlines() == [
        "Status: restored to the snapshot from before the patch",
        "Failure: before the rollback: shop.service has failed",
        "Data loss: changes made from 2027-01-31 02:00:00 to 02:07:00 UTC were discarded",
    ]


def test_a_broken_clone_names_cause_and_suspect_and_has_changed_nothing() -> None:
    broken = Rehearsal(result="broken", reason="shop.service has failed.", left="The clone 900001 is left.")
    suspects = [Suspect(name="shop", version="2", why="unit")]
    verdict = judge(Facts(patch=order(0, "rehearsal_failed", rehearsal=broken, suspects=suspects)))
    assert (verdict.level, verdict.changed, verdict.marks()) == (
        "failed",
        False,
        ["waiting for the removal of a clone"],
    )
    assert verdict.headlines()[1:] == [
        "Failure: on the clone: shop.service has failed",
        "Cause: shop 2 (possible: the failed service belongs to the package)",
    ]


def test_a_lock_that_is_left_makes_a_good_patch_a_warning() -> None:
    assert codes(patch=order(lock_left="Run 'pct unlock 101'.")) == ["lock_left"]


def test_a_clone_that_is_left_makes_a_good_patch_a_warning() -> None:
    assert codes(patch=order(rehearsal=Rehearsal(result="passed", left="It is locked."))) == ["clone_left"]
    assert codes(patch=order(rehearsal=Rehearsal(result="passed", unproven=["sync.service"]))) == []


@pytest.mark.parametrize(
    ("before", "after", "level"),
    [(None, None, "unknown"), (None, False, "unknown"), (None, True, "success"), (False, False, "success")],
)
def test_a_probe_that_could_not_run_before_leaves_the_health_unknown(
    before: bool | None, after: bool | None, level: str
) -> None:
    """An agent of 0.3.0 reports in this way a guest whose services it could not read."""
    probes = [
        ProbeResult(name="services", stage="before", healthy=before),
        ProbeResult(name="services", stage="after", healthy=after),
    ]
    assert judge(Facts(patch=order(probes=probes))).level == level


def test_an_own_check_that_warns_is_no_lost_service_and_is_told_once() -> None:
    text = "the check queue is WARNING now: 12 mails wait"
    worse = ServiceChange(kind="check", name="queue", how="failed", lost=True, text=text)
    said = SavedEvidence(subject="queue", line="12 mails wait")
    verdict = judge(Facts(patch=order(service_changes=[worse], evidence=[said], watch=Watch(result="degraded"))))
    assert (verdict.level, verdict.marks()) == ("degraded", ["failing a custom check"])
    assert verdict.lines()[1:] == ["Failure: the check queue is WARNING now: 12 mails wait"]
    assert codes(patch=order(service_changes=[worse, LOST])) == ["service_lost"]


def test_the_line_of_a_log_is_quoted_and_what_broke_is_not_repeated() -> None:
    latent = ServiceChange(kind="service", name="db.service", how="disabled", lost=True, text="db.service is disabled")
    said = SavedEvidence(subject="shop.service", line="cart has been removed")
    assert judge(Facts(patch=order(service_changes=[LOST, latent], evidence=[said]))).lines()[1:] == [
        "Status: needs repair: a service will fail at its next start",
        "Failure: shop.service has failed; db.service is disabled",
        "Log: cart has been removed (shop.service)",
    ]


@pytest.mark.parametrize(
    ("protection", "advice"),
    [
        (Protection(kind="snapshot", name="nanny-1"), "'nanny-ops snapshot rollback nanny-1'"),
        (Protection(kind="snapshot", name="nanny-1", removed_since=True), "Repair the service"),
        (Protection(kind="backup", name="vzdump-1"), "Or restore the backup from before the patch."),
    ],
)
def test_the_advice_to_go_back_names_the_snapshot_of_its_own_order(protection: Protection, advice: str) -> None:
    patch = order(service_changes=[LOST], protection=protection)
    remedy = judge(Facts(patch=patch)).remedy("lxc:107", "patch-1", patch.report.snapshot_name())
    assert advice in remedy
    assert ("snapshot rollback" in remedy) is ("snapshot rollback" in advice)


@pytest.mark.parametrize("awaits", ["rollback", "check"])
def test_no_rollback_by_hand_is_advised_while_the_rollout_is_at_work(awaits: Literal["rollback", "check"]) -> None:
    running = judge(Facts(patch=order(), state="running", step="probe", awaits=awaits))
    paused = judge(Facts(patch=order(), state="pending", step="probe", awaits=awaits))
    assert running.remedy("qemu:201", "patch-1").startswith("Wait")
    assert "snapshot rollback" not in running.remedy("qemu:201", "patch-1")
    assert "snapshot rollback" in paused.remedy("qemu:201", "patch-1")


def test_the_view_of_an_order_does_not_send_its_reader_to_itself() -> None:
    verdict = judge(Facts(patch=order(left=[RemainingPackage(name="php", why="failed", security=True)])))
    assert "patch show patch-1" in verdict.remedy("lxc:107", "patch-1")
    assert verdict.remedy("lxc:107", "patch-1", is_shown=True) == ""


@pytest.mark.safeguard
@pytest.mark.parametrize("seed", range(4))
def test_the_worst_reason_gives_the_level_and_no_later_order_makes_a_failed_patch_pass(seed: int) -> None:
    rng, worst_first = (
        random.Random(seed),
        ["degraded", "unknown", "failed", "warning", "pending", "success", "skipped"],
    )

    def some_order() -> OrderFacts:
        return order(rng.randrange(3), rng.choice([*Outcome, *[Outcome.OK] * 9]))

    for _ in range(250):
        later = {name: some_order() for name in ("reboot", "probe", "recheck") if rng.random() < 0.5}
        patch = some_order()
        verdict = judge(Facts(patch=patch, reboot_rule=rng.choice(["never", "if-required", "always"]), **later))
        levels = [reason.entry.level for reason in verdict.reasons]
        assert verdict.level == min(levels, key=worst_first.index, default="success")
        assert patch.outcome in LEVELS["success"].split() or verdict.level not in {"success", "warning"}


@pytest.mark.parametrize(
    ("probe", "expected"),
    [(None, ["not_watched"]), (order(0), ["not_watched"]), (order(0, watch=Watch(result="healthy")), [])],
    ids=["no check", "no comparison", "compared"],
)
def test_a_reboot_needs_its_own_health_check(probe: OrderFacts | None, expected: list[str]) -> None:
    patch = order(watch=Watch(result="healthy"), reboot_required=True)
    assert codes(patch=patch, reboot=OrderFacts(), probe=probe, state="succeeded", step="probe") == expected
