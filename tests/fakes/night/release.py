"""What differs between the present product and release 0.9.0, on which ``--release`` plays the same nights."""

from importlib import import_module
from importlib.util import find_spec
from typing import Any

_IS_PRESENT = find_spec("nanny_ops.control.patching.safeguards") is not None


def _module(present: str, released: str) -> Any:
    return import_module(f"nanny_ops.{present if _IS_PRESENT else released}")


hold_admin = _module("control.holds.hold_admin", "control.patching.hold_admin")
hold = _module("protocol.hold", "protocol.package_exception")
prune = _module("control.snapshots.prune", "control.patching.prune")
scheduled_scan = _module("control.update_status.scheduled_scan", "control.patching.scheduled_scan")
#: The packages with the kinds of patch tasks and rollouts.
TASK_PACKAGES = ("patching", "rollouts", *(("agent_updates", "holds", "reboots", "snapshots") if _IS_PRESENT else ()))

#: Has ``schedule`` and ``by_hand``, which fill in the defaults of a request.
careful: Any = import_module("tests.support.careful" if _IS_PRESENT else "nanny_ops.protocol.logic.careful")
NIGHT_SECONDS: int = (import_module("nanny_ops.protocol.window") if _IS_PRESENT else careful).NIGHT_SECONDS
#: Starts the bisection that follows a patch's result.
after_repair: Any = (
    import_module("nanny_ops.control.downgrades.automatic").after_repair if _IS_PRESENT else lambda *_: None
)
#: The further fields of an enrolled agent.
AGENT: dict[str, Any] = (
    {} if _IS_PRESENT else {"features": list(import_module("nanny_ops.protocol.agents.feature").ANNOUNCED)}
)
