"""A node of the lab for a real agent: it drains the lab's cluster, and only pretends to patch and reboot itself.

No script is ever run, and nothing asks the init system for anything, so the machine that runs the lab is safe whatever
is ordered. Only the lab's own ``pvesh`` and ``ha-manager`` are started.
"""

import hashlib
import os
import threading
import time
import uuid
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, ClassVar

from nanny_ops.errors import MachineError
from nanny_ops.lab.lab import Lab, LabNode
from nanny_ops.machine.dispatch.perform import perform
from nanny_ops.machine.drain import reboot_check
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.interface import verbs
from nanny_ops.machine.interface.verbs import JobPhase, JobResult, JobState
from nanny_ops.machine.jobs.drain_job import drain
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.reader import Reader
from nanny_ops.protocol.installed import InstalledPackage, InstalledReport, KernelChangelog
from nanny_ops.protocol.kernel_trial import KernelTrialOutlook
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, System
from nanny_ops.protocol.text import clock

KERNEL, OLD_KERNEL, NEW_KERNEL = "proxmox-kernel-7.0", "7.0.14-29", "7.0.14-30"
#: Made up; the changelog of the new kernel names it.
KERNEL_CVE = "CVE-2099-0003"
UPDATES = [
    PackageChange(name=KERNEL, old_version=OLD_KERNEL, version=NEW_KERNEL, security=False),
    PackageChange(name="pve-manager", old_version="9.3.0", version="9.3.1", security=False),
    PackageChange(name="libssl3t64", old_version="3.5.1-1", version="3.5.1-1+deb13u1", security=True),
]
SYSTEM = System(id="debian", version="13", name="Debian GNU/Linux 13")
ONLY_NODES = "This demo simulates the maintenance of nodes only; './run demo' patches guests."
NOT_SIMULATED = "The demo's nodes are simulated: they can only be checked, patched, drained and rebooted."
NO_TRIAL = KernelTrialOutlook(obstacle="The demo's nodes are simulated, and have no boot loader.")
GIB = 2**30


