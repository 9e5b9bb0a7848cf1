"""What every uninstaller runs before it revokes or stops the agent: wait until no run needs this node.

``nanny-agent leave`` calls :func:`wait`; the others run ``python -m nanny_ops.cli.node.join.open_runs SECONDS``.
"""

import os
import sys

from nanny_ops.agent.app import Dependencies
from nanny_ops.agent.machine_client import InProcessClient
from nanny_ops.agent.settings import Settings, load
from nanny_ops.cli.node.join import control_plane
from nanny_ops.errors import Conflict, NannyError
from nanny_ops.machine.dispatch.perform import perform
from nanny_ops.machine.proxmox.task import PACE, Pace
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.plural import first_of

#: The exit code while a run is open; the uninstallers stop only at this code. Python itself exits with 1.
STILL_OPEN = 3
#: Seconds between two requests, and the number of runs that a message names.
PAUSE, NAMED = 5, 5


def wait(settings: Settings, dependencies: Dependencies, seconds: float, pace: Pace = PACE) -> None:
    """Return when no run or task involves this node, or if no control plane knows the agent. Raises Conflict.

    A control plane that has named a run is not taken for gone when it stops answering, since it may be restarting.
    """
    until, runs = pace.tick() + seconds, list[str]()
    while control_plane.has_identity(settings):
        try:
            found = control_plane.progress(settings, dependencies)
        except NannyError as error:
            print(f"It is unknown whether a run needs this node: {plain(error.message)}", flush=True)
        else:
            earlier, runs = runs, list(map(plain, found.open_changes)) if found else []
            if runs and runs != earlier and pace.tick() < until:
                print(f"Waiting for {first_of(runs, NAMED)}.", flush=True)
        if not runs:
            return
        if pace.tick() >= until:
            raise Conflict(
                f"The agent is still needed for {first_of(runs, NAMED)}; without the agent, a guest could stay "
                f"unchecked or broken. Wait for the end, or cancel with {Action.CANCEL_TASK(runs[0]).quoted}. "
                "Then uninstall the agent again."
            )
        pace.sleep(PAUSE)


def main(seconds: float) -> int:
    """Wait with the installed agent's settings, and return the exit code."""
    settings = control_plane.with_saved_token(load({}, os.environ, needs_url=False))
    try:
        wait(settings, Dependencies(machine=InProcessClient(perform, jobs_dir=settings.state_dir)), seconds)
    except Conflict as error:
        print(error.message, file=sys.stderr)
        return STILL_OPEN
    return 0


if __name__ == "__main__":
    sys.exit(main(float(sys.argv[1])))
