"""The HA manager: it sees every few seconds in which state guests are wanted, and starts and stops them by itself.

A request to start or stop a managed guest only changes its wanted state. Each change takes a round to be seen and one
more to be carried out. A container that does not shut down in time leaves its resource in ``error``; a machine is
killed then.
"""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial

from nanny_ops.lab.pve.api import Api
from nanny_ops.lab.pve.endpoint import power
from nanny_ops.lab.pve.state.access import ROOT
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.pve.state.task import Worker

#: Seconds of a round.
ROUND = 10.0
#: Real seconds between two rounds, so that a pace that does not wait does not keep a core busy.
MIN_ROUND = 0.02
#: Seconds between two polls of a task, which never ends in a lab that is being closed.
PAUSE = 0.5
#: Seconds that a guest gets to shut down unless the stop names others.
SHUTDOWN = 60


@dataclass
class Manager:
    """The manager of one installation: :meth:`act` is one round, :meth:`run` goes on until :meth:`close`."""

    api: Api
    _closed: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def run(self) -> None:
        """Start managing the guests in the background."""
        self._thread = threading.Thread(target=self._advance, name="lab-ha", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """End; safe to call twice."""
        self._closed.set()
        if self._thread is not None:
            self._thread.join(10)

    def _advance(self) -> None:
        while not self._closed.wait(MIN_ROUND):
            self.api.tasks.pace.wait(ROUND, self._closed)
            if self.api.cluster.quorate and not self._closed.is_set():
                self.act()

    def act(self) -> None:
        """Perform what the last round has decided, then read the wanted states."""
        for sid in list(self.api.cluster.ha):
            resource = self.api.cluster.ha[sid]
            guest = self.api.cluster.guests.get(resource.vmid)
            if guest is not None and resource.managed and not self._relocate(resource, guest):
                state = self._execute(resource, guest)
                self._decide(sid, state)

    def _relocate(self, resource: HaResource, guest: Guest) -> bool:
        """Begin or finish a move, on request or for a node's maintenance mode; return whether there is one."""
        cluster, home = self.api.cluster, resource.maintenance_node
        if resource.target and resource.state in ("migrate", "relocate"):
            cluster.migrate(guest.vmid, resource.target)
            state = "started" if resource.wanted == "started" else "stopped"
            home = "" if home == resource.target else home
            cluster.ha[resource.sid] = replace(resource, state=state, target="", maintenance_node=home)
            return True
        usable = [name for name, node in cluster.nodes.items() if node.online and name not in cluster.ha_maintenance]
        if (group := cluster.ha_groups.get(resource.group)) and group.restricted:
            usable = [name for name in usable if name in {item.partition(":")[0] for item in group.nodes.split(",")}]
        target = resource.target
        if resource.state == "started" and guest.node in cluster.ha_maintenance and usable:
            target, home = usable[0], home or guest.node
        elif resource.state == "started" and home in usable:
            target = home
        if target:
            state = "migrate" if guest.kind == "qemu" else "relocate"
            cluster.ha[resource.sid] = replace(resource, state=state, target=target, maintenance_node=home)
        return bool(target)

    def _execute(self, resource: HaResource, guest: Guest) -> str:
        """Act on a resource's state and return its next state."""
        running = self.api.cluster.power.read(guest).running
        if resource.state == "started" and not running:
            self._task(guest, "start", partial(power.start_checked, self.api, guest))
        if resource.state in ("request_stop", "stopped") and running:
            self._task(guest, "shutdown", partial(self._stop, guest, resource.timeout))
            running = self.api.cluster.power.read(guest).running
        if resource.state == "request_stop":
            return "error" if running else "stopped"
        return resource.state

    def _decide(self, sid: str, state: str) -> None:
        """Set the next state from the wanted one."""
        resource = self.api.cluster.ha[sid]
        wanted, timeout = resource.wanted, resource.timeout
        if resource.requested_timeout is not None and state == "started":
            wanted, timeout = "stopped", resource.requested_timeout
        if state == "error":
            state = "stopped" if wanted == "disabled" else "error"
        elif wanted == "started":
            state = "started" if state in ("started", "request_start") else "request_start"
        elif state != "stopped":
            state = "request_stop"
        self.api.cluster.ha[sid] = replace(
            resource, state=state, wanted=wanted, requested_timeout=None, timeout=timeout
        )

    def _stop(self, guest: Guest, timeout: int | None, worker: Worker) -> None:
        if timeout == 0:
            self.api.cluster.power.stop(guest)
        else:
            power.end(self.api, guest, worker, timeout or SHUTDOWN, force=guest.kind == "qemu")

    def _task(self, guest: Guest, verb: str, work: Callable[[Worker], None]) -> None:
        """Run it as a task and wait for its end, whatever the result."""
        kind = ("vz" if guest.kind == "lxc" else "qm") + verb
        upid = self.api.tasks.begin(guest.node, kind, guest.vmid, ROOT, work)
        task = self.api.tasks.find(guest.node, upid)
        while not task.ended.wait(PAUSE) and not self._closed.is_set():
            pass
