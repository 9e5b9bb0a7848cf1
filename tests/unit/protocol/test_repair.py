"""What a result says about the remedies, the compared data and the kept states."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from nanny_ops.protocol import data_loss, record_text
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.kept_state import MAX_COMMAND, KeptState
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import PatchReport, ServiceChange, Watch
from nanny_ops.protocol.remedies import Reason, Remedies
from nanny_ops.protocol.repair import Repair
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.verdict import TargetVerdict, VerdictReason

AT = datetime(2027, 1, 9, 2, tzinfo=UTC)
LOST = ServiceChange(kind="service", name="shop.service", how="failed", lost=True, text="shop.service has failed")
SHOP = RecentUpdate(source="shop", packages=[ReplacedPackage(name="shop", old_version="1", version="2")])
BEFORE_ROLLBACK = KeptState(
    name="nanny-kept-b",
    method="snapshot",
    before="rollback",
    made_at="2027-01-09T02:04:00Z",
    node="pve1",
    folder="/mnt/b",
    open_command="mkdir /mnt/b && mount -o ro /dev/pve/b /mnt/b",
    close_command="umount /mnt/b",
)
BEFORE_DOWNGRADE = replace(BEFORE_ROLLBACK, name="nanny-kept-a", before="downgrade", open_command="open a")
DOWNGRADES = ["downgrade_suspects"]


def task(outcome: str, end: StepEnd, kept: list[KeptState], **remedies: Any) -> OrderFacts:
    is_repaired = end is StepEnd.DOWNGRADED
    report = PatchReport(
        remedies=Remedies(**remedies),
        downgraded=[SHOP] if is_repaired else [],
        watch=Watch(result="healthy" if is_repaired else "broken", lost=[LOST]),
        service_changes=[LOST] if outcome == "unhealthy" else [],
    )
    return OrderFacts(outcome=outcome, end=end, package_count=1, report=report, kept_states=kept, started_at=AT)


def repaired(**remedies: Any) -> OrderFacts:
    return task("ok", StepEnd.DOWNGRADED, [BEFORE_DOWNGRADE], tried=DOWNGRADES, last="none", **remedies)


def record(**facts: Any) -> ResultRecord:
    return data_loss.with_action(judge(Facts(**facts)).record())


@pytest.mark.parametrize(
    ("remedies", "claim"),
    [
        ({}, "no data files were compared"),
        (
            {"compared_files": 3, "is_data_unread": True},
            "the data files could not be compared, so check that the older version has not damaged any data",
        ),
        ({"compared_files": 3}, "the sizes of 3 data files were compared: none was missing or smaller afterwards"),
        (
            {"compared_files": 3, "smaller_files": ["/var/lib/shop/db"]},
            "data files that were missing or smaller after a downgrade: /var/lib/shop/db",
        ),
    ],
)
def test_a_repair_claims_only_what_was_compared(remedies: dict[str, Any], claim: str) -> None:
    told = record(patch=repaired(**remedies))
    assert told.headline == "repaired by a downgrade of shop"
    assert told.values("failure") == ["before the downgrade: shop.service has failed"]
    assert (told.values("downgraded"), told.values("repair")[1:]) == (["shop 2 to 1"], [claim])
    assert told.values("kept_state") == [
        "snapshot nanny-kept-a has the state from before the downgrade, at least until 2027-01-23 02:04 UTC"
    ]
    assert ("open a" in told.values("recovery")) == bool({"smaller_files", "is_data_unread"} & remedies.keys())
    assert not told.values("data_loss")


@pytest.mark.parametrize(
    ("remedies", "why"),
    [
        ({"reason": "not_running"}, "the guest was not running"),
        ({"reason": "no_downgrade"}, "none of the updates could be downgraded"),
        ({"reason": "ineffective", "tried": DOWNGRADES}, "the failure persisted after all updates"),
        ({"reason": "migrated", "migration": "The update replaced /var/lib/shop/db."}, "replaced /var/lib/shop/db"),
    ],
)
def test_a_rollback_says_why_and_where_the_discarded_state_is(remedies: dict[str, Any], why: str) -> None:
    told = record(patch=task("rolled_back", StepEnd.ROLLED_BACK, [BEFORE_ROLLBACK], last="roll_back", **remedies))
    assert why in told.values("repair")[0]
    assert told.values("data_loss")
    assert "nanny-kept-b has the state from before the rollback, until you remove it" in told.values("kept_state")[0]
    assert told.values("recovery")[1::2] == [BEFORE_ROLLBACK.open_command, BEFORE_ROLLBACK.close_command]
    assert told.values("action")[-1] == "copy any missing data from the kept state"


def test_a_rollback_without_a_kept_state_promises_no_recovery() -> None:
    told = record(patch=OrderFacts(outcome="rolled_back"))
    assert told.values("action") == ["check whether the guest received data during that time"]


def test_a_guest_that_does_not_boot_has_the_kept_state_of_its_rollback_task() -> None:
    told = record(
        patch=OrderFacts(package_count=1),
        reboot=OrderFacts(outcome="unhealthy", end=StepEnd.UNHEALTHY),
        rollback=OrderFacts(end=StepEnd.ROLLED_BACK_UNCHECKED, kept_states=[BEFORE_ROLLBACK]),
        state="failed",
        step="probe",
        outcome="rolled_back",
    )
    assert told.values("repair") == ["no downgrade was possible, because the guest was not running"]
    assert BEFORE_ROLLBACK.open_command in told.values("recovery")


def test_an_undo_replaces_the_failed_check_but_not_a_later_one() -> None:
    failed = OrderFacts(outcome="unhealthy", report=PatchReport(service_changes=[LOST], watch=Watch(result="broken")))
    facts = Facts(patch=OrderFacts(package_count=1), undo=repaired(), state="succeeded", step="probe")
    earlier, later = (replace(failed, started_at=AT + timedelta(minutes=minutes)) for minutes in (-1, 1))
    assert judge(replace(facts, probe=earlier, recheck=earlier)).is_repaired
    assert judge(replace(facts, probe=later)).level == "degraded"


def test_each_obstacle_to_a_rollback_has_its_own_words() -> None:
    others = {Reason.KEEPS_DATA, Reason.REPAIRED, Reason.NOT_RUNNING, Reason.MIGRATED}
    obstacles = set(Reason) - others - {Reason.NO_DOWNGRADE, Reason.INEFFECTIVE}
    alerts = [task("unhealthy", StepEnd.UNHEALTHY, [], last="alert", reason=one) for one in obstacles]
    texts = {record(patch=one).values("repair")[0] for one in alerts}
    assert len(texts) == len(obstacles)
    assert not any("a rollback is unsafe" in text for text in texts)


def test_an_alert_quotes_the_obstacle_and_says_how_to_allow_a_rollback() -> None:
    alert = task(
        "unhealthy", StepEnd.UNHEALTHY, [], last="alert", reason="state_not_kept", obstacle="The pool is full."
    )
    verdict = judge(Facts(patch=alert))
    assert "the guest's current state cannot be kept: the pool is full" in verdict.as_text()
    assert any("free space" in str(one) for one in verdict.actions("lxc:101", "patch-1", "nanny-1"))


def test_a_known_failure_beside_an_unknown_check_advises_the_rollback_once() -> None:
    reasons = [VerdictReason(code="service_lost"), VerdictReason(code="health_unknown")]
    verdict = TargetVerdict(level="degraded", reasons=reasons)
    actions = verdict.actions("qemu:101", "patch-1", "nanny-1")
    assert sum("snapshot rollback nanny-1" in str(one) for one in actions) == 1


def test_a_recovery_command_is_whole_or_absent() -> None:
    command = " && ".join(["mount /a /b"] * (MAX_COMMAND // 15))
    kept = data_loss.kept([replace(BEFORE_ROLLBACK, open_command=command, close_command="umount\x1b /b")])
    shown = record_text.converted(kept, lambda text: text[:50])
    assert command in map(str.strip, record_text.lines(shown, width=80))
    assert "\x1b" not in "".join(shown.values("recovery"))
    assert not any("mount" in line for line in record_text.short(kept, 2 * MAX_COMMAND))


@pytest.mark.safeguard
@pytest.mark.parametrize("sign", [{}, {"migration": "a"}, {"smaller_files": ["/a"]}, {"is_data_unread": True}])
@pytest.mark.parametrize("tried", [[], ["roll_back"], DOWNGRADES, ["roll_back", "downgrade_others"]])
def test_the_data_is_in_doubt_after_any_downgrade_with_any_sign(tried: list[str], sign: dict[str, Any]) -> None:
    was_downgraded = "downgrade" in "".join(tried)
    assert Repair(remedies=Remedies(tried=tried, **sign)).doubts_data is (was_downgraded and bool(sign))
