"""Rehearsed jobs of the real supervisor on the lab's Proxmox VE in memory, which can die at any of their moments.

A container's disk is the version of one package, ``app``, whose service fails in the version ``broken``.
"""

import hashlib
import json
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from nanny_ops.lab.pve.state.access import Grant, Token, User
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.lab.pve.state.guest import Figures, Guest
from nanny_ops.lab.pve.state.task import Killed
from nanny_ops.machine.clone_remover import remove_all
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult, ProxmoxAccess, ScriptJob
from nanny_ops.machine.launch import job_store, pending_clone
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.rehearsal.node import Node
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.machine.targets.target import MAX_ARGUMENTS, Call, RunState
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, FOR_CLONES, FOR_JOBS, FOR_SOURCES, WORKER
from tests.fakes.guest_node import GuestNode
from tests.fakes.simulated_pve import Direct, SimulatedPve
from tests.unit.lab.pve.pretended import ADMIN
from tests.unit.machine.procedure.stage import FakeTarget, ended

VMID, TOKEN, GIB = 101, f"{WORKER}!node-pve1", 1 << 30
SCRIPT = b"#!/bin/sh\n# nanny-ops: rehearsal\n"


class Died(BaseException):
    """The job's process is gone."""


@dataclass
class Disks(Figures):
    """Has each container's version of ``app``, and each configuration with which a container was started."""

    app: dict[int, str] = field(default_factory=dict)
    kept: dict[str, str] = field(default_factory=dict)
    starts: list[tuple[int, dict[str, Any]]] = field(default_factory=list)

    def keep(self, guest: Guest, name: str) -> None:
        self.kept[name] = self.app[guest.vmid]

    def restore(self, guest: Guest, name: str) -> None:
        self.app[guest.vmid] = self.kept[name]

    def clone(self, source: Guest, name: str, guest: Guest) -> None:
        del source
        self.app[guest.vmid] = self.kept[name]

    def start(self, guest: Guest) -> None:
        self.starts.append((guest.vmid, dict(guest.conf)))
        super().start(guest)


