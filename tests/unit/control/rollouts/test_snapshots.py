"""After several tries a guest keeps the snapshot from before its updates, and any that a check may still need."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import msgspec
import pytest

from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import Snapshot
from nanny_ops.control.rollouts.repeat import snapshots
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.rollouts.stored_run import Orders, target

pytestmark = pytest.mark.safeguard


HOUR = timedelta(hours=1)


def store(monkeypatch: pytest.MonkeyPatch, patches: str, state: str = "kept") -> dict[str, datetime]:
    """Give guest 100 a snapshot for each patch, and its namesake in another cluster one; return the new expiries."""
    guest = {"team_id": "", "scope": "far", "target": "lxc:100", "vmid": 100, "agent_id": "pve1"}
    row = Snapshot(id="other", kind="snapshot", name="", state=state, state_at=EPOCH, created_at=EPOCH, **guest)
    own = [replace(row, id=key, scope="lab", operation_id=key) for key in patches.split()]
    expiries: dict[str, datetime] = {}
    monkeypatch.setattr(snapshot_store, "of_rollout", lambda *_: {("far", "lxc:100"): [row], ("lab", "lxc:100"): own})
    monkeypatch.setattr(
        snapshot_store, "put", lambda _tx, one, known: known and expiries.update({one.id: one.expires_at})
    )
    return expiries


def test_an_earlier_snapshot_to_which_the_guest_was_rolled_back_has_the_usual_retention(
    orders: Orders, monkeypatch: pytest.MonkeyPatch
) -> None:
    expiries = store(monkeypatch, "p0 p1", "rolled_back")
    snapshots.after_tries(orders.run(), target("failed passed"))
    assert expiries == {"p0": EPOCH + 72 * HOUR}


@pytest.mark.parametrize(
    ("tries", "patches", "expired"),
    [
        ("partly passed", "p0 p1", "p1"),
        ("failed passed failed passed", "p0 p1 p2 p3", "p0 p2 p3"),
        ("failed failed inconclusive", "p0 p1 p2", "p0 p2"),
        ("nothing nothing", "p0 p1", "p0"),
        pytest.param("partly partly passed", "p1 p2", "", id="the first snapshot is gone"),
        ("passed", "locked p0", "locked"),
        ("passed", "interrupted p0", "p0"),
        ("passed", "silent p0", "p0"),
    ],
)
def test_the_newest_snapshot_from_before_any_change_stays_and_the_others_expire(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, tries: str, patches: str, expired: str
) -> None:
    expiries = store(monkeypatch, patches)
    for end in ("locked", "interrupted"):
        orders.add(end, {"end": end})
    snapshots.after_tries(orders.run(), target(tries))
    assert list(expiries) == expired.split()


@pytest.mark.parametrize(("window", "hours"), [(-1, 0), (2, 2), (20, 12)])
def test_the_last_snapshot_stays_until_the_window_or_the_night_ends(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, window: int, hours: int
) -> None:
    expiries, run = store(monkeypatch, "p0 p1 p2"), orders.run()
    run.progress.until = run.now + window * HOUR
    snapshots.after_tries(run, target("partly partly passed"))
    assert expiries == {"p1": run.now, "p2": run.now + hours * HOUR}


@pytest.mark.parametrize(
    ("guest", "ring", "rollout", "expires"),
    [
        ({}, {}, "running continue", True),
        ({}, {}, "running wait", False),
        ({"level": "degraded"}, {}, "failed continue", False),
        ({"state": "pending"}, {}, "running continue", False),
        ({"state": "running"}, {}, "running continue", False),
        ({"state": "pending"}, {}, "failed continue", True),
        ({"waiting_since": EPOCH}, {}, "running continue", False),
        ({}, {"bake_seconds": 60}, "running continue", False),
        ({}, {"bake_seconds": 60, "baked": True}, "running continue", True),
    ],
)
def test_the_end_of_a_run_takes_no_snapshot_from_a_guest_that_is_down_or_awaits_a_check(
    orders: Orders,
    monkeypatch: pytest.MonkeyPatch,
    guest: dict[str, Any],
    ring: dict[str, Any],
    rollout: str,
    expires: bool,
) -> None:
    status, after_failure = rollout.split()
    expiries, run = store(monkeypatch, "p0 p1"), orders.run(after_failure=after_failure)
    run.order = replace(run.order, status=status)
    run.progress.rings.insert(0, msgspec.structs.replace(run.ring, **ring))
    run.progress.ring = 1
    shop = target("partly passed", **{"state": "succeeded"} | guest)
    monkeypatch.setattr(rollout_store, "targets_among", lambda _tx, _id, keys: [shop] if shop.target in keys else [])
    snapshots.after_run(run)
    assert expiries == ({"p1": run.now} if expires else {})


def test_a_later_snapshot_expires_even_if_the_guest_was_rolled_back_to_it(
    orders: Orders, monkeypatch: pytest.MonkeyPatch
) -> None:
    expiries = store(monkeypatch, "p0 p1 p2", "rolled_back")
    snapshots.after_tries(orders.run(), target("partly failed passed"))
    assert expiries == {"p1": orders.now, "p2": orders.now + 12 * HOUR}
