"""The demo's story, one run of a schedule: one faulty update is downgraded, and another needs a rollback."""

from dataclasses import dataclass, field

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo import demo_applications, demo_compose, demo_cve, demo_orders, demo_shop
from nanny_ops.lab.demo.demo_guests import CACHE, DB, MAIL, WEB
from nanny_ops.lab.demo.narration import say
from nanny_ops.lab.demo.node.job_server import SPEED
from nanny_ops.lab.demo.stage import Stage
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.rollout import RolloutTarget
from nanny_ops.protocol.text import clock

SCHEDULE = "demo"
MONDAY, SUNDAY = 0, 6


def prepare(stage: Stage, lab: Lab, registry: str) -> None:
    """Give the guests their services and updates, and check them for updates. Raises MachineError."""
    for vmid in (WEB, DB):
        if not lab.cluster.guests[vmid].real:
            lab.power.simulated(vmid).name_release()
    demo_shop.install(lab)
    demo_cve.expose(lab, MAIL)
    demo_applications.install(lab)
    demo_compose.install(lab, registry)
    demo_compose.enable_checks(stage)
    stage.check_for_updates({"kinds": ["lxc", "qemu"]})
    demo_cve.match(stage)


def play(stage: Stage, lab: Lab) -> None:
    """Add the schedule, run it, and show what came of it. Raises MachineError if that is not the story."""
    say("\nA schedule patches all guests except cache1, which you can patch yourself later.")
    say(f"To save time, health checks wait only 1/{SPEED} as long as on a real node.")
    stage.run(f"schedule add {SCHEDULE} {_quiet_day()} 02:00 --exclude-guest {CACHE} --updaters --recheck 0")
    stage.run(f"schedule run {SCHEDULE}")
    customers, progress = demo_orders.Customers(lab), _Progress(stage)

    def is_over() -> bool:
        customers.order()
        return progress.tell()

    stage.wait("the schedule's run", is_over)
    demo_cve.match(stage)
    stage.show(f"report {SCHEDULE}")  # the newest report may be that of a patch by the user
    _check(stage, lab)
    demo_orders.recover(lab, _report(stage, first_patch(stage, "web1")).kept_states[-1])


def first_patch(stage: Stage, name: str) -> str:
    """Return the ID of a guest's first patch in the schedule's last run."""
    orders = _targets(stage)[name].orders
    return orders.get("first_patch") or orders["patch"]


def _targets(stage: Stage) -> dict[str, RolloutTarget]:
    rollout_id = stage.items(f"/api/schedules/{SCHEDULE}/runs")[-1]["rollout_id"]
    targets = msgspec.convert(stage.items(f"/api/rollouts/{rollout_id}/targets"), list[RolloutTarget])
    return {target.name: target for target in targets}


def _report(stage: Stage, patch_id: str) -> PatchReport:
    return msgspec.convert(stage.get(f"/api/patches/{patch_id}")["report"] or {}, PatchReport)


def _quiet_day() -> str:
    """Return a day on which no run begins by itself soon; Saturday stays free for the README's schedule."""
    return "fri" if clock.now().weekday() in (SUNDAY, MONDAY) else "mon"


@dataclass
class _Progress:
    """The news of the schedule's run."""

    stage: Stage
    told: set[str] = field(default_factory=set)

    def tell(self) -> bool:
        """Print a line for each guest that has ended since; return whether the run is over."""
        schedule_id = self.stage.get(f"/api/schedules/{SCHEDULE}")["id"]
        for rollout in self.stage.items("/api/rollouts"):
            if rollout["schedule_id"] != schedule_id:  # the user's own
                continue
            for row in self.stage.items(f"/api/rollouts/{rollout['id']}/targets"):
                target = msgspec.convert(row, RolloutTarget)
                if target.state not in ("pending", "running") and target.name not in self.told:
                    self.told.add(target.name)
                    say(f"  {target.name} on {target.node}: {self._end_of(target)}")
            return bool(rollout["finished_at"]) or rollout["state"] == "halted"
        return False

    def _end_of(self, target: RolloutTarget) -> str:
        if target.state != "succeeded":
            return f"{target.state}. {target.reason}"
        report = _report(self.stage, target.orders.get("first_patch") or target.orders["patch"])
        if report.rolled_back:
            return "patched without the faulty update, which needed a rollback"
        return "patched; the faulty update was downgraded" if report.downgraded else "patched"


def _check(stage: Stage, lab: Lab) -> None:
    targets = _targets(stage)
    for guest in (guest for guest in lab.cluster.list_guests() if guest.vmid != CACHE):
        if (state := targets[guest.name].state) != "succeeded":
            raise MachineError(f"The patch of {guest.name} should have succeeded, and is {state}.")
        report = _report(stage, first_patch(stage, guest.name))
        downgraded = [update.source for update in report.downgraded]
        if (bool(report.rolled_back), downgraded) != (guest.vmid == WEB, [demo_shop.NEW.name] * (guest.vmid == DB)):
            raise MachineError(f"Only db1 should have needed a downgrade, and web1 a rollback; see {guest.name}.")
    if not demo_applications.is_as_told(lab):
        raise MachineError("One application should have been updated, and the other brought back with its data.")
