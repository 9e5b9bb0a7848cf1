"""Batches: placed together, seen together, cancelled together, and of nobody else's team."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from sqlalchemy import event

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import event as activity_event
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import batches
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_batch import BatchRequest, PatchBatch, Select
from nanny_ops.protocol.patch_order import Hook
from tests.unit.control import batch_site
from tests.unit.control.batch_site import PERSON, TEAM
from tests.unit.control.cost import cost_of

ASKED = BatchRequest(order=PatchTerms(mode="dry-run", security_only=True), select=Select(tags=["web", "db"]))

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    batch_site.build(database, now)
    return database


def place(
    site: Database, now: datetime, request: BatchRequest = ASKED, key: str = "", person: Person = PERSON
) -> tuple[PatchBatch, bool]:
    planned = site.read_now(lambda tx: batches.plan(tx, person, request, key, now))
    if planned.dry:
        return batches.preview(planned), True
    if not planned.repeated:
        planned = site.write_now(lambda tx: batches.place(tx, planned, now))
    return site.read_now(lambda tx: batches.detail(tx, planned.batch)), not planned.repeated


def test_each_target_gets_an_order_and_the_others_a_reason(site: Database, now: datetime) -> None:
    batch, new = place(site, now)
    assert (new, batch.state, batch.placed, batch.left_out, batch.summary) == (True, "open", 2, 1, {"pending": 2})
    assert [(one.target, one.name, one.agent_id) for one in batch.targets] == [
        ("lxc:100", "web1", "a1"), ("lxc:101", "web2", "a2"),
    ]  # fmt: skip
    assert [(one.target, one.why) for one in batch.skipped] == [("lxc:102", "stopped")]
    order = site.read_now(lambda tx: order_store.get(tx, batch.targets[0].operation_id, "patch", [TEAM]))
    assert order is not None
    assert (order.batch_id, order.request["security_only"]) == (batch.id, True)


def test_a_preview_places_nothing(site: Database, now: datetime) -> None:
    batch, _ = place(site, now, replace(ASKED, dry=True))
    assert (batch.dry, batch.state, batch.id, len(batch.targets)) == (True, "preview", "", 2)
    assert site.read_now(lambda tx: order_store.page(tx, "patch", [TEAM], 9, 0))[1] == 0
    assert site.read_now(lambda tx: batches.page(tx, PERSON, 9, 0)) == ([], 0)


def test_batch_skips_only_the_targets_that_cannot_be_ordered(site: Database, now: datetime) -> None:
    batch, _ = place(site, now, replace(ASKED, select=Select(), all=True))
    assert {one.target: one.why for one in batch.skipped if one.why in {"refused", "no_script"}} == {
        "qemu:106": "refused", "lxc:108": "no_script",
    }  # fmt: skip
    wide = BatchRequest(order=PatchTerms(mode="apply", protect="require-snapshot"), select=Select(vmids=[100]))
    refused, _ = place(site, now, wide)
    assert (refused.placed, refused.state, refused.skipped[0].why) == (0, "ended", "refused")
    assert "cannot do this" in refused.skipped[0].reason


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (replace(ASKED, select=Select()), ValidationFailed),
        (replace(ASKED, order=replace(ASKED.order, exclude=["-y"])), ValidationFailed),
        (replace(ASKED, order=replace(ASKED.order, expires_at="soon")), ValidationFailed),
        (replace(ASKED, order=replace(ASKED.order, hooks=[Hook(stage="pre", script_id="none")])), NotFound),
        (replace(ASKED, team_id="team-9"), NotFound),
    ],
)
def test_invalid_batch_request_is_rejected_entirely(
    site: Database, now: datetime, request_: BatchRequest, error: type[Exception]
) -> None:
    with pytest.raises(error):
        place(site, now, request_)


def test_a_repeated_request_places_nothing_twice(site: Database, now: datetime) -> None:
    first, new = place(site, now, key="k")
    again, newer = place(site, now, key="k")
    assert (first, new, newer) == (again, True, False)
    with pytest.raises(Conflict):
        place(site, now, replace(ASKED, all=True), key="k")


def test_a_cancelled_batch_takes_back_what_is_open(site: Database, now: datetime) -> None:
    batch, _ = place(site, now)
    ended, _ = site.write_now(lambda tx: batches.withdraw(tx, PERSON, batch.id, now))
    cancelled = site.read_now(lambda tx: batches.detail(tx, batches.visible(tx, PERSON, batch.id)))
    assert (cancelled.state, cancelled.summary, len(ended)) == ("ended", {"cancelled": 2}, 2)
    none, _ = site.write_now(lambda tx: batches.withdraw(tx, PERSON, batch.id, now))
    again = site.read_now(lambda tx: batches.detail(tx, batches.visible(tx, PERSON, batch.id)))
    assert (again, none) == (cancelled, [])
    told, _ = site.read_now(lambda tx: activity_event.page(tx, PERSON, 9, 0, "batch", "", 0))
    assert [(one["kind"], one["object"]) for one in told] == [
        ("batch.cancelled", f"batch/{batch.id}"),
        ("batch.placed", f"batch/{batch.id}"),
    ]
    assert told[1]["detail"] == {"placed": 2, "left_out": batch.left_out, "mode": batch.order.mode}


def test_others_see_no_batch_and_viewers_cancel_none(site: Database, now: datetime) -> None:
    batch, _ = place(site, now)
    viewer = Person("user-2", "v@example.com", "v", False, {TEAM: "viewer"})
    stranger: Any = Person("user-3", "s@example.com", "s", False, {})
    with pytest.raises(Forbidden):
        site.write_now(lambda tx: batches.withdraw(tx, viewer, batch.id, now))
    with pytest.raises(Forbidden):
        place(site, now, person=viewer)
    with pytest.raises(NotFound):
        site.read_now(lambda tx: batches.visible(tx, stranger, batch.id))
    listed, total = site.read_now(lambda tx: batches.page(tx, viewer, 9, 0))
    assert (total, listed[0].summary, listed[0].targets) == (1, {"pending": 2}, [])


def test_more_targets_cost_no_more_queries(site: Database, now: datetime) -> None:
    def cost(request: BatchRequest) -> int:
        return cost_of(site, lambda tx: batches.plan(tx, PERSON, request, "", now)).queries

    one, all_ = replace(ASKED, select=Select(vmids=[100])), replace(ASKED, select=Select(kinds=["lxc"]))
    # With any stopped guest, one query finds the reboots under way, and one the suspended guests.
    # With any node that has no agent, one finds the agents that wait for it, and one the new agents.
    # With any guest of unknown status, four find out why its agent is away.
    assert cost(all_) == cost(one) + 8
    written: list[str] = []
    event.listen(site.engine, "before_cursor_execute", lambda *told: written.append(told[2]))
    counts = []
    for request in (one, all_):
        batch, _ = place(site, now, request)
        site.write_now(lambda tx, key=batch.id: batches.withdraw(tx, PERSON, key, now))
        counts.append(len(written))
    assert counts[1] <= 2 * counts[0] + 1, "one more agent is all that was looked up"


def test_an_agent_that_was_revoked_meanwhile_gets_no_order(site: Database, now: datetime) -> None:
    planned = site.read_now(lambda tx: batches.plan(tx, PERSON, ASKED, "", now))
    site.write_now(lambda tx: agent_store.change(tx, "a1", status="revoked"))
    with pytest.raises(Conflict, match="revoked"):
        site.write_now(lambda tx: batches.place(tx, planned, now))
    assert site.read_now(lambda tx: order_store.page(tx, "patch", [TEAM], 9, 0))[1] == 0


def test_a_large_batch_is_cancelled_in_steps(site: Database, now: datetime, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(batches, "CANCEL_BATCH", 1)
    batch, _ = place(site, now)
    number, more = 0, True
    while more:
        ended, more = site.write_now(lambda tx, before=number: batches.withdraw(tx, PERSON, batch.id, now, before))
        number += len(ended)
        shown = site.read_now(lambda tx: batches.detail(tx, batches.visible(tx, PERSON, batch.id)))
        assert (shown.cancelled_at is None) is more
    assert (number, shown.summary) == (2, {"cancelled": 2})
    told, _ = site.read_now(lambda tx: activity_event.page(tx, PERSON, 9, 0, "batch.cancelled", "", 0))
    assert [one["detail"]["cancelled"] for one in told] == [2]
