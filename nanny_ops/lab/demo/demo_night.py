"""The demo's story, one run of a schedule: two guests are rolled back, and then get all but the faulty update."""

from collections.abc import Iterator
from dataclasses import dataclass, field

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo import demo_applications, demo_compose, demo_cve, demo_shop
from nanny_ops.lab.demo.demo_guests import CACHE, DB, MAIL, WEB
from nanny_ops.lab.demo.narration import say
from nanny_ops.lab.demo.node.job_server import SPEED
from nanny_ops.lab.demo.stage import Stage
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.rollout import RolloutTarget
from nanny_ops.protocol.text import clock

SCHEDULE = "demo"
MONDAY, SUNDAY = 0, 6


def prepare(stage: Stage, lab: Lab, registry: str) -> None:
    """Give the guests their services and updates, and check them for updates. Raises MachineError."""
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
    stage.wait("the schedule's run", _Progress(stage).tell)
    demo_cve.match(stage)
    stage.show(f"report {SCHEDULE}")  # the newest report may be that of a patch by the user
    _check(stage, lab)


def _quiet_day() -> str:
    """Return a day on which no run begins by itself soon; Saturday stays free for the README's schedule."""
    return "fri" if clock.now().weekday() in (SUNDAY, MONDAY) else "mon"


@dataclass
class _Progress:
    """The news of the schedule's run."""

    stage: Stage
    told: set[str] = field(default_factory=set)

    def tell(self) -> bool:
        """Print a line for each guest that was rolled back or has ended since; return whether the run is over."""
        schedule_id = self.stage.get(f"/api/schedules/{SCHEDULE}")["id"]
        for rollout in self.stage.items("/api/rollouts"):
            if rollout["schedule_id"] != schedule_id:  # the user's own
                continue
            for row in self.stage.items(f"/api/rollouts/{rollout['id']}/targets"):
                for line in _news(msgspec.convert(row, RolloutTarget)):
                    if line not in self.told:
                        self.told.add(line)
                        say(line)
            return bool(rollout["finished_at"]) or rollout["state"] == "halted"
        return False


def _news(target: RolloutTarget) -> Iterator[str]:
    guest = f"  {target.name} on {target.node}"
    search = target.verdict.search if target.verdict else None
    if search:
        yield f"{guest}: broken by its patch and rolled back; searching for the faulty update"
    if target.state == "succeeded":
        yield f"{guest}: patched, without the faulty update" if search and search.held else f"{guest}: patched"
    elif target.state not in ("pending", "running"):
        yield f"{guest}: {target.state}. {target.reason}"


def _check(stage: Stage, lab: Lab) -> None:
    rollout_id = stage.items(f"/api/schedules/{SCHEDULE}/runs")[-1]["rollout_id"]
    targets = stage.items(f"/api/rollouts/{rollout_id}/targets")
    by_name = {target["name"]: target for target in targets}
    for guest in lab.cluster.list_guests():
        if guest.vmid == CACHE:
            continue
        target = by_name.get(guest.name, {})
        if (outcome := target.get("outcome")) != "ok":
            raise MachineError(f"The patch of {guest.name} should have ended as ok, not as {outcome}.")
        search = target["verdict"]["search"] or {"held": []}
        if len(search["held"]) != (1 if guest.vmid in (WEB, DB) else 0):
            raise MachineError(f"Only a faulty update should be held on {guest.name}, not {search['held']}.")
    if not demo_applications.is_as_told(lab):
        raise MachineError("One application should have been updated, and the other brought back with its data.")
