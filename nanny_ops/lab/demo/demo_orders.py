"""The orders that customers place during the demo's night: a downgrade keeps one, and a kept state has the other."""

import shlex
from dataclasses import dataclass, field

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.demo_guests import DB, WEB
from nanny_ops.lab.demo.narration import say
from nanny_ops.lab.demo.node import root_shell
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.kept_state import KeptState

FILE = "/srv/orders.txt"
ORDERS = {DB: "order 1001: two lamps", WEB: "order 1002: one desk"}


@dataclass
class Customers:
    """Each places an order as soon as the snapshot of a guest exists, which therefore lacks that order."""

    lab: Lab
    served: set[int] = field(default_factory=set)

    def order(self) -> None:
        """Place the orders that are due. Raises MachineError."""
        for vmid, text in ORDERS.items():
            guest = self.lab.cluster.guests[vmid]
            if vmid not in self.served and guest.snapshots and not guest.lock:
                self.served.add(vmid)
                _store(self.lab, vmid, text)
                say(f"  {guest.name} receives '{text}' during its patch")


def recover(lab: Lab, state: KeptState) -> None:
    """Find the first order in db1, and fetch the other from the kept state of web1. Raises MachineError."""
    if (_stored(lab, DB), _stored(lab, WEB)) != (ORDERS[DB], ""):
        raise MachineError("The downgrade should have kept the order on db1, and the rollback discarded that on web1.")
    say(f"\ndb1 still has '{ORDERS[DB]}'. The rollback has removed the order from web1.")
    say(f"The demo runs the report's commands on {state.node}, whose mounts are SIMULATED, and copies the order back:")
    node, read = root_shell.beside(lab, WEB), f"cat {state.folder}/rootfs{FILE}"
    root_shell.execute(node, state.open_command)
    found = root_shell.execute(node, read).strip()
    root_shell.execute(node, state.close_command)
    say(f"# {read}\n{found}")
    _store(lab, WEB, found)
    if _stored(lab, WEB) != ORDERS[WEB]:
        raise MachineError(f"The kept state of web1 should have its order, not '{found}'.")


def _store(lab: Lab, vmid: int, text: str) -> None:
    demo_guests.run_in(lab, vmid, f"echo {shlex.quote(text)} >>{FILE}")


def _stored(lab: Lab, vmid: int) -> str:
    return demo_guests.run_in(lab, vmid, f"[ ! -f {FILE} ] || cat {FILE}").strip()
