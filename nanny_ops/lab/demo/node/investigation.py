"""Run the steps of investigations on a simulated node and its guests."""

from dataclasses import dataclass, replace

from nanny_ops.diagnosis.catalogue import builtin, parse
from nanny_ops.errors import CommandRefused
from nanny_ops.lab.guests.demo_guest import STAND_INS
from nanny_ops.lab.guests.sealed import network, system
from nanny_ops.lab.guests.sealed.commands import Shell
from nanny_ops.lab.guests.simulated import SimulatedGuest
from nanny_ops.lab.lab import Lab, LabNode
from nanny_ops.lab.pve.state.node import MIB
from nanny_ops.machine import inspection
from nanny_ops.machine.interface.verbs import RunStep
from nanny_ops.machine.investigation import profile_reading
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.procedure.network_probe import NetworkCheck
from nanny_ops.machine.targets.scope_exec import ScopeExec
from nanny_ops.protocol.diagnosis import CommandResult, DiagnosticCommand, Scope, StepResults, TraceResult


@dataclass(frozen=True)
class Investigator:
    """The investigations of one node. Only those of a real container read this machine, whose kernel it uses."""

    lab: Lab
    node: LabNode
    profiles: ProfileStore

    def run_step(self, request: RunStep) -> StepResults:
        """Return a result for each command and trace. Raises MachineError."""
        if request.scope.vmid in self.lab.real_vmids():
            return inspection.run_step(request, path=str(self.node.bin_dir), profiles=self.profiles)
        results = [
            replace(self._run(command, request.scope), id=command.id, command=command.command, on=command.on)
            for command in request.step.commands
        ]
        traces = [
            TraceResult(name=trace.name, target=trace.target, error="A simulated system has no kernel to trace.")
            for trace in request.step.ebpf_programs
        ]
        return StepResults(command_results=results, ebpf_results=traces)

    def _run(self, command: DiagnosticCommand, scope: Scope) -> CommandResult:
        try:
            pipeline = parse(command.command, scope, command.on)
        except CommandRefused as error:
            return CommandResult(id="", command="", status="refused", exit_code=126, error=error.message)
        shell = Shell(system_of(self.lab, self.node), self.node.bin_dir)
        if scope.vmid is not None and not pipeline.on_node:
            shell = Shell(self.lab.power.simulated(scope.vmid))
        subject = builtin.kept_subject(pipeline.stages[0].argv)
        if subject in ("kept", "patches"):
            return profile_reading.answer(subject, ScopeExec(scope, str(self.node.bin_dir)), self.profiles)
        if shell.guest.pid() is None:
            return CommandResult(id="", command="", status="failed", exit_code=-1, error="The guest is not running.")
        return self._pages(shell.guest, scope) if subject else shell.run(pipeline)

    def _pages(self, guest: SimulatedGuest, scope: Scope) -> CommandResult:
        history = self.profiles.read(scope.vmid)
        urls = history.pages() if history else []
        replies = [network.check(guest, NetworkCheck(url=url, seconds=profile_reading.PAGE_SECONDS)) for url in urls]
        return CommandResult(id="", command="", output="".join(f"{reply.page}\n" for reply in replies))


def make_system(lab: Lab, node: LabNode) -> None:
    """Create the files that investigations read in place of this machine's."""
    own = system_of(lab, node)
    own.create(node.name, [], STAND_INS)
    (own.rootfs / "etc/pve").symlink_to(lab.pmxcfs_root(node.name))
    system.seal(own)
    own.start()
    for guest in lab.cluster.list_guests(kind="lxc"):
        if not guest.real and (pid := lab.power.read(guest).pid):
            files = {
                f"proc/{pid}/cgroup": f"0::/lxc/{guest.vmid}\n",
                f"sys/fs/cgroup/lxc/{guest.vmid}/memory.max": f"{guest.memory * MIB}\n",
                f"sys/fs/cgroup/lxc/{guest.vmid}/memory.stat": f"anon {lab.power.read(guest).memory}\nfile 0\n",
            }
            system.write_files(own, files)


def system_of(lab: Lab, node: LabNode) -> SimulatedGuest:
    """Return the files and programs of a node."""
    return SimulatedGuest(lab.home / "systems" / node.name, 0)
