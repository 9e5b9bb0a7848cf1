"""The agent's fork server for the jobs of one node, with all that differs from a real node.

Watches are shorter, and the ports and boots of simulated guests are read from their files.

Usage: ``python -m nanny_ops.lab.demo.node.job_server FOLDER SIMULATED_GUESTS``, with the node's ``pct`` in the PATH.
"""

import json
import math
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from unittest import mock

import msgspec

from nanny_ops.errors import VerbRefused
from nanny_ops.lab import short_waits
from nanny_ops.lab.guests.sealed import network
from nanny_ops.lab.guests.simulated import SimulatedGuest
from nanny_ops.machine import fork_server, supervisor
from nanny_ops.machine.jobs.reboot_job import RebootRun
from nanny_ops.machine.procedure import target_network
from nanny_ops.machine.procedure.health.asking.client import Exchange
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.network_probe import Checked, NetworkCheck
from nanny_ops.machine.procedure.target_network import check, run_python
from nanny_ops.machine.system import boot_marker
from nanny_ops.protocol.operation import Outcome

#: How many times shorter the pauses of a watch are.
SPEED = 20
READY = "The job server listens."


@dataclass(frozen=True)
class _Guests:
    """Answers for the simulated guests below a folder, and passes real containers on to the real functions."""

    folder: Path

    def check(self, context: JobContext, checks: list[NetworkCheck]) -> list[Checked]:
        if guest := self._find(context.job.vmid):
            return [network.check(guest, one) for one in checks]
        return check(context, checks)

    def ask(self, context: JobContext, arguments: Sequence[str], seconds: int) -> bytes:
        if guest := self._find(context.job.vmid):
            exchanges = msgspec.json.decode(arguments[-1], type=list[Exchange])
            return json.dumps([network.hold(guest, exchange) for exchange in exchanges]).encode()
        return run_python(context, arguments, seconds)

    def mark(self, kind: str, vmid: int | None, *, run: boot_marker.Run, environ: Mapping[str, str]) -> str:
        guest = self._find(vmid)
        if guest is None:
            return boot_marker.mark(kind, vmid, run=run, environ=environ)
        if guest.pid() is None:
            raise VerbRefused(f"Guest {vmid} is not running; it is not started.", outcome=Outcome.TARGET_STOPPED.value)
        return boot_marker.mark(boot_marker.HOST, None, run=run, environ=environ, root=guest.rootfs)

    def _find(self, vmid: int | None) -> SimulatedGuest | None:
        directory = self.folder / str(vmid)
        return SimulatedGuest(directory, vmid) if vmid and directory.is_dir() else None


def main(folder: Path, simulated: Path) -> None:
    """Fork a supervisor for each job, until this process is ended."""
    guests, of_node = _Guests(simulated), dict(os.environ)

    def run_job(directory: Path, seal: str, _of_agent: Mapping[str, str], settled: Callable[[int], None]) -> int:
        os.environ.update(of_node)  # the agents share one process, and so one PATH
        return supervisor.run_job(directory, seal, of_node, settled)

    folder.mkdir(mode=0o700, parents=True)
    with (
        mock.patch.multiple(fork_server, run_job=run_job),
        short_waits.shortened(SPEED),
        mock.patch.multiple(target_network, check=guests.check, run_python=guests.ask),
        mock.patch.multiple(supervisor, RebootRun=partial(RebootRun, mark=guests.mark)),
    ):
        fork_server.serve(folder, partial(print, READY, flush=True), idle=math.inf)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
