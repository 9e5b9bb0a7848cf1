"""A host that comes back with its old kernel is reported, and not rebooted in every window."""

from dataclasses import replace
from datetime import datetime

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import Job
from tests.unit.control.maintenance.site import CHANGES, HOMES, Nodes

OLD, NEW = "6.14.8-2-pve", "6.17.2-1-pve"


class Kernels(Nodes):
    """Nodes with a new kernel installed; those in ``stuck`` keep booting the old one."""

    def __init__(self, database: Database, now: datetime) -> None:
        super().__init__(database, now)
        self.stuck, self.running = {"pve1"}, dict.fromkeys(self.cluster.nodes, OLD)

    def finish(self, tx: Tx, job: Job) -> None:
        name = job.machine.name
        if job.kind == "reboot":
            self.running[name] = OLD if name in self.stuck else NEW
            self.later(20, lambda tx: agent_store.change(tx, name, kernel_version=self.running[name]))
        super().finish(tx, job)
        if job.kind == "apply":
            job.machine.packages = {}

    def with_kernel(self, job: Job, result: ResultMetadata) -> ResultMetadata:
        running = self.running[job.machine.name]
        why = [] if running == NEW else [f"the running kernel is {OLD}, the next boot uses {NEW}"]
        report = PatchReport(reboot_required=bool(why), reboot_why=why, kernel_running=running, kernel_newest=NEW)
        return replace(result, report=report)


@pytest.fixture
def site(database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Kernels:
    made, plain = Kernels(database, now), simulated_fleet._patch_result
    monkeypatch.setattr(simulated_fleet, "_patch_result", lambda job: made.with_kernel(job, plain(job)))
    return made


def test_host_booting_the_old_kernel_fails_once_and_is_not_rebooted_again(site: Kernels) -> None:
    terms = {"select": {"kinds": ["host"]}, "reboot": "if-required", "rings": [{"max_failures": 1}]}
    for state, text in (("failed", f"runs the kernel {OLD} instead of {NEW}"), ("missed", "not rebooted again")):
        key = site.start(**terms)
        site.run()
        targets = site.targets(key)
        assert [targets[name].state for name in site.cluster.nodes] == [state, "succeeded", "succeeded"]
        assert text in targets["pve1"].reason
    assert sorted(site.begun("reboot")) == site.cluster.nodes


def test_a_maintenance_fails_the_node_with_its_guests_back_and_does_not_drain_it_again(site: Kernels) -> None:
    for text in (f"runs the kernel {OLD} instead of {NEW}", "not rebooted again"):
        site.patch("pve1", "pve2")
        ended = site.after()
        assert ([node.state for node in ended.nodes], ended.state) == (["failed", "done"], "failed")
        assert text in ended.reason
    assert (site.changes("pve1"), site.cluster.guests) == (CHANGES, HOMES)
