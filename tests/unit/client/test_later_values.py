"""The client and its commands show a value that only a later control plane knows, and do not fail on it."""

import pytest

from nanny_ops.cli.operator.accounts import left_behind
from nanny_ops.cli.operator.investigations.investigation_view import action_line
from nanny_ops.cli.operator.patching.readiness_view import check_lines
from nanny_ops.client.response import record
from nanny_ops.protocol.finding import FindingGap
from nanny_ops.protocol.investigation import ProposedAction
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.readiness import Check, ReadinessReport
from nanny_ops.protocol.rollout import PlannedRing, PlannedTarget, RolloutPlan, RolloutRequest
from nanny_ops.protocol.user import LeftBehind
from nanny_ops.protocol.verdict import TargetVerdict

LATER = "novel"


def test_a_gap_of_an_unknown_kind_is_described() -> None:
    gap = record(FindingGap, {"team_id": "t", "kind": LATER, "total": 1, "names": "web1 (101)"})
    assert LATER in gap.describe()
    assert "web1 (101)" in gap.describe()


def test_an_unknown_state_of_readiness_is_named() -> None:
    assert LATER in record(ReadinessReport, {"state": LATER}).headline()


def test_a_check_of_an_unknown_level_is_listed() -> None:
    check = record(Check, {"name": "space", "level": LATER, "text": "Little is free."})
    assert f"{LATER}: space" in check_lines([check])


def test_an_unknown_state_of_an_action_is_named() -> None:
    values = {"number": 1, "action": "restart", "argument": "nginx", "text": "Restart it.", "rule": "r", "state": LATER}
    assert action_line(record(ProposedAction, values)).endswith(LATER)


def test_an_unknown_kind_that_an_account_left_behind_is_named(capsys: pytest.CaptureFixture[str]) -> None:
    item = record(LeftBehind, {"kind": LATER, "id": "i", "name": "n", "team_id": "t", "user_id": "u"})
    left_behind.report([item])
    assert LATER in capsys.readouterr().err


def test_an_unknown_rule_of_a_plan_is_named() -> None:
    place = {"target": "lxc:101", "name": "web", "node": "pve1", "services": [], "protection": "none"}
    updates = {"packages": [], "dry_run_at": None, "reboot": "no", "estimate_seconds": 0, "estimate_source": "default"}
    targets = [record(PlannedTarget, place | updates)] * 2
    ring = PlannedRing(name="all", concurrency=1, bake_seconds=0, error_budget=0, accept=[], targets=targets)
    request = record(RolloutRequest, {"policy": {"mode": "apply"}, "reboot": LATER})
    plan = RolloutPlan(hash="", request=request, rings=[ring], skipped=[], estimate_seconds=0, estimated_end=None)
    assert LATER in " ".join(plan_words.describe(plan))


def test_a_verdict_of_an_unknown_level_does_not_pass_for_a_success() -> None:
    assert record(TargetVerdict, {"level": LATER}).is_at_least("failed")
