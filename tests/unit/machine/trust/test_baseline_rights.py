"""A carried baseline gets no right that the policy does not give to other orders."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from nanny_ops.machine.interface.plan import CarriedBaseline, Plan
from nanny_ops.machine.interface.verbs import ScriptJob
from nanny_ops.machine.trust.carried_baseline import bounded
from nanny_ops.machine.trust.policy import READING, Policy
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.before_patch import MAX_BASELINE
from nanny_ops.protocol.text.times import parse

NOON = datetime(2026, 1, 5, 12, tzinfo=UTC)
USUAL = Policy(operations=frozenset({"patch", "restart", "investigation"}))
CLAIMED = CarriedBaseline(packed="abcd", may_start=True, may_read_logs=True)
CHECK = ScriptJob(
    job_id="op-2",
    vmid=101,
    script=b"",
    sha256=shipped.digests()["apt"],
    argv=["--dry-run"],
    timeout_seconds=60,
    dry_run=True,
    output_cap=1000,
    plan=Plan(verifies="op-1", carried=CLAIMED),
)


@pytest.mark.parametrize(
    ("policy", "carried"),
    [
        (USUAL, CLAIMED),
        (replace(USUAL, operations=USUAL.operations - {"restart"}), replace(CLAIMED, may_start=False)),
        (replace(USUAL, times=parse(["22:00-05:00"], "UTC")), replace(CLAIMED, may_start=False)),
        (replace(USUAL, operations=USUAL.operations - {"investigation"}), replace(CLAIMED, may_read_logs=False)),
        (replace(USUAL, commands=frozenset({"df"})), replace(CLAIMED, may_read_logs=False)),
        (replace(USUAL, read_only=frozenset({"101"})), None),
        (READING, None),
    ],
)
def test_the_policy_decides_the_rights(policy: Policy, carried: CarriedBaseline | None) -> None:
    assert bounded(CHECK, policy, NOON).plan.carried == carried


@pytest.mark.parametrize(
    "job",
    [
        replace(CHECK, vmid=None),
        replace(CHECK, dry_run=False),
        replace(CHECK, plan=Plan(carried=CarriedBaseline(packed="A" * (MAX_BASELINE + 1)))),
    ],
    ids=["host", "patch", "too large"],
)
def test_only_the_check_of_a_guest_takes_a_baseline_of_bounded_size(job: ScriptJob) -> None:
    assert bounded(job, USUAL, NOON).plan.carried is None


@pytest.mark.parametrize(("hours", "may_remedy"), [("11:00-13:00", True), ("22:00-05:00", False)])
def test_a_recheck_restarts_nothing_outside_the_times_of_the_policy(hours: str, may_remedy: bool) -> None:
    job = replace(CHECK, plan=Plan(verifies="op-1", may_remedy=True))
    assert bounded(job, replace(USUAL, times=parse([hours], "UTC")), NOON).plan.may_remedy is may_remedy
