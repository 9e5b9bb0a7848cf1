"""The downgrade of a node's kernel: the node pins its previous kernel, and the admin starts the maintenance."""

from dataclasses import dataclass
from datetime import datetime

from msgspec import to_builtins

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import parent_order, steps
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.fleet import kernel_pin
from nanny_ops.control.fleet.store import selection_store
from nanny_ops.control.gate import interruption
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.order_kind import Draft
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict
from nanny_ops.protocol import result_record
from nanny_ops.protocol.action import Action, Advice, OfferedAction
from nanny_ops.protocol.agents.kernels import KERNEL, pin_command
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.downgrade_run import DowngradeChoice, DowngradePlan, DowngradeRequest
from nanny_ops.protocol.drain import DrainSpec
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.result_record import ResultRecord

#: Seconds for the checks, and for proxmox-boot-tool to copy the kernels to each ESP.
TIMEOUT = 1800
_MAINTENANCE = "that maintenance also installs pending updates, and may restart guests"


@dataclass(frozen=True, kw_only=True)
class KernelPlan:
    """What a request for the kernel would do."""

    #: The kernel to pin; empty if the request names a version that the node does not run.
    kernel: str = ""
    is_pinned: bool = False
    warnings: list[str]
    notes: list[str]


def is_requested(tx: Tx, machine: Machine, request: DowngradeRequest) -> bool:
    """Return whether a request names the kernel of a node; elsewhere ``kernel`` is an ordinary package name."""
    if machine.target.vmid is not None or all(entry.partition("=")[0] != KERNEL for entry in request.packages):
        return False
    agent = machine.agent
    if agent.kernels is not None or agent.cluster_pk is not None:
        return True
    return agent.id in selection_store.proxmox_versions(tx, [agent.team_id])


def prepare(tx: Tx, machine: Machine, request: DowngradeRequest, now: datetime) -> KernelPlan:
    """Plan by the agent's last report; the node checks everything again. Raises Conflict."""
    if len(set(request.packages)) > 1 or request.search or request.probes:
        raise _refused("A kernel is downgraded alone, without other packages, a search or probes.")
    _require_allowed(tx, machine, request.emergency, now)
    kernels, running = machine.agent.node_kernels, machine.agent.kernel_version
    if kernels is None:
        raise _refused(f"The agent on {machine.name} has not reported the node's kernels. Try again in a minute.")
    if (version := request.packages[0].partition("=")[2]) not in ("", running):
        text = f"kernel=VERSION names the kernel to leave, and {machine.name} runs the kernel {running}."
        if version == kernels.previous:
            raise _refused(f"{text} To downgrade to {version}, write kernel={running}, or kernel alone.")
        return KernelPlan(warnings=[], notes=[f"{text} There is nothing to downgrade."])
    if refusal := kernels.refusal(running):
        raise _refused(refusal)
    if (pin := kernels.pin) is not None:
        text = kernel_pin.describe(pin, machine.name, running, is_standalone=machine.agent.cluster_pk is None)
        notes = ["A kernel is already pinned, and that pin stays.", text]
        return KernelPlan(kernel=pin.kernel, is_pinned=True, warnings=[], notes=notes)
    boot = _boot_action(machine).quoted
    return KernelPlan(
        kernel=kernels.previous,
        warnings=[f"With the kernel {kernels.previous}, the node misses the security fixes of all newer kernels."],
        notes=[
            f"The node checks that it can boot the kernel {kernels.previous}, and pins that kernel.",
            f"No package is changed, and the node is not rebooted. To reboot it afterwards, run {boot}.",
        ],
    )


def show(machine: Machine, found: KernelPlan) -> DowngradePlan:
    """Return a plan as the API shows it, with the kernel as the only update."""
    is_change = bool(found.kernel) and not found.is_pinned
    updates = [DowngradeChoice(**vars(_as_update(machine.agent.kernel_version, found.kernel)))] if is_change else []
    chosen = [update.source for update in updates]
    return DowngradePlan(name=machine.name, updates=updates, chosen=chosen, warnings=found.warnings, notes=found.notes)


def offer(machine: Machine) -> list[Advice]:
    """Return the sentence on the kernel for the list of a node's updates; nothing if there is no kernel to pin."""
    kernels = machine.agent.node_kernels
    if machine.target.vmid is not None or kernels is None or kernels.pin or kernels.admin_pin or not kernels.previous:
        return []
    return [
        Advice.of(f"To downgrade to the kernel {kernels.previous}, run ", Action.DOWNGRADE(machine.named, KERNEL), ".")
    ]