@dataclass
class SimulatedNode:
    """Answers the verbs of one node's agent; a patch and a reboot take ``seconds`` each."""

    updates: ClassVar[list[PackageChange]] = UPDATES

    lab: Lab
    node: LabNode
    seconds: float
    is_patched: bool = False
    needs_reboot: bool = False
    boot_id: str = field(default_factory=lambda: str(uuid.uuid4()))
    _jobs: dict[str, JobState] = field(default_factory=dict)
    _reader: Reader | None = None

    def perform(self, verb: Any, *, jobs_dir: Path) -> Any:
        """Execute a verb, as ``machine.dispatch.perform.perform`` does on a real node. Raises MachineError."""
        match verb:
            case verbs.DescribeHost():
                return self.facts()
            case verbs.ReadMetrics():
                return verbs.MetricsReading(values=self._metrics())
            case verbs.ReadProxmox():  # ``perform`` keeps one reader for the process, which the nodes would share
                self._reader = self._reader or Reader(Client(verb.access), verb.access.pmxcfs_root, host=self.node.name)
                return self._reader.read(verb)
            case verbs.ReadPrivileges() | verbs.LocateGuest() | verbs.VerifySignature():
                return perform(verb, jobs_dir=jobs_dir)
            case verbs.StartJob() | verbs.GetJob() | verbs.CancelJob() | verbs.DecideJob() | verbs.DeleteJob():
                return self._job(verb, jobs_dir)
        raise MachineError(NOT_SIMULATED)

    def facts(self) -> verbs.HostFacts:
        """Return what the node says of itself."""
        address = self.lab.cluster.nodes[self.node.name].ip
        return verbs.HostFacts(
            hostname=self.node.name,
            platform=SYSTEM.id,
            platform_family=SYSTEM.id,
            platform_version=SYSTEM.version,
            kernel_version=f"{self._running_kernel}-pve",
            kernel_arch="x86_64",
            os_type="linux",
            primary_ip=address,
            all_ips=[address],
            proxmox=False,  # or the agent would read this machine's /etc/pve
            boot_id=self.boot_id,
        )

    def _metrics(self) -> dict[str, Any]:
        state = self.lab.cluster.nodes[self.node.name]
        used = state.memory // 4
        memory = {"usage": used / 2**20, "total": state.memory, "used": used}
        memory |= dict.fromkeys(("free", "available"), state.memory - used)
        disk = {"usage": 25.0, "total": 100 * GIB, "used": 25 * GIB, "free": 75 * GIB}
        return {
            "hostname": self.node.name,
            "kernel_version": self.facts().kernel_version,
            "cpu_usage": 100 * state.load / state.cpus,
            "cpu_cores": state.cpus,
            **{f"memory_{name}": value for name, value in memory.items()},
            **{f"disk_{name}": value for name, value in disk.items()},
        }

    def _job(self, verb: verbs.JobVerb, jobs_dir: Path) -> JobState:
        directory = jobs_dir / verb.job_id
        if isinstance(verb, verbs.StartJob) and verb.job_id not in self._jobs:
            directory.mkdir(parents=True, exist_ok=True)
            self._jobs[verb.job_id] = JobState(job_id=verb.job_id, phase=JobPhase.RUNNING, claim=verb.job.claim)
            threading.Thread(target=self._run, args=(verb.job, directory), daemon=True).start()
        elif isinstance(verb, verbs.CancelJob) and directory.is_dir():
            (directory / "cancel").touch()
        elif isinstance(verb, verbs.DeleteJob):
            self._jobs.pop(verb.job_id, None)
        return self._jobs.get(verb.job_id) or JobState(job_id=verb.job_id, phase=JobPhase.ABSENT)

    def _run(self, job: verbs.Job, directory: Path) -> None:
        began = clock.now()
        if isinstance(job, verbs.DrainJob):
            result = drain(directory, job, self._path, access.connect)
            if result.reading is not None:
                result = replace(result, reading=replace(result.reading, kernel_trial=NO_TRIAL))
        elif isinstance(job, verbs.ScriptJob) and job.vmid is None:
            result = self._patch(dry_run=job.dry_run)
        elif isinstance(job, verbs.RebootJob) and job.vmid is None:
            result = self._refusal(job) or self._reboot()
        else:
            result = JobResult(outcome=Outcome.REFUSED.value, reason=NOT_SIMULATED if job.vmid is None else ONLY_NODES)
        ended = clock.now()
        milliseconds = round((ended - began).total_seconds() * 1000)
        result = replace(
            result, started_at=clock.stamp(began), finished_at=clock.stamp(ended), duration_ms=milliseconds
        )
        self._jobs[job.job_id] = JobState(job_id=job.job_id, phase=JobPhase.DONE, claim=job.claim, result=result)

    def _patch(self, *, dry_run: bool) -> JobResult:
        packages = [] if self.is_patched else self.updates
        if packages and not dry_run:
            time.sleep(self.seconds)
            self.is_patched = self.needs_reboot = True
        return JobResult(
            outcome=(Outcome.OK if packages else Outcome.NOTHING_TO_DO).value,
            reason="The node is simulated.",
            exit_code=0,
            packages=packages,
            report=PatchReport(reboot_required=self.needs_reboot, system=SYSTEM, installed=self._installed()),
        )

    def _installed(self) -> InstalledReport:
        rows = []
        for update in UPDATES:
            is_pending = update in self.updates and not self.is_patched
            version = update.old_version if is_pending else update.version
            origin = "Debian" if update.security else "Proxmox"
            rows.append(InstalledPackage(update.name, version or "", "amd64", origin=origin).to_row())
        return InstalledReport(
            digest=hashlib.sha256("".join(f"{row}\n" for row in rows).encode()).hexdigest(),
            count=len(rows),
            rows=rows,
            manager="apt",
            architecture="amd64",
            kernel=self.facts().kernel_version,
            processes_read=True,
            kernels=[self._kernel(OLD_KERNEL), self._kernel(NEW_KERNEL)],
        )

    def _kernel(self, version: str) -> KernelChangelog:
        newest = NEW_KERNEL if self.is_patched else OLD_KERNEL
        is_installed = version in (OLD_KERNEL, newest)
        return KernelChangelog(
            package=f"proxmox-kernel-{version}-pve-signed" if is_installed else KERNEL,
            version=version,
            release=f"{version}-pve",
            is_running=version == self._running_kernel,
            is_installed=is_installed,
            boots_next=version == newest,
            fixes=[KERNEL_CVE] if version == NEW_KERNEL else [],
        )

    @property
    def _running_kernel(self) -> str:
        return NEW_KERNEL if self.is_patched and not self.needs_reboot else OLD_KERNEL

    @property
    def _path(self) -> str:
        return f"{self.node.bin_dir}{os.pathsep}{os.defpath}"

    def _refusal(self, job: verbs.RebootJob) -> JobResult | None:
        environ = {"PATH": self._path}
        objection = reboot_check.objection_to(job, ClusterAccess(Pvesh(environ=environ), environ))
        return JobResult(outcome=Outcome.BLOCKED.value, reason=objection) if objection else None

    def _reboot(self) -> JobResult:
        """Take the node out of its cluster for a while; its guests stop, and those with ``onboot`` start again."""
        lab, name, before = self.lab, self.node.name, self.boot_id
        guests = [guest for guest in lab.cluster.list_guests() if guest.node == name and not guest.template]
        for guest in guests:
            if lab.power.read(guest).running:
                lab.stop(guest.vmid)
        lab.cluster.set_online(name, online=False)
        time.sleep(self.seconds)
        lab.cluster.set_online(name, online=True)
        for guest in guests:
            if guest.conf.get("onboot") in (1, "1"):
                lab.start(guest.vmid)
        self.boot_id, self.needs_reboot = str(uuid.uuid4()), False
        return JobResult(outcome=Outcome.OK.value, reason="The node is simulated.", before=before, after=self.boot_id)
