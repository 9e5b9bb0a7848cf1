"""What a result does to its operation, on both databases."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import result
from nanny_ops.errors import OperationMismatch
from nanny_ops.protocol import patch_report
from nanny_ops.protocol.operation import GOOD, MOVES, Outcome, Status
from nanny_ops.protocol.patch import PackageChange, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage, Step
from nanny_ops.protocol.text.clock import SECOND

AGENT = HostAgent("agent-1", team_store.DEFAULT, "pve1")
TOLD = ResultMetadata(operation_id="patch-1", success=True, package_list=[PackageChange(name="nginx", version="2")])


def operation(now: datetime) -> StoredOrder:
    asked = {"mode": "apply", "timeout_seconds": 60}
    at = now
    return StoredOrder(
        "patch-1", team_store.DEFAULT, AGENT.id, "patch", "pending", "host", asked, "user-1", at, at, at + 1000 * SECOND
    )


@pytest.fixture
def placed(database: Database, now: datetime) -> StoredOrder:
    row = agent_store.Agent(
        AGENT.id, AGENT.team_id, "pve1", "debian", "debian", "1", "", "6", "linux", [], "active", now
    )
    database.write_now(lambda tx: agent_store.add(tx, row))
    return database.write_now(lambda tx: lifecycle.create(tx, operation(now)))


def take(database: Database, now: datetime, told: ResultMetadata = TOLD, receipt: str = "a") -> result.Ingested:
    return database.write_now(lambda tx: result.ingest(tx, AGENT, "patch-1", told, receipt, now))


def test_the_same_result_ends_it_once(database: Database, placed: StoredOrder, now: datetime) -> None:
    first, again = take(database, now), take(database, now + timedelta(seconds=9))
    assert (first.order.status, first.order.outcome) == ("completed", "ok")
    assert (first.new, first.counts, again.new, again.counts) == (True, True, False, True)
    assert first.message == again.message
    assert database.read_now(lambda tx: patch_store.changes_of(tx, placed.id)) == TOLD.package_list


@pytest.mark.usefixtures("placed")
def test_a_second_result_does_not_count(database: Database, now: datetime) -> None:
    take(database, now)
    second = take(database, now, replace(TOLD, success=False), "b")
    assert (second.counts, second.new, second.order.status) == (False, False, "completed")


def test_late_result_completes_an_expired_order(database: Database, placed: StoredOrder, now: datetime) -> None:
    late = now + timedelta(days=1)
    database.write_now(lambda tx: lifecycle.sweep(tx, late))
    taken = take(database, late, replace(TOLD, started_at="2026-01-31T02:00:05Z"))
    assert taken.order.status == "completed"
    assert taken.order.result is not None
    assert [past["status"] for past in taken.order.result["history"]] == ["expired"]
    assert taken.order.started_at == placed.created_at + 5 * SECOND


@pytest.mark.usefixtures("placed")
def test_nul_bytes_and_bad_timestamps_do_not_reject_the_result(database: Database, now: datetime) -> None:
    odd = PackageChange(name="a\0b", version="\0")
    told = ResultMetadata(
        operation_id="patch-1", success=False, reason="N\0L", started_at="yesterday", package_list=[odd], outcome="\0"
    )
    taken = take(database, now, told)
    assert (taken.order.outcome, taken.order.started_at) == ("script_failed", None)
    assert "\0" not in taken.order.reason


@given(
    st.sampled_from(sorted(Status)),
    st.booleans(),
    st.sampled_from([*(outcome.value for outcome in Outcome), "", "strange"]),
)
def test_result_succeeds_only_if_both_flag_and_outcome_are_good(status: str, success: bool, said: str) -> None:
    held = replace(operation(datetime.fromisoformat("2026-01-31T02:00:00Z")), status=status)
    to, outcome, reason = result.end_of(held, replace(TOLD, success=success, outcome=said))
    good = success and (said in {"", "strange"} or said in GOOD)
    assert (to is Status.COMPLETED) == (outcome in GOOD) == good
    assert to in MOVES[Status(status)] or to == status or Status.FAILED not in MOVES[Status(status)]
    assert good or said not in {"", "script_failed"} or reason


@pytest.mark.parametrize("changes", [{"timestamp": "2026-01-01T00:00:00Z"}, {}])
def test_timestamp_is_not_part_of_the_result_identity(now: datetime, changes: dict[str, Any]) -> None:
    held = operation(now)
    assert result.identity_fields(held, replace(TOLD, **changes)) == result.identity_fields(held, TOLD)
    assert result.identity_fields(held, replace(TOLD, duration=1)) != result.identity_fields(held, TOLD)
    with pytest.raises(OperationMismatch):
        result.identity_fields(held, replace(TOLD, operation_id="other"))


def test_stored_report_distinguishes_holds_from_exclusions(
    database: Database, placed: StoredOrder, now: datetime
) -> None:
    held = {**placed.request, "holds": [{"name": "nginx", "reason": "r", "expires_at": "", "scope": "guest"}]}
    database.write_now(lambda tx: lifecycle.order_store.change(tx, placed.id, request=held))
    left = [
        RemainingPackage(name="nginx", why="excluded"),
        RemainingPackage(name="bash", why="excluded"),
        RemainingPackage(name="vim", why="held"),
    ]
    told_of = ["https://ops:hunter2@example.com/debian stable InRelease"]
    report = PatchReport(left=left, steps=[Step(name="script", reason="a\0b\x1b")], not_refreshed=told_of)
    size = [PackageChange(name="a", version="2", size=7)]
    take(database, now, replace(TOLD, report=report, package_list=size))
    told = database.read_now(lambda tx: patch_store.report_of(tx, placed.id))
    assert told is not None
    back = patch_report.restored(told)
    assert [one.why for one in back.left] == ["exception", "excluded", "held"]
    assert back.not_refreshed == ["https://ops:*******@example.com/debian stable InRelease"]
    assert back.steps[0].reason == "a\N{REPLACEMENT CHARACTER}b\N{REPLACEMENT CHARACTER}"
    assert database.read_now(lambda tx: patch_store.changes_of(tx, placed.id)) == size
