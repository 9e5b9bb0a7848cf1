"""The HA manager: it sees every few seconds in which state guests are wanted, and starts and stops them by itself.

A request to start or stop a managed guest only changes its wanted state. Each change takes a round to be seen and one
more to be carried out. A container that does not shut down in time leaves its resource in ``error``; a machine is
killed then.

A container is shut down before each migration. One that fails is started again, unless the manager wants it elsewhere
by itself: then it tries again at once, and for ever. A guest that does not start is tried again, then on the next node,
and then left in ``error``. With ``ha-rebalance-on-start``, a stopped guest first moves to the node with the fewest
guests, in the state ``request_start_balance``. Nodes are not fenced.
"""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from nanny_ops.lab.pve import ha_placement
from nanny_ops.lab.pve.api import Api
from nanny_ops.lab.pve.endpoint import migration, power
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
#: Rounds for which a local manager stays active after its last resource.
IDLE_ROUNDS = 60
MOVING = ("migrate", "relocate", "request_start_balance")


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
        cluster = self.api.cluster
        if cluster.ha_disarmed:
            return
        for resource in list(cluster.ha.values()):
            if resource.managed == (resource.state == "ignored"):
                added = "request_start" if resource.wanted == "started" else "request_stop"
                self._change(resource, added if resource.managed else "ignored", maintenance_node="", failed_nodes=())
        self._each(self._execute)
        self._rebalance()
        self._each(self._decide)
        started = [item for item in list(cluster.ha.values()) if item.state in ("started", *MOVING)]
        busy = {guest.node for item in started if (guest := cluster.guests.get(item.vmid))}
        cluster.ha_draining = cluster.ha_maintenance | (cluster.ha_draining & busy)
        # A manager in maintenance mode releases its watchdog as soon as its resources have left.
        counted_down = {node: left - 1 for node, left in cluster.ha_watchdog_rounds.items() if left > 1}
        kept = {node: left for node, left in counted_down.items() if node not in cluster.ha_maintenance}
        cluster.ha_watchdog_rounds = kept | dict.fromkeys(busy, IDLE_ROUNDS)

    def _each(self, step: Callable[[HaResource, Guest], None]) -> None:
        """Visit the managed resources; others may remove one, or its guest, at any time."""
        cluster = self.api.cluster
        for sid in sorted(cluster.ha):
            resource = cluster.ha.get(sid)
            guest = cluster.guests.get(resource.vmid) if resource else None
            if resource and guest and resource.managed and cluster.nodes[guest.node].online:
                step(resource, guest)

    def _change(self, resource: HaResource, state: str, **more: Any) -> None:
        self.api.cluster.update_ha(resource.sid, **{"state": state, "target": "", "confirmed": False, **more})

    def _runs(self, guest: Guest) -> bool:
        return self.api.cluster.power.read(guest).running

    def _execute(self, resource: HaResource, guest: Guest) -> None:
        """Do what the local manager of a guest's node does, and what the master makes of its result."""
        if resource.state == "started":
            if not self._runs(guest):
                self._task(guest, "start", partial(power.start_checked, self.api, guest))
            self._judge_start(resource, guest)
        elif resource.state == "request_start_balance" and self._runs(guest):
            self._change(resource, "started")  # a guest that runs already is left where it is
        elif resource.state in MOVING and resource.target:
            if guest.kind == "lxc" and self._runs(guest):
                self._task(guest, "shutdown", partial(self._stop, guest, None))
            if guest.kind == "qemu" or not self._runs(guest):
                self._task(guest, "migrate", migration.by_manager(self.api, guest, resource.target))
            self._change(resource, "started" if resource.wanted == "started" else "request_stop")
        elif resource.state in ("request_stop", "stopped"):
            if self._runs(guest):
                self._task(guest, "shutdown", partial(self._stop, guest, resource.timeout))
            if resource.state == "request_stop":
                self._change(resource, "error" if self._runs(guest) else "stopped")

    def _judge_start(self, resource: HaResource, guest: Guest) -> None:
        if self._runs(guest):
            self._change(resource, "started", confirmed=True, failed_starts=0, failed_nodes=())
        elif resource.failed_starts < resource.max_restart:
            self._change(resource, "started", failed_starts=resource.failed_starts + 1)
        else:
            failed = (*resource.failed_nodes, guest.node)
            state = "started" if len(failed) <= resource.max_relocate else "error"
            self._change(resource, state, failed_starts=0, failed_nodes=failed)
            if state == "started" and (latest := self.api.cluster.ha.get(resource.sid)):
                self._place(latest, guest, try_next=True)

    def _decide(self, resource: HaResource, guest: Guest) -> None:
        """Set the next state from the wanted one, the requests and the rules."""
        cluster, state, wanted = self.api.cluster, resource.state, resource.wanted
        if state in MOVING:
            return
        cluster.update_ha(resource.sid, requested_timeout=None, requested_target="")
        if resource.requested_timeout is not None and state == "started":
            self._change(resource, "request_stop", wanted="stopped", timeout=resource.requested_timeout)
        elif state == "error":
            self._change(resource, "stopped" if wanted == "disabled" else "error", failed_nodes=())
        elif state in ("started", "stopped") and self._may_move(resource, guest, resource.requested_target):
            self._move_with_partners(resource, resource.requested_target)
        elif wanted != "started":
            self._change(resource, "stopped" if state == "stopped" else "request_stop")
        elif state == "started":
            self._place(resource, guest)
        elif state == "request_start":
            self._choose_start(resource, guest)
        else:
            self._change(resource, "request_start")

    def _choose_start(self, resource: HaResource, guest: Guest) -> None:
        cluster, node = self.api.cluster, guest.node
        if cluster.crs.get("ha-rebalance-on-start") == "1":
            node = ha_placement.least_loaded(cluster, resource) or guest.node
        if node == guest.node:
            self._change(resource, "started")
        else:
            self._change(resource, "request_start_balance", target=node)

    def _may_move(self, resource: HaResource, guest: Guest, target: str) -> bool:
        """Return whether a request is carried out; that a rule excludes its target does not prevent it."""
        cluster = self.api.cluster
        taken = {cluster.guests[other.vmid].node for other in ha_placement.partners(cluster, resource, "negative")}
        return target in set(ha_placement.usable(cluster)) - taken - {guest.node}

    def _move_with_partners(self, resource: HaResource, target: str) -> None:
        for member in (resource, *ha_placement.partners(self.api.cluster, resource, "positive")):
            if self.api.cluster.guests[member.vmid].node != target:
                self._change(member, "migrate", target=target)

    def _place(self, resource: HaResource, guest: Guest, *, try_next: bool = False) -> None:
        cluster = self.api.cluster
        home = guest.node if guest.node in cluster.ha_maintenance else resource.maintenance_node
        node = ha_placement.select(cluster, resource, try_next=try_next)
        if node not in ("", guest.node):
            state = "migrate" if guest.kind == "qemu" else "relocate"
            self._change(resource, state, target=node, maintenance_node=home if home == guest.node else "")

    def _rebalance(self) -> None:
        cluster = self.api.cluster
        busy = any(item.target or item.requested_target for item in list(cluster.ha.values()))
        if cluster.crs.get("ha-auto-rebalance") == "1" and not busy and (move := ha_placement.rebalance(cluster)):
            self._move_with_partners(*move)

    def _stop(self, guest: Guest, timeout: int | None, worker: Worker) -> None:
        if timeout == 0:
            self.api.cluster.power.stop(guest)
        else:
            power.end(self.api, guest, worker, timeout or SHUTDOWN, force=guest.kind == "qemu")

    def _task(self, guest: Guest, verb: str, work: Callable[[Worker], None]) -> None:
        """Run it as a task and wait for its end, whatever the result."""
        kind = migration.TASKS[guest.kind] if verb == "migrate" else ("vz" if guest.kind == "lxc" else "qm") + verb
        node = guest.node  # the task may move it
        task = self.api.tasks.find(node, self.api.tasks.begin(node, kind, guest.vmid, ROOT, work))
        while not task.ended.wait(PAUSE) and not self._closed.is_set():
            pass
