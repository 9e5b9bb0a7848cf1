"""The set "search": whether the downgrade search finds a faulty update among real ones, given a failing test."""

import shlex
import subprocess
import time

from benchmarks._verdicts import day
from benchmarks._verdicts.night import PATIENCE, morning
from benchmarks._verdicts.trial import Guest, NotPlayedError, Result, Search, Trial

#: Written after the patch, so that a rollback would lose it.
_LATER_DATA = "/var/lib/sample/written-after-the-patch"


def with_search(guest: Guest, trial: Trial) -> Result:
    """Install all updates, and search with the scenario's own test. Raises NotPlayedError."""
    _break_by_patch(guest)
    day.use(guest, 2)  # a scenario's has_data expects the data of two days
    guest.must(f"touch {_LATER_DATA}")
    words = ("patch", "downgrade", str(guest.vmid), "--search", "--allow-vendor", "--run", _test_command(guest))
    began = time.monotonic()
    try:
        guest.record(shlex.join(words), guest.site.command(*words, "--yes"))
    except subprocess.TimeoutExpired:  # the product's miss, which must stay in the figures
        trial.note = "The search did not end."
    trial.seconds = time.monotonic() - began
    trial.search = _read_search(guest, trial)
    result = morning(guest, trial)
    trial.is_taken_back = result == "good morning" and guest.does(f"test -e {_LATER_DATA}") and guest.does("has_data")
    return result


def _break_by_patch(guest: Guest) -> None:
    """Patch without a rollback, so that the faulty update stays installed even if the health check fails."""
    guest.site.await_report(guest.vmid)
    guest.must("before_first_day")
    day.use(guest, 1)
    guest.record("patch", guest.site.command("patch", str(guest.vmid), "--rollback", "never", "--yes"))
    if pending := guest.pending():
        raise NotPlayedError(f"the patch did not install {', '.join(pending)}")
    guest.does("by_hand")
    guest.must(f"within {guest.scenario.settle} fails")


def _test_command(guest: Guest) -> str:
    """Return the admin's test, which uses the guest as a client does. A service gets some seconds to start."""
    script = guest.site.home / "test.sh"
    script.write_text(guest.script(f"within {PATIENCE // 3} works"))
    return shlex.join(["sh", "-c", f"pct exec {guest.vmid} -- bash -s <{shlex.quote(str(script))}"])


def _read_search(guest: Guest, trial: Trial) -> Search:
    orders = guest.site.get("/api/orders?kind=downgrade").json()["items"]
    if not orders:
        trial.note = "The search was refused."
        return Search()
    run = guest.site.get(f"/api/downgrades/{orders[0]['id']}").json()
    trial.note = trial.note or f"{run['outcome']}: {run['reason']}"
    candidates = max((len(step["downgraded"]) for step in run["steps"]), default=0)
    return Search(candidates=candidates, steps=len(run["steps"]), faulty=run["faulty"])
