"""One night of a careful schedule on a node that allows rehearsals, so that clones search for the guilty package."""

import json
import time
from typing import Any

from benchmarks._verdicts.trial import READY, Guest, NotPlayedError, Result, Trial

#: Seconds for the night, as in the default window, and between two looks at it.
NIGHT, PAUSE = 4 * 3600, 15
WORKING = ("waiting", "running", "baking")


def with_clones(guest: Guest, trial: Trial) -> Result:
    """Let a rollout with the terms of a schedule patch the guest, and see in the guest what is left."""
    site = guest.site
    site.await_report(guest.vmid)
    guest.must("just_before")
    began = time.monotonic()
    rollout = _play_night(guest)
    trial.seconds = time.monotonic() - began
    (target,) = site.get(f"/api/rollouts/{rollout}/targets").json()["items"]
    listed = site.get(f"/api/patches?vmid={guest.vmid}&limit=100").json()["items"]
    orders = [site.get(f"/api/patches/{one['id']}").json() for one in reversed(listed)]
    trial.answer = target | {"all_orders": orders}
    failed = [key for step, key in target["orders"].items() if step.startswith("first_")] or target["orders"].values()
    trial.orders = [order for order in orders if order["id"] in failed]
    trial.clones = sum(_has_clone(order) for order in orders)
    trial.rollbacks = sum(bool((order["report"] or {}).get("rolled_back")) for order in orders)
    trial.rollbacks += sum(key.startswith("rollback-") for key in set(target["orders"].values()))
    for words in (("report", rollout), ("patch", "show", str(guest.vmid))):
        guest.record(" ".join(words), site.command(*words))
    left = (orders[-1]["report"] or {}).get("left", [])
    trial.proven = [package["name"] for package in left if "proven on a clone" in package["reason"]]
    trial.restored, trial.left = guest.does(f"within {READY} works"), guest.pending()
    trial.note = f"{trial.clones} clones, proven: {trial.proven}, {len(trial.left)} pending"
    return "rolled back" if trial.rollbacks else "caught" if target["state"] == "failed" else "passed"


def _play_night(guest: Guest) -> str:
    """Return the ID of the rollout once it has nothing more to do. Raises NotPlayedError."""
    words = ("rollout", "start", "--vmid", str(guest.vmid), "--careful", "--after-failure", "continue", "--json")
    started = guest.site.command(*words)
    if not guest.record(" ".join(words), started):
        raise NotPlayedError("the rollout did not start")
    deadline = time.monotonic() + NIGHT
    while time.monotonic() < deadline:
        rollout = guest.site.get(f"/api/rollouts/{json.loads(started.stdout)['id']}").json()
        if rollout["state"] not in WORKING:
            return str(rollout["id"])
        time.sleep(PAUSE)
    raise NotPlayedError("the rollout did not end within a night")


def _has_clone(order: dict[str, Any]) -> bool:
    return bool(((order["report"] or {}).get("rehearsal") or {}).get("vmid"))
