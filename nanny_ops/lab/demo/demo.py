"""``./run demo``: a schedule downgrades a faulty update, and rolls back another, whose discarded data is recovered.

A third update fails only in use, and is downgraded.

Everything it starts and writes is gone when it ends, also after Ctrl-C; ``keeper.py`` sees to that.
"""

import argparse
import contextlib
import logging
import os
import shlex
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NoReturn, get_args

from nanny_ops.errors import NannyError
from nanny_ops.lab.demo import (
    demo_compose,
    demo_cve,
    demo_guests,
    demo_maintenance,
    demo_monday,
    demo_night,
    demo_tour,
    narration,
)
from nanny_ops.lab.demo.narration import say
from nanny_ops.lab.demo.stage import EMAIL, PROGRAMS, Stage, cluster, control_plane
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.images.mounts import remove_tree
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.token import Scope


def main(argv: Sequence[str] | None = None) -> int:
    """Run the demo; the exit code is 1 if its story has not ended as it should."""
    parser = argparse.ArgumentParser(
        prog="./run demo", description="Run scheduled patching, with faulty updates, on a simulated cluster."
    )
    parser.add_argument("--once", action="store_true", help="Exit after the demonstration.")
    parser.add_argument("--port", type=int, default=8000, help="Port of the control plane; the next free one if taken.")
    parser.add_argument("--maintenance", action="store_true", help="Show a node maintenance on simulated nodes.")
    options = parser.parse_args(argv)
    print("Starting a control plane in a temporary folder.", flush=True)
    logging.basicConfig(handlers=[_errors_only()])
    home = Path(tempfile.mkdtemp(prefix="home-"))
    try:
        (_run_maintenance if options.maintenance else _run)(home, once=options.once, port=options.port)
    except NannyError as error:
        print(f"demo: {error}", file=sys.stderr)
        return 1
    finally:
        remove_tree(home)
    return 0


@contextlib.contextmanager
def after_the_night(home: Path, port: int) -> Iterator[tuple[Stage, Lab]]:
    """Start everything and play the night; yield while all of it still runs. Raises NannyError."""
    with demo_compose.registry() as address, control_plane(home, port, demo_compose.settings(address)) as stage:
        _print_login(stage)
        demo_cve.import_feeds(stage)
        lab = demo_guests.make_lab(home)
        _print_cast(lab)
        with cluster(stage, lab):
            demo_monday.prepare(lab)
            demo_night.prepare(stage, lab, address)
            demo_night.play(stage, lab)
            yield stage, lab


def _run(home: Path, *, once: bool, port: int) -> None:
    with contextlib.ExitStack() as running:
        with narration.on_screen():
            stage, lab = running.enter_context(after_the_night(home, port))
            demo_monday.play(stage, lab)
            if once:
                return
            demo_tour.prepare(stage, lab)
        _wait_for_interrupt(stage, demo_tour.suggestions(lab))


def _run_maintenance(home: Path, *, once: bool, port: int) -> None:
    with contextlib.ExitStack() as running:
        with narration.on_screen():
            stage = running.enter_context(control_plane(home, port, demo_maintenance.SETTINGS))
            _print_login(stage)
            say("Three SIMULATED nodes start with their agents; this machine is neither patched nor rebooted.")
            running.enter_context(demo_maintenance.running(stage.http, home))
            if once:
                for command in demo_maintenance.COMMANDS:
                    stage.show(command.removeprefix("nanny-ops "))
                return
        commands = "".join(f"  {line}\n" for line in demo_maintenance.COMMANDS)
        _wait_for_interrupt(stage, f"{commands}\nOr in the console:\n{demo_maintenance.TOUR}")


def _print_login(stage: Stage) -> None:
    say(f"""Sign in to the console, and watch:
  address   {stage.url}/console
  login     {EMAIL}
  password  {stage.password}
""")


def _print_cast(lab: Lab) -> None:
    size = f"{counted(lab.plan.nodes, 'node')} and {counted(lab.plan.guests, 'guest')}"
    say(f"Control plane and agents are real. The Proxmox VE cluster, with {size}, is SIMULATED.")
    if lab.plan.real:
        say("web1, db1 and mail1 are real Debian containers; the other guests are SIMULATED.")
    elif os.geteuid() != 0:
        say("All guests are SIMULATED; as root, three are real containers.")
    else:
        say("All guests are SIMULATED. " + " ".join(lxc.missing()))
    say("Updates and CVEs are made up. One update breaks db1, and another update destroys data on web1.")


def _wait_for_interrupt(stage: Stage, suggestions: str) -> NoReturn:
    # A token, since 'nanny-ops login' would replace the user's saved login to their own control plane.
    token = stage.post("/api/tokens", {"name": "demo", "scopes": list(get_args(Scope))})["token"]
    print(
        f"""
The demo stays up until Ctrl-C. Console: {stage.url}/console ({EMAIL}, {stage.password})
Open a second terminal, and paste these two lines; a login to your own control plane stays as it is:
  export PATH={shlex.quote(str(PROGRAMS))}:"$PATH"
  export NANNY_URL={stage.url} NANNY_TOKEN={token} NANNY_TEAM=
In that terminal, try the commands from the README, or these:
{suggestions}""",
        flush=True,
    )
    while True:
        stage.children.check()
        time.sleep(1)


def _errors_only() -> logging.Handler:
    """Return the handler for the agents, which run in this process and would log each tick."""
    handler = logging.StreamHandler()
    handler.setLevel(logging.ERROR)
    return handler