def advance(run: ParentOrder) -> None:
    """Place the task that pins the kernel, or end with the result of that task."""
    try:
        if (machine := run.read_machine()) is None:
            run.finish(Outcome.TARGET_LOST, result_record.of("kernel downgrade ended", failure=parent_order.AGENT_LEFT))
        elif run.child is not None:
            _after_pinning(run, machine, run.child)
        elif run.progress.is_cancelled:
            run.finish(Outcome.CANCELLED, result_record.of("kernel downgrade cancelled"))
        elif run.spec.kernel:
            run.place("downgrade", _draft(run, machine), f"Checking and pinning the kernel {run.spec.kernel}.")
        else:
            status = f"the node does not run the named kernel; it runs {machine.agent.kernel_version}"
            run.finish(Outcome.NOTHING_TO_DO, result_record.of("nothing to downgrade", status=status))
    except parent_order.REFUSALS as error:
        run.finish(Outcome.REFUSED, result_record.of("kernel downgrade refused", failure=error.message))


def _require_allowed(tx: Tx, machine: Machine, emergency: str, now: datetime) -> None:
    instead = f"run '{pin_command()}' on the node"
    if refusal := capability.refusal_of(machine.agent, "downgrade a kernel"):
        raise _refused(f"{refusal} Alternatively, {instead}.")
    policies.require_allowed(tx, machine.agent, "patch", None, now, mode="apply")
    policies.require_downgrades(tx, machine.agent, None, now, instead)
    interruption.require_undo_unpaused(tx, machine.agent.team_id, machine.place, emergency, now)


def _draft(run: ParentOrder, machine: Machine) -> StoredOrder:
    _require_allowed(run.tx, machine, run.spec.emergency, run.now)
    spec = DrainSpec(action="pin-kernel", maintenance_id="none", kernel=run.spec.kernel or "", timeout_seconds=TIMEOUT)
    draft = Draft(target="host", spec=to_builtins(spec))
    return order_service.build("drain", machine.agent, draft, run.order.created_by, run.now + steps.LIFETIME, run.now)


def _after_pinning(run: ParentOrder, machine: Machine, child: StoredOrder) -> None:
    kernel, progress = run.spec.kernel or "", run.progress
    progress.step = ""
    if child.outcome == Outcome.OK:
        progress.has_changed, progress.on_trial = True, [_as_update(machine.agent.kernel_version, kernel)]
    if child.outcome in GOOD:
        run.finish(Outcome(child.outcome), _pinned(machine, kernel, is_new=progress.has_changed))
        return
    outcome = parent_order.outcome_of_failed(child)
    progress.has_changed = child.started_at is not None and outcome not in (Outcome.REFUSED, Outcome.BLOCKED)
    record = result_record.of("kernel not pinned", failure=child.reason)
    if progress.has_changed:
        action = "run 'proxmox-boot-tool kernel list' on the node before its next reboot, to see the pinned kernel"
        record = record.replacing("kernel downgrade failed", action=action)
    run.finish(outcome, record)


def _pinned(machine: Machine, kernel: str, *, is_new: bool) -> ResultRecord:
    running, removal = machine.agent.kernel_version, f"to remove the pin later, {kernel_pin.REMOVAL}"
    headline = f"kernel {kernel} {'pinned' if is_new else 'is already pinned'}"
    if running == kernel:
        return result_record.of(headline, status="the node runs this kernel", action=removal)
    record = result_record.of(
        f"{headline}; reboot required", status=f"the node runs the kernel {running} until its next reboot"
    )
    boot = _boot_action(machine)
    return record.adding(action=[Advice.of("to boot the pinned kernel, run ", boot), _MAINTENANCE, removal])


def _boot_action(machine: Machine) -> OfferedAction:
    return kernel_pin.boot_action(machine.name, is_standalone=machine.agent.cluster_pk is None)


def _as_update(running: str, previous: str) -> RecentUpdate:
    package = ReplacedPackage(name=KERNEL, old_version=previous, version=running, from_distribution=True)
    return RecentUpdate(source=KERNEL, packages=[package])


def _refused(message: str) -> Conflict:
    return Conflict(message, package=KERNEL, refusal="kernel")
