"""The product's rollback and prune jobs on the lab's Proxmox VE, with only the privileges of the token for jobs."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from nanny_ops.lab.pve.state.access import Grant, Token, User
from nanny_ops.lab.pve.state.guest import Guest, Kind
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult, ProxmoxAccess, PruneJob, RollbackJob
from nanny_ops.machine.jobs.prune_job import PruneRun
from nanny_ops.machine.jobs.rollback_job import RollbackRun
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.kept_state import patch_job
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.pve import pve_access
from nanny_ops.protocol.snapshot import description
from tests.fakes.guest_node import GuestNode
from tests.fakes.simulated_pve import Direct, SimulatedPve
from tests.unit.lab.pve.pretended import ADMIN
from tests.unit.machine.procedure.stage import Play

TOKEN = f"{pve_access.WORKER}!node-pve1"


class Client(Direct):
    def close(self) -> None:
        pass


class Node:
    """The node pve1. Patch N takes the snapshot ``nanny-N``, and the task ``rollback-N`` returns to it."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.jobs, self.pve = folder, folder / "jobs", SimulatedPve(folder)
        rights = self.pve.api.access
        rights.users[pve_access.WORKER] = User(pve_access.WORKER)
        rights.tokens[TOKEN] = Token(TOKEN, "secret", privsep=False)
        rights.custom[pve_access.JOB_ROLE] = frozenset(pve_access.FOR_JOBS)
        rights.grants += [Grant(path, pve_access.WORKER, role) for path, role in pve_access.GRANTS[pve_access.WORKER]]
        self.api, self.root = Client(self.pve, "pve1", TOKEN), Client(self.pve, "pve1", ADMIN)
        self.pace = self.pve.access().pace
        self.jobs.mkdir(parents=True)
        how = ProxmoxAccess(url="https://localhost:8006", token=f"{TOKEN}=secret")
        access.write(self.jobs, access.JobAccess(access=how, node="pve1"))

    def add(self, vmid: int, kind: Kind = "lxc", **volumes: str) -> Guest:
        """Add a running guest with these volumes."""
        self.pve.add(vmid, kind)
        mounts = {key: ",mp=/data" * key.startswith("mp") for key in volumes}
        self.pve.state.update(vmid, **{key: f"{volume}{mounts[key]},size=1G" for key, volume in volumes.items()})
        return self.pve.state.guests[vmid]

    def take_snapshot(self, vmid: int, number: int = 1) -> None:
        guest = PveGuest(self.api, "pve1", vmid, self.pace).find()
        snapshot.create(self.api, guest, str(number), description(f"patch-{number}"), pace=self.pace)

    def patch(self, vmid: int, number: int = 1, backup_storage: str = "") -> JobContext:
        """Return the context of a patch job that has taken its snapshot."""
        plan = Plan(protect="prefer-snapshot", backup_storage=backup_storage)
        (folder := self._directory()).with_name(f"{folder.name}-stage").mkdir()
        context = Play(folder.with_name(f"{folder.name}-stage"), plan, GuestNode(vmid)).context()
        made = Protection(kind="snapshot", name=f"nanny-{number}", ours=True)
        context.journal.note(state_before="running", protection=made)
        return replace(
            context,
            job=replace(context.job, job_id=f"patch-{number}"),
            directory=folder,
            pve=PveGuest(self.api, "pve1", vmid, self.pace),
            pace=self.pace,
            root=self.root,
            now=lambda: datetime.fromtimestamp(self.pve.time, UTC),
        )

    def keep_before_downgrade(self, vmid: int, number: int = 1) -> KeptState:
        return patch_job.keep_before_downgrade(self.patch(vmid, number))

    def roll_back(
        self, vmid: int, number: int = 1, *, backup_storage: str = "", is_unattended: bool = False
    ) -> JobResult:
        job = RollbackJob(
            job_id=f"rollback-{number}",
            vmid=vmid,
            snapshot=f"nanny-{number}",
            operation_id=f"patch-{number}",
            timeout_seconds=600,
            is_unattended=is_unattended,
            backup_storage=backup_storage,
        )
        folder = self._directory()
        run = RollbackRun(folder, job, Journal(folder), lambda _: self.api, self.pace, lambda: self.pve.time, self.root)
        return run.execute()

    def prune(self, vmid: int, *doomed: Doomed) -> JobResult:
        job = PruneJob(job_id="prune", vmid=vmid, snapshots=list(doomed), timeout_seconds=600)
        return PruneRun(self._directory(), job, lambda _: self.api, self.pace, root=self.root).execute()

    def _directory(self) -> Path:
        made = self.jobs / f"job-{len(list(self.jobs.iterdir()))}"
        made.mkdir()
        return made
