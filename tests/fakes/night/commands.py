"""The admin's commands to a simulated control plane; each calls the service behind its route."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.pause import switch
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.exclusion import ExclusionRequest
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.notification import NotificationRequest
from nanny_ops.protocol.pause import PauseRequest
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.window import WindowRequest
from tests.fakes.night.hindrance import Hindrance
from tests.fakes.night.plane import ADMIN, Plane
from tests.fakes.night.scenario import NODES, Scenario
from tests.support import careful

SCHEDULE = "nightly"


@dataclass
class Commands:
    """A guest is given by the VMID that it has now. A command that is refused raises, and changes nothing."""

    plane: Plane
    scenario: Scenario

    def set_up(self) -> None:
        """Do what a new user does: add a mail address, and a schedule for every night with the careful defaults."""
        window = WindowRequest(name="night", cron="0 3 * * *", duration_seconds=self.scenario.window_seconds)
        mail = NotificationRequest(name="mail", url="mailto://admin@example.com", rules=["digest", "failures"])
        self.call(window_service.create, window)
        self.call(schedule_service.create, _schedule(self.scenario, [], []))
        self.call(notification_target.create, mail, Endpoint("apprise", "admin", mail.url))

    def exclude(self, vmid: int) -> None:
        self.call(guest_exclusion.exclude, self.id_of(vmid), ExclusionRequest(reason="the vendor updates it"))

    def hold(self, vmid: int, package: str) -> None:
        request = ExceptionRequest(package=package, reason="certified", scope="guest", guest_id=self.id_of(vmid))
        self.call(hold_admin.add, request)

    def pause(self) -> None:
        self.plane.stage.tell("the admin pauses all changes")
        self.call(switch.pause, PauseRequest(reason="an outage"))

    def resume(self) -> None:
        self.plane.stage.tell("the admin allows changes again")
        self.call(switch.resume)

    def add_to_schedule(self, part: str, vmid: int) -> None:
        """Add a VMID to the schedule's ``select`` or ``exclude``, and send the rest back as it is stored."""
        stored = self.plane.database.read_now(lambda tx: schedule_service.visible(tx, ADMIN, SCHEDULE)).request
        request = msgspec.convert(msgspec.to_builtins(stored), ScheduleRequest)
        old = getattr(request, part)
        request = replace(request, **{part: replace(old, vmids=sorted({*old.vmids, vmid}))})
        self.call(schedule_service.change, SCHEDULE, replace(request, all=request.all and part != "select"))

    def renew_schedule(self, *, selected: list[int], unticked: list[int]) -> None:
        def write(tx: Tx) -> None:
            schedule_service.remove(tx, ADMIN, SCHEDULE, self._now())
            schedule_service.create(tx, ADMIN, _schedule(self.scenario, selected, unticked), self._now())

        self.plane.database.write_now(write)

    def patch(self, name: str, vmid: int) -> None:
        """Do ``nanny-ops patch GUEST --yes``."""
        request = msgspec.convert(careful.by_hand([name], {"vmids": [vmid]}, {}, reboots=True), RolloutRequest)
        prepared = self.call(rollout_kind.prepare, request)
        self.plane.database.write_now(lambda tx: rollout_kind.create(tx, prepared, self._now(), None))

    def id_of(self, vmid: int) -> str:
        def find(tx: Tx) -> str:
            scope = agent_store.get_many(tx, NODES)[NODES[0]].cluster_pk or ""
            guest = proxmox_store.known_guest(tx, scope, vmid)
            assert guest is not None, f"the product does not list guest {vmid}"
            return guest.id

        return self.plane.database.read_now(find)

    def call(self, service: Callable[..., Any], *arguments: object) -> Any:
        return self.plane.database.write_now(lambda tx: service(tx, ADMIN, *arguments, self._now()))

    def _now(self) -> datetime:
        return self.plane.stage.plane_time()


def _schedule(scenario: Scenario, selected: list[int], unticked: list[int]) -> ScheduleRequest:
    choice = {"all": not selected, "select": {"vmids": selected}, "exclude": {"vmids": unticked}}
    terms = careful.schedule({"name": SCHEDULE, "window": "night", **choice})
    if scenario.has_updaters:
        terms["policy"]["run_updaters"] = True
    if Hindrance.STOPPED in scenario.hindrances.values():
        terms["policy"]["start_stopped"] = True
    return msgspec.convert(terms, ScheduleRequest)
