"""The demo's story, one run of a schedule: two guests are rolled back, and then get all but the guilty update."""

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo import demo_applications, demo_compose, demo_cve, demo_guests, demo_shop
from nanny_ops.lab.demo.demo_guests import CACHE, DB, MAIL, WEB
from nanny_ops.lab.demo.stage import Stage
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.text import clock

SCHEDULE = "demo"
MONDAY, SUNDAY = 0, 6


def prepare(stage: Stage, lab: Lab, registry: str) -> None:
    """Give the guests their services and updates, and check them for updates. Raises MachineError."""
    demo_guests.separate_from_host(lab)
    demo_shop.install(lab)
    demo_cve.expose(lab, MAIL)
    demo_applications.install(lab)
    demo_compose.install(lab, registry)
    demo_compose.enable_checks(stage)
    stage.check_for_updates({"kinds": ["lxc", "qemu"]})
    demo_cve.match(stage)


def play(stage: Stage, lab: Lab) -> None:
    """Add the schedule, run it, and show what came of it. Raises MachineError if that is not the story."""
    print("\nA schedule patches all guests but cache1, which is left for you. It runs now, for a few minutes.")
    stage.run(f"schedule add {SCHEDULE} {_quiet_day()} 02:00 --exclude-vmid {CACHE} --updaters --recheck 0")
    stage.run(f"schedule run {SCHEDULE}")
    stage.wait("the schedule's run", lambda: _has_ended(stage))
    demo_cve.match(stage)
    stage.show("report")
    _check(stage, lab)


def _quiet_day() -> str:
    """Return a day on which no run begins by itself soon; Saturday stays free for the README's schedule."""
    return "fri" if clock.now().weekday() in (SUNDAY, MONDAY) else "mon"


def _has_ended(stage: Stage) -> bool:
    return any(rollout["finished_at"] or rollout["state"] == "halted" for rollout in stage.items("/api/rollouts"))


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
            raise MachineError(f"Only a guilty update should be held on {guest.name}, not {search['held']}.")
    if not demo_applications.is_as_told(lab):
        raise MachineError("One application should have been updated, and the other brought back with its data.")
