"""Before an agent judges or begins an order, it tells the control plane if the guest is on another node."""

import json
from pathlib import Path

import httpx
import pytest

from nanny_ops.agent.operations import OPERATIONS
from nanny_ops.errors import ProxmoxUnreachable
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.machine.dispatch.perform import perform
from nanny_ops.machine.interface.verbs import GuestLocation, LocateGuest, ProxmoxAccess
from nanny_ops.machine.trust.policy import Policy
from tests.fakes.proxmox import ACCESS
from tests.unit.agent.test_job_operation import REBOOT, Bench

ORDER = REBOOT | {"vmid": "100", "target": "qemu:100"}
FURTHER_FIELDS = {
    "mode": "apply",
    "script_id": "s",
    "script_url": "/s",
    "user_prompt": "slow",
    "priority": "low",
    "created_at": "",
}


@pytest.fixture
def lab(tmp_path):
    with Lab(LabPlan(nodes=2, guests=8, real=0), tmp_path / "lab") as opened:
        yield opened


def elsewhere(verb):
    assert (verb.guest, verb.vmid) == ("qemu", 100)
    return GuestLocation(other_node="pve2")


def unreachable(_verb):
    raise ProxmoxUnreachable("No answer.")


def run(bench, locate, record, *, follows=True):
    """Return the nodes that the agent has named."""
    named = []

    def take_away(request):
        if request.url.path.endswith("/ack") and (node := json.loads(request.content)["guest_node"]):
            named.append(node)
            if follows:
                return httpx.Response(200, json={"id": "op-1", "status": "cancelled", "proceed": False})
        return None

    bench.proxmox, bench.machine.answers[LocateGuest] = ACCESS, locate
    bench.plane.rules.append(take_away)
    bench.run(record)
    return named


@pytest.mark.parametrize("kind", sorted({one.kind for one in OPERATIONS} - {"update", "drain"}))
def test_every_kind_names_the_new_node_whatever_the_old_policy_says(tmp_path: Path, kind: str) -> None:
    bench = Bench(tmp_path, Policy(operations=frozenset()))
    assert run(bench, elsewhere, ORDER | FURTHER_FIELDS | {"kind": kind}) == ["pve2"]
    assert (bench.machine.started, bench.results) == ([], [])


@pytest.mark.parametrize(
    ("locate", "record"), [(lambda _: GuestLocation(), ORDER), (unreachable, ORDER), (elsewhere, REBOOT)]
)
def test_any_other_order_runs_here(tmp_path: Path, locate, record) -> None:
    bench = Bench(tmp_path)
    assert run(bench, locate, record) == []
    assert bench.machine.starts == {"op-1": 1}


def test_proxmox_names_the_node_of_containers_and_vms(lab: Lab, tmp_path: Path) -> None:
    access = ProxmoxAccess(url=lab.nodes[0].url, token=f"{lab.token_id}={lab.token_secret}", ca_file=str(lab.ca_file))
    for kind in ("lxc", "qemu"):
        vmid = next(guest.vmid for guest in lab.cluster.list_guests(kind=kind) if guest.node != "pve1")
        for node, named in (("pve1", ""), ("pve2", "pve2")):
            lab.migrate(vmid, node)
            assert perform(LocateGuest(access=access, guest=kind, vmid=vmid), jobs_dir=tmp_path).other_node == named


def test_the_job_reports_if_the_control_plane_grants_the_start(tmp_path: Path) -> None:
    bench = Bench(tmp_path)
    assert run(bench, elsewhere, ORDER, follows=False)
    assert (bench.machine.starts, len(bench.results)) == ({"op-1": 1}, 1)


def test_a_job_that_has_begun_is_finished_here(tmp_path: Path) -> None:
    bench = Bench(tmp_path, dies_at=1)
    assert not bench.run(ORDER)
    bench.dies_at = -1
    assert run(bench, elsewhere, ORDER) == []
    assert (bench.machine.starts, len(bench.results)) == ({"op-1": 1}, 1)
