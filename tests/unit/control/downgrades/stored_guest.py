"""What the control plane has stored of one guest, in memory, for single decisions of a downgrade."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from nanny_ops import __version__
from nanny_ops.control.advisories import fixes
from nanny_ops.control.agents.store import agent_store, policy_store
from nanny_ops.control.downgrades import choices, steps, symptoms
from nanny_ops.control.downgrades import plan as downgrade_plan
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress
from nanny_ops.control.downgrades.search import planning
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.target import Target
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.store import offered_store
from nanny_ops.protocol.downgrade_run import DowngradeRequest
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.patch_order import PatchOptions
from tests.unit.control.rollouts.stored_run import Orders
from tests.unit.protocol.test_downgrade import NOW, update

APP = update("app=1=2", patch_id="older")
TLS = update("tls=1=2", "lib=1=2", patch_id="newer", installed_at="2027-01-02T03:00Z")
PLACE = TargetId("lab", "lxc:100")


class Guest:
    """It has the updates ``APP`` and ``TLS``, and the symptom ``cart``."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.orders = Orders(monkeypatch, NOW)
        self.agent = SimpleNamespace(id="pve1", team_id="team", hostname="pve1", version=__version__, dialect="guide")
        self.status = PatchStatus(*PLACE, "team")
        self.machine = Machine(
            agent=self.agent,
            target=Target("lxc:100", 100),
            place=PLACE,
            status=self.status,
            name="shop",
            named="100",
            is_excluded=False,
            updates=[APP, TLS],
            downgraded=[],
        )
        self.symptoms = {"cart": "/cart fails."}
        self.holds: list[str] = []
        #: Those that each draft of an order gets.
        self.warnings: list[str] = []
        self.versions = VersionTable()
        self.installed: SimpleNamespace | None = None
        monkeypatch.setattr(agent_store, "get", lambda *_: self.agent)
        monkeypatch.setattr(policy_store, "get_last", lambda *_: None)
        monkeypatch.setattr(Machine, "read", lambda *_: self.machine)
        monkeypatch.setattr(symptoms, "known", lambda *_: self.symptoms)
        monkeypatch.setattr(recent_updates, "inventory", lambda *_: self.installed)
        for user in (planning, downgrade_offer):
            monkeypatch.setattr(user, "held_patterns_by_target", lambda *_: {("pve1", "lxc:100"): self.holds})
        monkeypatch.setattr(failure_history, "at", lambda *_: self._history())
        for user in (choices, planning, symptoms):
            monkeypatch.setattr(user, "open_regressions_at", lambda *_: [])
        monkeypatch.setattr(order_store, "last_of_kind", lambda *_: [])
        monkeypatch.setattr(offered_store, "first_seen", lambda *_: {"app": {"3": NOW}})
        monkeypatch.setattr(fixes, "reopened", lambda *_: [])
        monkeypatch.setattr(steps, "require_search_steps", lambda *_: None)
        monkeypatch.setattr(order_service, "draft_step", self._draft)
        monkeypatch.setattr(order_service, "vetted", lambda _tx, order, _now: order)

    def change(self, **fields: Any) -> None:
        self.machine = replace(self.machine, **fields)

    def install(self, manager: str = "apt", **versions: str) -> None:
        self.installed = SimpleNamespace(
            manager=manager, packages=[InstalledPackage(name, own, "all", name, own) for name, own in versions.items()]
        )

    def damage(self) -> None:
        self.status.body[failure_history.FAILURE_HISTORY_KEY] = {"damage": {"order_id": "newer", "text": "It is down."}}

    def prepare(self, *packages: str, **fields: Any) -> downgrade_plan.Prepared:
        request = DowngradeRequest(agent_id="pve1", vmid=100, packages=list(packages), **fields)
        return downgrade_plan.prepare(None, self.machine, request, Settings.model_construct(), NOW)

    def add_downgrade(self, progress: Progress, status: str = "running", **spec: Any) -> StoredOrder:
        usual = {"agent_id": "pve1", "vmid": 100, "name": "shop", "place": PLACE, "options": PatchOptions()}
        stored = {"request": DowngradeSpec(**usual | spec), "result": msgspec.to_builtins(progress)}
        return self.orders.add("downgrade", kind="downgrade", status=status, **stored)

    def run(self, progress: Progress, **spec: Any) -> ParentOrder:
        """Return a downgrade or a search at the start of a transaction."""
        return ParentOrder(None, self.add_downgrade(progress, **spec), NOW)

    def _history(self) -> failure_history.FailureHistory:
        return failure_history.FailureHistory(**vars(failure_history.of(self.status)), versions=self.versions)

    def _draft(self, _tx: None, person: Any, _kind: str, _agent: Any, request: PatchRequest, _now: Any) -> StoredOrder:
        assert not person.is_admin
        return self.orders.add("draft", request=msgspec.to_builtins(request) | {"warnings": self.warnings})
