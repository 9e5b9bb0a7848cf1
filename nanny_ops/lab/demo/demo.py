"""``./run demo``: a schedule rolls two guests back, and installs all but the two guilty updates.

Everything it starts and writes is gone when it ends, also after Ctrl-C.
"""

import argparse
import contextlib
import logging
import signal
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NoReturn, get_args

from nanny_ops.errors import NannyError
from nanny_ops.lab.demo import demo_compose, demo_cve, demo_guests, demo_maintenance, demo_night, demo_tour
from nanny_ops.lab.demo.stage import EMAIL, PROGRAMS, Stage, cluster, control_plane
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.images.mounts import remove_tree
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.token import Scope


def main(argv: Sequence[str] | None = None) -> int:
    """Run the demo; the exit code is 1 if its night has not ended as it should."""
    parser = argparse.ArgumentParser(prog="./run demo", description="See a schedule roll a guest back.")
    parser.add_argument("--once", action="store_true", help="End after the result.")
    parser.add_argument("--port", type=int, default=8000, help="Port of the control plane; the next free one if taken.")
    parser.add_argument("--maintenance", action="store_true", help="Show a node maintenance on simulated nodes.")
    options = parser.parse_args(argv)
    signal.signal(signal.SIGTERM, _interrupt)
    logging.basicConfig(format="  %(message)s", level=logging.INFO, stream=sys.stdout)
    logging.getLogger("httpx").setLevel(logging.WARNING)
    home = Path(tempfile.mkdtemp(prefix="nanny-demo-"))
    try:
        (_run_maintenance if options.maintenance else _run)(home, once=options.once, port=options.port)
    except KeyboardInterrupt:
        print("\nEnding; everything the demo made is being removed.", flush=True)
    except NannyError as error:
        print(f"demo: {error}", file=sys.stderr)
        return 1
    finally:
        remove_tree(home)
    return 0


@contextlib.contextmanager
def after_the_night(home: Path, port: int) -> Iterator[tuple[Stage, Lab]]:
    """Start everything and tell the story; yield while all of it still runs. Raises NannyError."""
    with demo_compose.registry() as address, control_plane(home, port, demo_compose.settings(address)) as stage:
        _print_login(stage)
        demo_cve.import_feeds(stage)
        lab = demo_guests.make_lab(home)
        _print_cast(lab)
        with cluster(stage, lab):
            demo_night.prepare(stage, lab, address)
            demo_night.play(stage, lab)
            yield stage, lab


def _run(home: Path, *, once: bool, port: int) -> None:
    with after_the_night(home, port) as (stage, lab):
        if not once:
            demo_tour.prepare(stage, lab)
            _wait_for_interrupt(stage, demo_tour.suggestions(lab))


def _run_maintenance(home: Path, *, once: bool, port: int) -> None:
    logging.getLogger().setLevel(logging.ERROR)  # the agents run in this process, and would log each tick
    with control_plane(home, port, demo_maintenance.SETTINGS) as stage:
        _print_login(stage)
        print("Three SIMULATED nodes start with their agents; this machine is neither patched nor rebooted.")
        with demo_maintenance.running(stage.http, home):
            if not once:
                commands = "".join(f"  {line}\n" for line in demo_maintenance.COMMANDS)
                _wait_for_interrupt(stage, f"{commands}\nOr in the console:\n{demo_maintenance.TOUR}")
            for command in demo_maintenance.COMMANDS:
                stage.show(command.removeprefix("nanny-ops "))


def _print_login(stage: Stage) -> None:
    # A token, since 'nanny-ops login' would replace the user's saved login to their own control plane.
    token = stage.post("/api/tokens", {"name": "demo", "scopes": list(get_args(Scope))})["token"]
    print(
        f"""Sign in to the console, and watch:
  address   {stage.url}/console
  login     {EMAIL}
  password  {stage.password}
For the command line, paste this into another terminal; a login to your own control plane stays as it is:
  export PATH={PROGRAMS}:$PATH
  export NANNY_URL={stage.url} NANNY_TOKEN={token} NANNY_TEAM=
""",
        flush=True,
    )


def _print_cast(lab: Lab) -> None:
    size = f"{counted(lab.plan.nodes, 'node')} and {counted(lab.plan.guests, 'guest')}"
    print(f"Control plane and agents are real. The Proxmox VE cluster, with {size}, is SIMULATED.")
    if lab.plan.real:
        print("web1, db1 and mail1 are real Debian containers; the other guests are SIMULATED.")
    else:
        print("All guests are SIMULATED. " + " ".join(lxc.missing()))
    print("Updates and CVEs are made up. A package breaks db1, and a new release loses the data of web1.", flush=True)


def _wait_for_interrupt(stage: Stage, suggestions: str) -> NoReturn:
    print(f"\nThe demo stays up until Ctrl-C. Try:\n{suggestions}", flush=True)
    while True:
        stage.children.check()
        time.sleep(1)


def _interrupt(*_signal: object) -> NoReturn:
    raise KeyboardInterrupt
