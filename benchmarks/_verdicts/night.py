"""One night of the README's schedule, and what a user and apt find in the guest the next morning."""

import time
from datetime import UTC, datetime

from benchmarks._verdicts.trial import Guest, NotPlayedError, Result, Trial

SCHEDULE = "all-guests"
#: Seconds for the night, as in the default window, and between two looks at it.
NIGHT, PAUSE = 4 * 3600, 4
WORKING = ("waiting", "running", "baking")
#: The least number of seconds that a guest gets to serve after the night, or after a restart.
PATIENCE = 30


def with_night(guest: Guest, trial: Trial) -> Result:
    """Let the schedule patch the guest, and grade the morning."""
    play_night(guest, trial, "--guest", str(guest.vmid))
    return morning(guest, trial)


def play_night(guest: Guest, trial: Trial, *selection: str) -> None:
    """Add the schedule, run it to its end, and note what the product says of the guest. Raises NotPlayedError."""
    guest.site.await_report(guest.vmid)
    guest.must("just_before")
    # Its window opens at once. After "schedule run" the recheck would not wait, and would leave a lone guest out.
    start = f"{datetime.now(UTC):%a %H:%M}".lower().split()
    options = (*selection, "--time-zone", "UTC", "--recheck", str(trial.recheck_minutes), *guest.scenario.options)
    guest.command("schedule", "add", SCHEDULE, *start, *options)
    run = guest.site.get(f"/api/schedules/{SCHEDULE}").json()["last_run"]
    if not run or not run["rollout_id"]:
        raise NotPlayedError(f"the schedule has not begun: {run}")
    rollout = run["rollout_id"]
    began = time.monotonic()
    while not _has_ended(guest, rollout):
        if time.monotonic() > began + NIGHT:
            raise NotPlayedError("the run did not end within a night")
        time.sleep(PAUSE)
    trial.seconds = time.monotonic() - began
    _read_night(guest, trial, rollout)


def morning(guest: Guest, trial: Trial) -> Result:
    """Grade a guest by its own state; nothing that the product says counts here. Raises NotPlayedError."""
    if not guest.does("true"):  # it was left stopped
        return "broken"
    guilty = guest.scenario.guilty
    trial.pending = guest.pending()
    lacking = set(trial.pending) - {guilty}
    if lacking and guilty in trial.pending and not guilty.startswith("image:"):
        lacking -= set(guest.lines(f"updates_that_need {guilty}"))
    trial.lacking = sorted(lacking)
    if not _works(guest, has_harm=guest.scenario.harmful and guilty not in trial.pending):
        return "broken"
    return "lacks updates" if lacking else "good morning"


def _works(guest: Guest, *, has_harm: bool) -> bool:
    """Return whether the guest serves its users, also on a later day."""
    scenario = guest.scenario
    serves = f"within {max(scenario.settle, PATIENCE)} works"
    if scenario.harmful and not guest.does(serves):  # the restarts below must not mend it
        return False
    if has_harm:  # a fault that only waits for a restart is still there
        guest.does("by_hand")
    guest.does("later")
    if scenario.next_boot or (has_harm and scenario.reboots):
        guest.reboot()
    if not guest.does(serves):
        return False
    return not (has_harm and guest.does(f"within {scenario.settle} fails"))


def _has_ended(guest: Guest, rollout: str) -> bool:
    if guest.site.get(f"/api/rollouts/{rollout}").json()["state"] in WORKING:
        return False
    # A halted rollout lets its running orders finish.
    return all(order["outcome"] for order in guest.site.get("/api/patches?limit=100").json()["items"])


def _read_night(guest: Guest, trial: Trial, rollout: str) -> None:
    site = guest.site
    targets = site.get(f"/api/rollouts/{rollout}/targets").json()["items"]
    (trial.answer,) = [target for target in targets if target["target"] == f"lxc:{guest.vmid}"]
    listed = site.get(f"/api/patches?vmid={guest.vmid}&limit=100").json()["items"]
    trial.orders = [site.get(f"/api/patches/{order['id']}").json() for order in reversed(listed)]
    tasks = site.lab.tasks.of(site.lab.nodes[0].name)
    trial.rollbacks = sum((task.kind, task.vmid) == ("vzrollback", str(guest.vmid)) for task in tasks)
    trial.note = f"{trial.answer['outcome']}, {trial.level}: {trial.answer['reason']}"
    printed = site.command("report", SCHEDULE)
    trial.morning_report = printed.stdout + printed.stderr
