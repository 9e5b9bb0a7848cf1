"""One moment of a rollout with its orders in memory, for decisions that would take a whole night to reach."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import SuspectRanking
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import after_failure
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Progress, Target
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.rollout import Ring
from nanny_ops.protocol.search import SearchRecord, Try
from tests.fakes.simulated_fleet import TEAM, request
from tests.unit.control.rollouts.site import WATCHED

TRIES = {
    "passed": Try(order_id="", result="passed", updates=1),
    "failed": Try(order_id="", result="failed", updates=1),
    "loss": Try(order_id="", result="loss_stays", updates=1),
    "inconclusive": Try(order_id="", result="inconclusive"),
    "clone": Try(order_id="", result="failed", on_clone=True),
    "partly": Try(order_id="", result="passed", is_incomplete=True, updates=1),
    "nothing": Try(order_id="", result="passed", is_incomplete=True),
}
#: A policy that allows every remedy, and the report of a patch that has taken its snapshot.
REPAIRING = WATCHED | {"rollback": "auto", "save_packages": True}
SNAPSHOT = {"protection": {"kind": "snapshot", "name": "nanny-1"}}


class Orders:
    """Takes the place of the tables of orders and of their reports."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, now: datetime) -> None:
        self.now = now
        self.by_id: dict[str, StoredOrder] = {}
        self._reports: dict[str, dict[str, Any]] = {}
        monkeypatch.setattr(order_store, "find", lambda _tx, key: self.by_id.get(key))
        monkeypatch.setattr(order_store, "get", lambda _tx, key, *_: self.by_id.get(key))
        monkeypatch.setattr(order_store, "get_many", self._get_many)
        monkeypatch.setattr(order_store, "open_of_kind", self._open_of_kind)
        monkeypatch.setattr(patch_store, "report_of", lambda _tx, key: self._reports.get(key))

    def add(self, key: str, report: dict[str, Any] | None = None, **fields: Any) -> StoredOrder:
        """Store an order; by default a patch of guest 100 that has just ended."""
        patch = StoredOrder(key, TEAM, "pve1", "patch", "completed", "lxc:100", {}, "admin", self.now, self.now, NEVER)
        usual = {"vmid": 100, "outcome": "ok", "started_at": self.now, "finished_at": self.now}
        fields["request"] = {"mode": "apply"} | msgspec.to_builtins(fields.get("request", {}))
        self.by_id[key] = replace(patch, **usual | fields)
        self._reports[key] = msgspec.to_builtins(report or {})
        return self.by_id[key]

    def run(self, **terms: Any) -> Run:
        """Return a running rollout with one ring, which goes on after failures."""
        progress = Progress("rollout", TEAM, "night", "", "", "running", rings=[rollout_ring.to_progress(Ring(), 2)])
        order = self.add("rollout", kind="rollout", status="running")
        return Run(None, order, progress, request(**{"after_failure": "continue"} | terms), self.now)

    def _get_many(self, _tx: None, keys: Sequence[str]) -> dict[str, StoredOrder]:
        return {key: self.by_id[key] for key in keys if key in self.by_id}

    def _open_of_kind(self, _tx: None, _team: str, kind: str) -> Sequence[StoredOrder]:
        return [one for one in self.by_id.values() if (one.kind, one.status) == (kind, "running")]


class Evidence:
    """Takes the place of the failure history of guest 100; by default its patches have tried two updates."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.changes = [PackageChange(name=name, version="2") for name in ("vim", "app")]
        self.held, self.history, self.has_unreached = {"app"}, FailureHistory(), False
        self.ranking = SuspectRanking([("app", "2"), ("vim", "2")], 1, "named", 1)
        monkeypatch.setattr(failure_history, "changes_of", lambda _tx, key: self.changes if key[:1] == "p" else [])
        monkeypatch.setattr(failure_history, "at", lambda *_: self.history)
        monkeypatch.setattr(failure_history, "rank", lambda *_: self.ranking)
        monkeypatch.setattr(failure_history, "has_unreached", lambda *_: self.has_unreached)
        suspects = SimpleNamespace(histories={}, of=lambda _place: self.history, on=self._held_among)
        monkeypatch.setattr(after_failure, "suspects_of", lambda _run: suspects)

    def _held_among(self, _place: object, versions: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
        return [one for one in versions if one[0] in self.held]


def target(tries: str = "", **fields: Any) -> Target:
    """Return guest 100 after some words of ``TRIES``; their patches are p0, p1 and so on."""
    done = [replace(TRIES[word], order_id=f"p{number}") for number, word in enumerate(tries.split())]
    rounds = tuple(TargetOrders(patch=one.order_id) for one in done)
    orders = TargetOrders(rounds=rounds, patch=done[-1].order_id if done else "p0", check="check")
    search = msgspec.to_builtins(SearchRecord(tries=done)) if done else None
    verdict = {"level": fields.pop("level", "success"), "search": search}
    found = Target("rollout", 0, TEAM, 0, "lab", "lxc:100", "shop", "pve1", 60, 0, orders=orders, verdict=verdict)
    return replace(found, **fields)


def having(guest: Target, **orders: str) -> Target:
    """Return a target that also has these orders."""
    return replace(guest, orders=replace(guest.orders, **orders))
