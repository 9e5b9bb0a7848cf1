"""Whole jobs in a container with the real systemd and apt. Proxmox VE is the lab's, and the packages are made up."""

import os
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.lab import Lab
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult, ScriptJob
from nanny_ops.machine.targets.target import Lxc
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.remedies import Undo
from tests.integration.applications.patching import Node
from tests.machines.server_guest import DEADLINE, FUNCTIONS
from tests.support.containers import need_real_containers

pytestmark = pytest.mark.lxc

CAREFUL = Plan(probes=[Probe(kind="services")], undo_losses=True, save_packages=True)
PROTECTED = replace(CAREFUL, protect="require-snapshot")
#: Each takes a version and a line of Python: the shop runs that at its start, and the library at each sale.
PACKAGES = r"""
shop() {
    package shop "$1" 'Depends: python3-till'
    printf '%s\n' '#!/usr/bin/python3' 'import os, time, till' "$2" 'while True: till.sell(); time.sleep(0.5)' |
        file /usr/bin/shop 755
    unit shop
    restart_on_upgrade shop
}
till() {
    package python3-till "$1"
    printf '%s\n' 'import os' 'def sell():' "    $2" | file /usr/lib/python3/dist-packages/till.py
    script postinst 'rm -f /usr/lib/python3/dist-packages/__pycache__/till.*'
}
"""
SETUP = r"""
within 180 booted
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /usr/sbin/policy-rc.d
till 1.0-1 pass; install_now
shop 1.0-1 'assert not os.path.exists("/srv/migrated")'; install_now
printf '%s\n' '#!/usr/bin/python3' 'import till' 'print("run", file=open("/srv/runs", "a")); exit(1)' |
    write /usr/local/bin/billing 755
own_unit billing.service '[Service]' ExecStart=/usr/local/bin/billing
own_unit billing.timer '[Timer]' OnActiveSec=1d '[Install]' WantedBy=timers.target
start shop billing.timer
"""


