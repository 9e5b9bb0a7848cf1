"""A day of a guest, compressed: its clients come, and the job of each timer runs once."""

import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager

from benchmarks._verdicts.site import ADDRESS
from benchmarks._verdicts.trial import READY, Guest

#: The clients have an address of their own, so that no log takes them for the guest or its health check.
CLIENTS = ADDRESS.rpartition(".")[0] + ".1/24"
#: Seconds without a client before the night; the watch would take a compressed day for a client that comes all night.
QUIET = 210


def use(guest: Guest, day: int) -> None:
    """Run the scenario's clients, with the guest's programs but in the node's network, and then its jobs."""
    site = guest.site
    init = site.lab.power.container(guest.vmid).pid()
    link = [name for _, name in socket.if_nameindex() if name.startswith("veth")][-1]
    site.run("ip", "address", "add", CLIENTS, "dev", link).check_returncode()
    inside = ("nsenter", "--target", str(init), "--mount", "--pid", "bash", "-s")
    guest.record(f"clients {day}", site.run(*inside, stdin=guest.script(f"clients {day}")))
    site.run("ip", "address", "del", CLIENTS, "dev", link).check_returncode()
    guest.does(f"chores {day}")
    guest.does("run_timers")


@contextmanager
def event(guest: Guest, names: str, day: int) -> Iterator[None]:
    """Play a day with events, separated by blanks; then end them, and use the guest as usual. Raises NotPlayedError."""
    guest.must(*(f"begin_{name}" for name in names.split()))
    use(guest, day)
    guest.must("let_time_pass")
    yield
    guest.must(*(f"end_{name}" for name in names.split()), f"within {READY} works")
    use(guest, day)


def use_before_night(guest: Guest, days: int) -> None:
    """Play the days before a patch. Raises NotPlayedError."""
    guest.must("before_first_day")
    for day in range(1, days + 1):
        use(guest, day)
    time.sleep(QUIET)
