"""Nodes whose agents run the product's drain and reboot jobs against the lab, and the judge of their rests."""

from collections.abc import Callable
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.machine.interface.verbs import RebootJob
from nanny_ops.machine.jobs.drain_job import execute
from nanny_ops.machine.jobs.reboot_job import RebootRun
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.drain import DrainResult, DrainSpec
from nanny_ops.protocol.logic import drain_changes
from nanny_ops.protocol.maintenance import Maintenance
from nanny_ops.protocol.reboot import RebootResult
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import Job
from tests.fakes.simulated_pve import SimulatedPve
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.maintenance.site import Nodes


class Site(Nodes):
    """Nodes whose agents carry out their orders; ``before_job`` is called with the step of each order."""

    def __init__(self, database: Database, now: datetime, pve: SimulatedPve) -> None:
        super().__init__(database, now)
        self.pve = pve
        self.before_job: Callable[[str, str], None] = lambda _node, _step: None
        self.after_boot: Callable[[str], None] = lambda _node: None

    def finish(self, tx: Tx, job: Job) -> None:
        node, pve = job.machine.name, self.pve
        self.before_job(node, job.order.request.get("action", job.kind))
        if job.kind == "drain":
            cancel, latest = pve.job(node) / "cancel", order_store.find(tx, job.order.id)
            if latest and latest.status == "cancelled":
                pve.before_request = lambda method, _path: cancel.touch() if method == "POST" else None
            done = execute(pve.job(node), msgspec.convert(job.order.request, DrainSpec), pve.access(node))
            cancel.unlink(missing_ok=True)
            result = DrainResult(outcome=done.outcome, reason=done.reason, reading=done.reading, claim="c")
            order_service.end(tx, HostAgent(node, TEAM, node), job.order.id, result, self.now)
        elif job.kind == "reboot" and (refusal := self._reboot(job)):
            refused = RebootResult(outcome="blocked", reason=refusal, claim="c")
            order_service.end(tx, HostAgent(node, TEAM, node), job.order.id, refused, self.now)
        else:
            super().finish(tx, job)
        pve.before_request = lambda _method, _path: None
        pve.rounds(2)

    def _reboot(self, job: Job) -> str:
        """Run the job of a node's reboot, and return its refusal, if any."""
        node, record = job.machine.name, order_kind.find("reboot").to_record(job.order)
        copied = ("reason", "timeout_seconds", "keep_quorum", "allow_quorum_loss", "force", "after_patch")
        order = RebootJob(job_id=record.id, vmid=None, **{name: getattr(record, name) for name in copied})
        directory = self.pve.job(node).with_name(record.id)
        if directory.exists():  # the node has stayed down, and only now reports
            return ""
        directory.mkdir()
        journal, markers = Journal(directory), iter(("before", "after"))
        journal.note(began=stamp(self.now))

        def systemctl(argv: list[str], **_how: Any) -> ProcessResult:
            assert argv[:2] == ["systemctl", "reboot"]
            if job.machine.reboot_outcome != "not_rebooted":
                self.pve.reboot(node)
                self.after_boot(node)
            return ProcessResult(argv=tuple(argv), exit_code=0, stdout=b"", stderr=b"")

        done = RebootRun(
            directory, order, journal, {}, systemctl, mark=lambda *_, **__: next(markers), cluster=self.pve.access(node)
        ).execute()
        return done.reason if done.outcome == "blocked" else ""

    def judge(self, found: Maintenance, homes: dict[int, str]) -> None:
        """Assert that no data was offline, and that a maintenance at rest names all that it has left."""
        state, told = self.pve.state, " ".join(drain_changes.left(found.nodes))
        assert self.pve.outages == []
        if state.ceph and "noout" in state.ceph.flags:
            assert "noout" in told
        if state.ha_maintenance:
            assert "HA maintenance mode" in told
        for guest in state.list_guests():
            resource = state.ha.get(self.pve.sid(guest.vmid))
            if guest.node != homes[guest.vmid] or (resource and resource.wanted == "ignored"):
                assert str(guest.vmid) in told