@dataclass(frozen=True)
class Guest:
    lab: Lab
    vmid: int

    @property
    def target(self) -> Lxc:
        return Lxc(self.vmid, {"PATH": f"{self.lab.nodes[0].bin_dir}:{os.environ['PATH']}"})

    def sh(self, script: str) -> str:
        done = self.target.command(["bash", "-c", FUNCTIONS + PACKAGES + script], DEADLINE)
        assert done.exit_code == 0, (script, done.stdout[-2000:], done.stderr[-2000:])
        return done.stdout.decode().strip()

    def state(self) -> list[str]:
        return self.sh("dpkg-query -W -f '${Version} ' python3-till shop; systemctl is-active shop || true").split()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    need_real_containers()
    with Lab(LabPlan(nodes=1, guests=4, real=1), tmp_path / "lab", refusal_delay=0.05, pace=0.02, whole=False) as lab:
        (vmid,), storages = lab.real_vmids(), lab.cluster.storages
        storages["thin"] = replace(storages["local"], name="thin", kind="lvmthin", content=("rootdir",), volumes={})
        lab.cluster.update(vmid, rootfs=f"thin:vm-{vmid}-disk-0,size=4G")
        container = lab.power.container(vmid)
        container.create(machine_image(lab.cache, "bookworm"), "shop", systemd=True)
        (container.rootfs / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")
        lab.start(vmid)
        guest = Guest(lab, vmid)
        guest.sh(SETUP)
        yield Node(guest, tmp_path / "jobs")


def run(node: Node, plan: Plan | None, job_id: str = "") -> JobResult:
    """Run the shipped script; without a plan as a dry run."""
    job = ScriptJob(
        job_id=job_id or f"op-{os.urandom(4).hex()}",
        vmid=node.guest.vmid,
        script=shipped.content("apt"),
        sha256=shipped.digests()["apt"],
        argv=["--restart-services" if plan else "--dry-run", "--inventory=none"],
        timeout_seconds=DEADLINE,
        dry_run=plan is None,
        output_cap=1 << 20,
        plan=plan,
    )
    return node.run(job, pace=4)


def downgrade(node: Node, name: str) -> JobResult:
    return run(node, Plan(protect="require-snapshot", probes=CAREFUL.probes, downgrade=Downgrade(packages=[name])))


def recent(result: JobResult) -> list[str]:
    return sorted(update.source for update in result.report.recent_updates)


def both_rounds_repair_the_guest_and_a_search_can_follow(node: Node) -> None:
    # The library fails without a word, so the shop's own update is the first suspect.
    node.guest.sh('shop 1.0-1+lab1 \'open("/srv/shop/sales", "a").write("sold ")\'; offer')
    node.guest.sh("till 1.0-1+lab1 'os._exit(1)'; offer; publish")
    result = run(node, PROTECTED)
    assert (result.outcome, result.report.end) == ("ok", "downgraded"), result.reason
    assert node.guest.state() == ["1.0-1", "1.0-1", "active"]
    assert result.report.watch.result == "healthy", result.reason
    assert [one.name for one in result.report.losses()] == ["shop.service"]
    assert (result.packages, recent(result), result.report.rolled_back) == ([], [], None)
    assert [(one.name, one.why) for one in result.report.suspects] == [
        ("shop", "downgraded"),
        ("python3-till", "downgraded"),
    ]
    remedies = result.report.remedies
    # The sales, and the four files of the guest's own repository in /srv/updates.
    assert (remedies.last, remedies.migration, remedies.compared_files, remedies.smaller_files) == ("bisect", "", 5, [])
    assert [(one.before, one.method) for one in result.report.kept_states] == [("downgrade", "snapshot")]
    assert node.guest.sh("cat /srv/shop/sales").split()[:3] == ["format", "1", "sold"]
    step(node, restore="shop")
    assert node.guest.state() == ["1.0-1", "1.0-1+lab1", "active"]


def a_later_failure_is_undone_by_a_task_of_its_own(node: Node) -> None:
    node.guest.sh("""till 1.0-1+lab2 'assert not os.path.exists("/srv/monday")'; offer; publish""")
    assert run(node, PROTECTED, "op-patch").report.end == "done"
    undo = replace(CAREFUL, undo=Undo(patch_id="op-patch"))
    assert run(node, undo).report.end == "done"
    node.guest.sh("echo sold >/srv/monday; within 90 systemctl is-failed shop")
    result = run(node, undo)
    assert (result.outcome, result.report.end, result.report.remedies.last) == ("ok", "downgraded", "none"), (
        result.reason
    )
    assert [(one.name, one.action, one.version) for one in result.packages] == [("python3-till", "downgrade", "1.0-1")]
    assert node.guest.state() == ["1.0-1", "1.0-1+lab1", "active"]


def an_update_that_converts_data_is_rolled_back_instead(node: Node) -> None:
    node.guest.sh("""shop 1.0-1+lab3 'os.system("sed -i s/1/2/ /srv/shop/sales"); exit(1)'; offer""")
    node.guest.sh("till 1.0-1+lab3 pass; offer; publish")
    result = run(node, PROTECTED)
    remedies = result.report.remedies
    assert (result.outcome, remedies.tried, remedies.reason) == ("rolled_back", ["roll_back"], "migrated"), (
        result.reason
    )
    assert (remedies.migration[:16], remedies.reversible) == ("/srv/shop/sales ", ["python3-till"])
    assert node.guest.sh("head -n 1 /srv/shop/sales") == "format 1"


def test_a_broken_guest_is_repaired_and_keeps_its_data(node: Node) -> None:
    node.guest.sh("mkdir /srv/shop; echo format 1 >/srv/shop/sales")
    both_rounds_repair_the_guest_and_a_search_can_follow(node)
    a_later_failure_is_undone_by_a_task_of_its_own(node)
    an_update_that_converts_data_is_rolled_back_instead(node)


def a_failed_service_is_back_with_its_data_and_no_job_has_run(node: Node) -> None:
    node.guest.sh("echo sold >/srv/monday; systemctl start billing; within 90 systemctl is-failed shop")
    result = downgrade(node, "python3-till")
    assert result.outcome == "ok", result.reason
    assert node.guest.state() == ["1.0-1", "1.0-1+lab1", "active"]
    assert node.guest.sh("cat /srv/monday /srv/runs").split() == ["sold", "run"]
    assert [(one.action, one.version) for one in result.packages] == [("downgrade", "1.0-1")]
    assert recent(result) == ["shop"]
    assert downgrade(node, "python3-till").outcome == "refused"


def a_downgrade_that_makes_it_worse_is_rolled_back(node: Node) -> None:
    node.guest.sh("touch /srv/migrated")
    result = downgrade(node, "shop")
    assert result.outcome == "rolled_back", result.reason
    assert result.report.downgraded == []
    assert node.guest.state() == ["1.0-1", "1.0-1+lab1", "active"]
    assert recent(run(node, None)) == ["shop"]


def test_updates_are_downgraded_on_order(node: Node) -> None:
    fault = 'assert not os.path.exists("/srv/monday")'
    node.guest.sh(f"shop 1.0-1+lab1 pass; offer; till 1.0-1+lab1 '{fault}'; offer; publish")
    assert recent(run(node, CAREFUL)) == ["python3-till", "shop"]
    a_failed_service_is_back_with_its_data_and_no_job_has_run(node)
    a_downgrade_that_makes_it_worse_is_rolled_back(node)


def step(node: Node, packages: str = "", restore: str = "") -> JobResult:
    order = Downgrade(packages=packages.split(), restore=restore.split(), is_search_step=True, search_id="search-1")
    result = run(node, Plan(protect="require-snapshot" if packages else "none", downgrade=order))
    assert (result.outcome, result.report.watch) == ("ok", None), result.reason
    return result


def pinned(result: JobResult) -> list[str]:
    return sorted(pin.partition("=")[0] for pin in result.report.pins or ())


def test_a_search_downgrades_and_restores_updates_without_a_repository(node: Node) -> None:
    node.guest.sh("package receipt 1.0-1; install_now")
    fault = 'assert not os.path.exists("/srv/monday")'
    node.guest.sh(f"shop 1.0-1+lab1 pass; offer; till 1.0-1+lab1 '{fault}'; offer")
    node.guest.sh("package receipt 1.0-1+lab1 'Depends: shop (>= 1.0-1+lab1)'; offer; publish")
    updates = run(node, CAREFUL).report.recent_updates
    assert {one.source: one.needs for one in updates} == {"python3-till": [], "receipt": ["shop"], "shop": []}
    node.guest.sh(
        "rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*_* /var/cache/apt/archives/*.deb\n"
        "echo sold >/srv/monday; within 90 systemctl is-failed shop"
    )

    first = step(node, "python3-till receipt shop")
    assert node.guest.state() == ["1.0-1", "1.0-1", "active"]
    assert (recent(first), pinned(first)) == ([], ["python3-till", "receipt", "shop"])

    second = step(node, restore="python3-till shop")
    assert node.guest.state()[:2] == ["1.0-1+lab1", "1.0-1+lab1"]
    assert [one.name for one in second.report.stale if one.why == "failed"] == ["shop.service"]
    assert (second.report.downgraded, pinned(second)) == ([], ["receipt"])
    assert second.report.recent_updates == [one for one in updates if one.source != "receipt"]

    third = step(node, "python3-till", "receipt")
    assert node.guest.state() == ["1.0-1", "1.0-1+lab1", "active"]
    assert {one.name: one.action for one in third.packages} == {"python3-till": "downgrade", "receipt": "upgrade"}
    assert (recent(third), pinned(third)) == (["receipt", "shop"], ["python3-till"])
    assert third.report.protection.name == first.report.protection.name
    assert node.guest.sh("cat /srv/monday") == "sold"
