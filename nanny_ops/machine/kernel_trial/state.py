"""The file in which a trial keeps its state across boots."""

from dataclasses import dataclass, field, replace
from typing import Any, Literal

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.kernel_trial.record import Missing, Record
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.kernel_trial import CONFIRM_SECONDS, MAX_MISSING, KernelTrial, TrialState

FILE = "var/lib/nanny-agent-helper/kernel-trial.json"
#: Characters of a note, and of each missing item.
MAX_TEXT = 500
#: Each phase is stored before the work that it names. ``arming``: the boot loader is being changed. ``armed``: the
#: next boot is the trial. ``trying``: the new kernel has reached the system's services. ``returning``: something is
#: missing, and the node reboots. ``decided``: the result is known; pin and boot loader are being changed to match it.
#: ``done``: the result is final.
Phase = Literal["arming", "armed", "trying", "returning", "decided", "done"]


@dataclass(frozen=True, kw_only=True)
class TrialRecord:
    """One trial. A later release of the agent may read it, so a new field needs a default."""

    job_id: str
    phase: Phase
    old_kernel: str
    new_kernel: str
    #: The IDs of the boot that has armed the trial, and of the boot that has tried the new kernel.
    armed_in: str = ""
    tried_in: str = ""
    record: Record = field(default_factory=Record)
    #: Seconds after the start delays within which everything in the record must work again.
    confirm_seconds: int = CONFIRM_SECONDS
    #: The value of ``kernel.panic`` before the trial.
    panic: str = "0"
    #: The failed trials since the node last confirmed a kernel, without this trial.
    failed_trials: int = 0
    #: What was missing under the new kernel.
    missing: Missing = field(default_factory=dict)
    result: KernelTrial | None = None

    @property
    def lacks_pin(self) -> bool:
        """Return whether the new kernel has failed, and no pin is known to keep it from becoming the default."""
        return self.result is not None and self.result.state == "failed" and not self.result.pinned

    def ended(self, state: TrialState, note: str = "", missing: Missing | None = None) -> KernelTrial:
        """Return a result of this trial, within the limits of its fields."""
        items = [words[:MAX_TEXT] for words in (missing or {}).values()]
        if len(items) > MAX_MISSING:
            items[MAX_MISSING - 1 :] = [f"{len(items) - MAX_MISSING + 1} more"]
        return KernelTrial(
            state=state, old_kernel=self.old_kernel, new_kernel=self.new_kernel, missing=items, note=note[:MAX_TEXT]
        )


def read(node: Node) -> TrialRecord | None:
    """Return the node's last trial, if any. Raises MachineError."""
    try:
        return msgspec.json.decode((node.root / FILE).read_bytes(), type=TrialRecord)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise MachineError(f"/{FILE} cannot be read: {error}.") from error


def write(node: Node, trial: TrialRecord, **changes: Any) -> TrialRecord:
    """Store a trial with some fields changed, and return what was stored. Raises OSError."""
    trial, path = replace(trial, **changes), node.root / FILE
    if not path.parent.exists():
        path.parent.mkdir(mode=0o711, parents=True)
        atomic_file.sync_folder(path.parent.parent)
    atomic_file.replace(path, msgspec.json.encode(trial))
    return trial


def remove(node: Node) -> None:
    """Remove the file if it exists. Raises OSError."""
    (node.root / FILE).unlink(missing_ok=True)
