"""``nanny-ops lab``: run a simulated Proxmox VE cluster in the foreground, and clean up after a killed one."""

import json
import os
import signal
import sys
import tempfile
from pathlib import Path

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.lab import cleanup, systemd_machine
from nanny_ops.lab.fault_injection import USAGE, parse
from nanny_ops.lab.fleet import LabPlan, containers_of
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.lab import Lab

app = Noun("A simulated cluster for tests.")

#: The group of options that only tests need.
TEST_PANEL = "For tests"
#: Default number of real containers, where they are possible.
DEFAULT_REAL = 2


class _Interrupted(BaseException):
    """A user or a supervisor has stopped the lab while it was starting."""


@app.command()
def up(
    nodes: int = typer.Option(3, help="Number of nodes."),
    guests: int = typer.Option(12, help="Number of guests; two thirds are containers."),
    version: str = typer.Option("8.4", help="Version of Proxmox VE: 8.4, 9.2 or 9.3."),
    seed: int = typer.Option(1, rich_help_panel=TEST_PANEL, help="The same seed gives the same cluster."),
    real_containers: int = typer.Option(-1, help="Number of real containers; by default 2 with LXC and root, else 0."),
    fault: list[str] = typer.Option(
        [],
        rich_help_panel=TEST_PANEL,
        metavar="NAME[=VALUE]",
        help=f"Fault to inject; repeatable: {USAGE}. Some take paths: slow=250@/cluster/.* is one.",
    ),
    as_json: bool = typer.Option(False, "--json", help="Print one JSON line when ready, and nothing else on stdout."),
    mirror: str = typer.Option(
        "", rich_help_panel=TEST_PANEL, help="A Debian mirror, by default the one that apt is configured with."
    ),
) -> None:
    """Run a lab until Ctrl-C or SIGTERM, then remove it."""
    signal.signal(signal.SIGINT, _interrupt)
    signal.signal(signal.SIGTERM, _interrupt)
    cache = cache_dir(dict(os.environ))
    cleanup.purge(cache)
    real = _count_real(real_containers, guests)
    plan = LabPlan(nodes, guests, real, version, seed)
    for text in fault:
        parse(text)
    try:
        with (
            tempfile.TemporaryDirectory(prefix=cleanup.SCRATCH, ignore_cleanup_errors=True) as directory,
            Lab(plan, Path(directory), cache, mirror) as lab,
        ):
            lab.cause(*fault)
            print(json.dumps(lab.announcement()) if as_json else _format_summary(lab), flush=True)
            while True:
                signal.pause()
    except _Interrupted:
        sys.exit(0)


@app.command()
def down() -> None:
    """Clean up after killed labs; stop a running lab with Ctrl-C in its own terminal."""
    cache = cache_dir(dict(os.environ))
    for lab_id in cleanup.purge(cache):
        print(f"removed what lab {lab_id} had left")
    for name in systemd_machine.remove_abandoned():
        print(f"removed what machine {name} had left")
    for record in cleanup.records(cache):
        print(f"lab {record.lab_id} runs as process {record.pid}")


def _interrupt(*_: object) -> None:
    """End the lab once; a second signal must not interrupt the cleanup."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise _Interrupted


def _count_real(wanted: int, guests: int) -> int:
    if wanted >= 0:
        return wanted
    missing = lxc.missing()
    for sentence in missing:
        print(f"lab: containers are SIMULATED: {sentence}", file=sys.stderr)
    return 0 if missing else min(DEFAULT_REAL, containers_of(guests))


def _format_summary(lab: Lab) -> str:
    found = lab.announcement()
    lines = [f"Proxmox VE {lab.plan.version} (simulated) at {found['url']}", f"  CA     {found['ca_file']}"]
    lines.append(f"  token  {found['token_id']}={found['token_secret']}")
    lines += [f"  node   {node['name']}  {node['url']}  pct in {node['bin_dir']}" for node in found["nodes"]]
    lines += [f"  guest  {g['vmid']}  {g['kind']:5}{g['node']:8}{g['name']:12}{g['behind']}" for g in found["guests"]]
    return "\n".join([*lines, "Ctrl-C ends it."])


if __name__ == "__main__":
    app()
