"""A fleet in which the guest ``app`` can be patched in every way."""

import json
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.assistant.tools import patching
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.investigations.action import Approvals
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import safeguards
from nanny_ops.control.release_upgrades import upgrade
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.schedules import offline_schedule, schedule_service
from nanny_ops.control.schedules import terms as schedule_terms
from nanny_ops.control.scripts.signing import load_signer
from nanny_ops.control.settings import Settings
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.investigation import InvestigationRequest, ProposedAction
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.release_upgrade import ReleaseUpgradeRequest
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.text.clock import TICK
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM, request
from tests.support import careful
from tests.unit.control.schedules.site import window_request

APP = {"names": ["app"]}


class Site(PackagedFleet):
    """Each method ``by_...`` orders a patch of ``app``, and returns the warnings that the admin gets."""

    def __init__(self, database: Database, now: datetime, folder: Path) -> None:
        super().__init__(database, now, {"app": ["openssl", "vim"], "other": ["openssl", "zsh"]})
        self.folder = folder
        #: The targets that agents hold orders for.
        self.held_offline: list[str] = []
        self.publish("vim")

    def pair(self, tag: str = "service-db") -> None:
        self.report("app", tags=tag)
        self.report("other", tags=tag)

    def address(self, name: str) -> dict[str, Any]:
        machine = self.machines[name]
        return {"agent_id": machine.node, "vmid": str(machine.vmid or "")}

    def order(self, name: str, **fields: Any) -> StoredOrder:
        terms = msgspec.convert({"mode": "apply", **self.address(name), **fields}, PatchRequest)
        return self.call(order_service.place, "patch", terms, "")[0]

    def stored(self, order_id: str) -> StoredOrder:
        return self.database.read_now(lambda tx: order_service.get(tx, PERSON, order_id))

    def orders(self, *names: str) -> list[StoredOrder]:
        """Place a single patch with the default safeguards for each machine, the oldest first."""
        placed = []
        for name in names:
            placed.append(self.order(name, **safeguards.patch({"mode": "apply", **self.address(name)})))
            self.now += TICK
        return placed

    def maintain(self, state: str, seconds: int) -> None:
        """Store a maintenance that holds the cluster for a time."""
        order = maintenance_kind.KIND.build(TEAM, {}, PERSON.id, self.now)
        progress = maintenance_store.to_result(maintenance_store.Progress(nodes=[], state=state, scope="c"))
        self.database.write_now(lambda tx: order_store.add(tx, order))
        self.database.write_now(lambda tx: order_store.change(tx, order.id, result=progress))
        self.later(seconds, lambda tx: order_store.change(tx, order.id, status="completed"))

    def weekly(self, blackouts: dict[str, Any] | None = None, **fields: Any) -> None:
        """Add a schedule that does not run today."""
        self.call(window_service.create, window_request(cron="0 3 * * wed", blackouts=blackouts or {}))
        self.add(name="weekly", **careful.schedule({"select": APP} | fields))

    def by_careful_schedule(self) -> list[str]:
        return self._by_schedule(careful.schedule({"select": APP}))

    def by_offline_schedule(self, **fields: Any) -> list[str]:
        warnings = self._by_schedule({"select": APP, "offline": True, **fields})
        agent, signer = HostAgent("pve1", TEAM, "pve1"), load_signer(self.folder)
        signed = self.database.write_now(lambda tx: offline_schedule.issue(tx, agent, signer, self.now))
        occurrences = json.loads(signed.document)["occurrences"]
        self.held_offline = [order["target"] for one in occurrences for order in one["orders"]]
        return warnings

    def by_rollout(self) -> list[str]:
        return self._by_rollout(request(select=APP))

    def by_name(self) -> list[str]:
        return self._by_rollout(request(**careful.by_hand(["app"], APP, {}, reboots=True)))

    def by_assistant(self) -> list[str]:
        def propose_and_approve(tx: Tx) -> list[str]:
            view = patching.FleetView(tx, PERSON, Settings(), self.now)
            proposal = patching.patch_targets(view, patching.Patch(targets=["app"]))
            for action in proposal.actions:
                if action.kind == "patch_apply":
                    patching._start_patch(view, action, "key")
            return [proposal.summary]

        return self.database.write_now(propose_and_approve)

    def by_order(self) -> list[str]:
        return order_kind.find("patch").to_response(self.order("app")).warnings

    def by_investigation(self) -> list[str]:
        def place(tx: Tx) -> str:
            asked = InvestigationRequest(**self.address("app"), issue="The shop is slow.")
            agent = order_service.get_agent(tx, PERSON, asked.agent_id)
            source = order_service.draft(tx, PERSON, "investigation", agent, asked, self.now)
            action = ProposedAction(number=1, action="patch", argument="", text="Patch it.", rule="old")
            return Approvals(Settings(), None, None)._place(tx, PERSON, source, action, self.now)

        key = self.database.write_now(place)
        return list(self.database.read_now(lambda tx: rollout_view.plan(tx, PERSON, key, self.now)).warnings())

    def by_release_upgrade(self) -> list[str]:
        placed, _ = self.call(upgrade.place, ReleaseUpgradeRequest(**self.address("app")), "")
        return order_kind.find("patch").to_response(placed).warnings

    def _by_rollout(self, terms: RolloutRequest) -> list[str]:
        plan = self.call(rollout_kind.preview, terms)
        self.call(rollout_kind.start, terms)
        return list(plan.warnings())

    def _by_schedule(self, fields: dict[str, Any]) -> list[str]:
        start = self.now + timedelta(seconds=10)
        self.call(window_service.create, window_request(name="soon", at=start.isoformat()))
        key = self.add(window="soon", **fields)
        schedule = self.database.read_now(lambda tx: schedule_service.visible(tx, PERSON, key))
        return list(self.call(rollout_kind.preview, schedule_terms.to_rollout(schedule)).warnings())
