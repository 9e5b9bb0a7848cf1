"""Whether a thing is there: yes, no, or nobody knows, and never a guess."""

from datetime import datetime
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.fleet.snapshot_status import LAG, LastReadings
from nanny_ops.control.fleet.store.snapshot_store import Snapshot
from nanny_ops.protocol.text.clock import SECOND, from_micros, from_seconds

NOW = from_seconds(10**9)
MADE = NOW - 5 * 3600 * SECOND
ROW = Snapshot(
    id="s", team_id="t", scope="c", target="lxc:100", vmid=100, kind="snapshot", name="nanny-1", agent_id="a",
    state="kept", state_at=MADE, created_at=MADE, made_at=MADE,
)  # fmt: skip


def guest(**more: Any) -> Any:
    told = {"kind": "lxc", "vmid": 100, "node": "pve1", "reported_by": "a", "gone_at": None, "unknown_since": None}
    return SimpleNamespace(**{**told, "name": "web1", "body": {}, **more})


def line(state: str = "ok", at: datetime | None = NOW, reason: str = "") -> Any:
    return SimpleNamespace(state=state, at=at, reason=reason)


def judged(row: Snapshot, of: Any, told: Any, thing: str = "") -> bool | None:
    lines = {("c", "a", thing): told} if told else {}
    return LastReadings({"snapshot": lines, "backup": lines}, NOW).get_presence(row, of).exists


LISTED, EMPTY = {"snapshots": [{"name": "nanny-1"}]}, {"snapshots": list[Any]()}


@pytest.mark.rows("F17")
@pytest.mark.parametrize(
    ("body", "told", "there"),
    [
        (LISTED, line(), True),
        (EMPTY, line(), False),
        ({}, line(), None),
        (LISTED, None, None),
        (LISTED, line("forbidden", None, "The token lacks VM.Audit."), None),
        (LISTED, line("stale"), None),
        (LISTED, line(at=NOW - 4 * 3600 * SECOND), None),
    ],
)
def test_only_a_fresh_list_marks_a_snapshot_as_absent(body: Any, told: Any, there: bool | None) -> None:
    assert judged(ROW, guest(body=body), told) is there


def test_new_snapshot_is_assumed_present_until_a_later_listing() -> None:
    young = Snapshot(**{**vars(ROW), "made_at": NOW - 9 * SECOND})
    found = LastReadings({"snapshot": {("c", "a", ""): line(at=NOW - 60 * SECOND)}}, NOW).get_presence(
        young, guest(body=EMPTY)
    )
    assert (found.exists, found.age_seconds) == (True, 9)
    assert judged(young, guest(body=EMPTY), None) is True
    assert judged(young, guest(body=EMPTY), line(at=NOW + LAG)) is False
    assert judged(ROW, guest(body=EMPTY), None) is None


def test_snapshot_is_absent_for_a_deleted_guest_and_unknown_for_an_unknown_one() -> None:
    assert judged(ROW, None, line()) is None
    assert judged(ROW, guest(body=LISTED, gone_at=from_micros(5)), line()) is False
    assert judged(ROW, guest(body=LISTED, unknown_since=from_micros(5)), line()) is None
    assert judged(ROW, guest(body=LISTED), line(), "lxc/100") is True
    removed = Snapshot(**{**vars(ROW), "state": "removed"})
    assert judged(removed, guest(body=LISTED), line()) is False
    asked_for = Snapshot(**{**vars(ROW), "state": "made"})
    assert judged(asked_for, guest(body=EMPTY), line(at=MADE)) is None


@pytest.mark.parametrize(
    ("backup", "there"),
    [
        ({"found": True, "last_volume": "nanny-1", "last_at": 9}, True),
        ({"found": True, "last_volume": "other", "last_at": 10**9}, None),
        ({"found": True, "last_volume": "other", "last_at": 5}, None),
        ({"found": False}, None),
        (None, None),
    ],
)
def test_backup_presence_is_judged_from_the_newest_backup_only(backup: Any, there: bool | None) -> None:
    row = Snapshot(**{**vars(ROW), "kind": "backup"})
    assert judged(row, guest(body={"backup": backup}), line(), "pve1") is there
    assert (
        judged(row, guest(body={"backup": backup}, gone_at=from_micros(5)), line(), "pve1") is there
    )  # it outlives its guest


def test_presence_age_is_that_of_the_last_listing() -> None:
    told = LastReadings({"snapshot": {("c", "a", ""): line(at=NOW - 7 * SECOND)}}, NOW).get_presence(
        ROW, guest(body=LISTED)
    )
    assert (told.age_seconds, told.checked_at) == (7, NOW - 7 * SECOND)
    assert LastReadings.of.__doc__ is not None