class RehearsalNode(SimulatedPve):
    """The node pve1 with container 101, which starts with the node, and the token that the join command makes."""

    def __init__(self, directory: Path, *, offered: str = "2", storage: str = "thin", **settings: Any) -> None:
        super().__init__(directory)
        self.offered, self.jobs = offered, directory / "jobs"
        self.disks = self.state.power = Disks(lambda: self.time, app={VMID: "1"})
        self.original = self.add(
            VMID, **{"storage": storage, "onboot": 1, "protection": 1, "tags": ("web",)} | settings
        )
        self.state.storages[storage].usage["pve1"] = (100 * GIB, 10 * GIB)
        self.state.pools[CLONE_POOL] = Pool(CLONE_POOL)
        self._grant()
        dice = random.Random(1)
        self.pace = Pace(lambda: self.time, self._sleep, dice.random)
        self.root = Direct(self, "pve1", ADMIN)
        #: Each moment at which the job or a task of it may die, as it comes; and what happens then.
        self.moments: list[str] = []
        self.at_moment: Callable[[str], None] = lambda _name: None
        self.is_dead = False
        #: The container and the arguments of each script that has run.
        self.scripts: list[tuple[int, list[str]]] = []
        #: The exit code of the script on a clone.
        self.code_on_clone = 0
        self.before_request = self._before_request
        access.write(self.jobs, access.JobAccess(access=ProxmoxAccess(url="https://pve1", token=TOKEN), node="pve1"))

    def order(self, name: str = "op-1", *, plan: Plan | None = None, **more: Any) -> None:
        values: dict[str, Any] = {"vmid": VMID, "script": SCRIPT, "argv": []} | more
        self.order_job = ScriptJob(
            job_id=name,
            sha256=hashlib.sha256(values["script"]).hexdigest(),
            timeout_seconds=60,
            dry_run=False,
            output_cap=1 << 20,
            plan=plan or Plan(protect="require-snapshot", rehearse=True),
            **values,
        )
        job_store.write_order(self.jobs, self.order_job)

    def supervise(self) -> JobResult:
        """Run the job, or go on with it after its death. Raises Died."""
        self.is_dead, directory = False, self.jobs / self.order_job.job_id
        Supervisor(
            directory,
            {},
            job_store.seal(self.order_job),
            choose=lambda vmid, _environ: _Container(self, vmid or VMID),  # type: ignore[arg-type, return-value]
            now=lambda: datetime.fromtimestamp(self.time, UTC),
            connect=lambda _access: _Client(self, "pve1", TOKEN),
            pace=self.pace,
            start=self._run_script,
            open_journal=lambda folder, now: _Journal(self, folder, now),
            root=self.root,
        ).supervise()
        result = job_store.read_result(directory)
        assert result is not None
        return result

    def run(self, **order: Any) -> JobResult:
        self.order(**order)
        return self.supervise()

    def die_at(self, chosen: Callable[[int, str], bool]) -> None:
        """Run a job, and kill it with its task at the first moment whose number and name are chosen."""
        assert self._dies(self.run, chosen), self.moments

    def die_in(self, work: Callable[[], object], number: int) -> bool:
        """Do some work, and return whether it has come to the moment with this number, at which it dies."""
        return self._dies(work, lambda at, _name: at == number)

    def _dies(self, work: Callable[[], object], chosen: Callable[[int, str], bool]) -> bool:
        def die(name: str) -> None:
            if chosen(len(self.moments) - 1, name):
                self.is_dead, self.at_moment = True, lambda _name: None
                raise Killed if name.startswith("task") else Died

        self.at_moment = die
        try:
            work()
        except Died:
            self.is_dead = False
            return True
        return False

    def run_remover(self) -> None:
        remove_all(Node(pending_clone.folder_of(self.jobs), Direct(self, "pve1", TOKEN), self.root, self.pace))

    def others(self) -> list[Guest]:
        return [guest for guest in self.state.list_guests() if guest.vmid != VMID]

    def leftovers(self) -> list[object]:
        """Return all that a rehearsal has made and not removed."""
        return [
            *self.others(),
            *(name for name in self.original.snapshots if "rehearsal" in name),
            *(volume for storage in self.state.storages.values() for volume in storage.volumes_on("pve1")),
            *self.state.pools[CLONE_POOL].vmids,
            *pending_clone.list_pending(pending_clone.folder_of(self.jobs)),
        ]

    def moment(self, name: str) -> None:
        if self.is_dead:
            raise Died
        self.moments.append(name)
        self.at_moment(name)

    def wait(self, seconds: float, interrupted: object) -> None:
        super().wait(seconds, interrupted)
        self.moment(f"task {self.tasks.of('pve1')[0].kind}")

    def _before_request(self, method: str, path: str) -> None:
        if self.is_dead:
            raise Died
        if method != "GET":
            self.moment(f"{method} {path}")
        elif self.moments and self.moments[-1].startswith(("POST", "PUT", "DELETE", "task")):
            self.moment("answered")

    def _sleep(self, seconds: float) -> None:
        self.time += seconds

    def _grant(self) -> None:
        rights = self.api.access
        rights.users[WORKER], rights.tokens[TOKEN] = User(WORKER), Token(TOKEN, "secret", privsep=False)
        rights.custom |= {"Job": frozenset({*FOR_JOBS, *FOR_SOURCES}), "Clone": frozenset(FOR_CLONES)}
        rights.grants += [Grant("/", WORKER, "PVEAuditor"), Grant("/", WORKER, "Job")]
        rights.grants.append(Grant(f"/pool/{CLONE_POOL}", WORKER, "Clone"))

    def _run_script(self, argv: Sequence[str], **_how: Any) -> ProcessResult:
        vmid, arguments = int(argv[0]), list(argv[1:])
        self.moment("script")
        self.scripts.append((vmid, arguments))
        if vmid != VMID and self.code_on_clone:
            return ended(self.code_on_clone, b"dpkg: error processing package app\n[]\n", b"apt-get failed\n")
        limits = [word for word in arguments if word.startswith("--versions=")]
        if self.disks.app[vmid] == self.offered or (limits and limits != [f"--versions=app={self.offered}"]):
            return ended(0, b"[]\n")
        if "--download-only" not in arguments:
            self.disks.app[vmid] = self.offered
        return ended(0, json.dumps([{"name": "app", "version": self.offered}], separators=(",", ":")).encode())


class _Client(Direct):
    def close(self) -> None:
        pass


class _Journal(Journal):
    def __init__(self, node: RehearsalNode, folder: Path, now: Callable[[], datetime]) -> None:
        super().__init__(folder, now, sync=lambda _descriptor: None)
        self.node = node

    def begin(self, step: str) -> None:
        self.node.moment(f"step {step}")
        super().begin(step)

    def _write(self, line: dict[str, Any]) -> None:
        if self.node.is_dead:
            raise Died
        super()._write(line)


@dataclass
class _Container:
    """A container's inside; ``sync.service`` runs only with a network."""

    max_arguments = MAX_ARGUMENTS
    node: RehearsalNode
    vmid: int

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        state = "failed" if self.node.disks.app[self.vmid] == "broken" else "running"
        is_online = "link_down=1" not in self.node.state.guests[self.vmid].conf["net0"]
        rows = [f"service app.service {state} app app.service"]
        rows += ["service sync.service running sync sync.service"] if is_online else []
        inside = GuestNode(self.vmid)
        inside.running = self.vmid in self.node.running()
        return FakeTarget(inside, serving="\n".join([*rows, "end a", ""])).command(argv, seconds)

    def hand_over(self, call: Call) -> tuple[list[str], bytes]:
        return [str(self.vmid), *call.arguments], b""

    def deadline(self, call: Call) -> float:
        return call.timeout

    def environment(self) -> dict[str, str]:
        return {}

    def run_state(self, _job_id: str) -> RunState:
        return RunState.GONE

    def explain(self, _result: ProcessResult) -> None:
        return None

    def halt(self, _job_id: str) -> None:
        pass

    def unstage(self, _call: Call) -> None:
        pass
