"""Picked targets, and the patch as shown."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import inventory_store, selection_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import batches
from nanny_ops.control.patching import review as patch_review
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.patching.store.review_store import changes
from nanny_ops.protocol.patch import PackageChange
from tests.unit.control.batch_site import PERSON, TEAM, build, guest


def plan(tx: Tx, proposal: patch_review.Proposal, now: datetime) -> batches.Plan:
    return batches.plan(tx, PERSON, proposal.request, "", now, proposal.picked)


def dry_run(tx: Tx, now: datetime, *names: str) -> batches.Plan:
    guests = [row for row in selection_store.guest_summaries(tx, [TEAM]) if row.name in names]
    return batches.place(tx, plan(tx, patch_review.of_guests(guests), now), now)


def test_the_same_vmid_elsewhere_is_not_picked(database: Database, now: datetime) -> None:
    build(database, now)
    twin = guest(100, "twin", "pve9", now, id="twin", scope="other", cluster_pk=None)
    database.write_now(lambda tx: inventory_store.add_guests(tx, [twin]))
    planned = database.write_now(lambda tx: dry_run(tx, now, "web1"))
    assert ([target.name for target, _ in planned.orders], planned.batch.skipped) == (["web1"], [])


def test_a_target_whose_dry_run_failed_is_left_out(database: Database, now: datetime) -> None:
    build(database, now)

    def check(tx: Tx) -> None:
        dry = dry_run(tx, now, "web1", "web2")
        for (_, placed), status in zip(dry.orders, ("completed", "failed"), strict=True):
            order_store.change(tx, placed.id, status=status, result={"package_count": 1})
            patch_store.add_changes(tx, placed, [PackageChange(name="zlib")])
            patch_store.add_report(tx, placed, {"left": [{"name": "curl", "why": "held"}]})
        assert [(row.name, row.targets) for row in changes(tx, dry.batch.id)] == [("zlib", 1)]
        applied = plan(tx, patch_review.to_previewed_patch(tx, dry.batch, patch_review.DRY_RUN, 1), now)
        assert [(target.name, placed.request["only"]) for target, placed in applied.orders] == [("web1", ["zlib"])]
        assert [row["name"] for row in applied.batch.skipped] == ["web2"]
        assert patch_review.count_skipped(tx, [replace(applied.orders[0][1], result={})]) == [(("curl", "held", ""), 1)]

    database.write_now(check)
