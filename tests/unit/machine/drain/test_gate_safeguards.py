"""The gates of a maintenance treat missing data as a reason to wait, and judge only what concerns their node."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.pve.state.ceph import Ceph
from nanny_ops.lab.pve.state.job import Replication
from nanny_ops.machine.drain import reading, reboot_check
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.gate import read_gate
from nanny_ops.machine.interface.verbs import RebootJob
from tests.fakes.simulated_pve import SimulatedPve

pytestmark = pytest.mark.safeguard


@pytest.fixture
def pve(tmp_path: Path) -> SimulatedPve:
    pve = SimulatedPve(tmp_path, "9.2")
    pve.add(200, node="pve2", ha=True)
    return pve


def altered(pve: SimulatedPve, ending: str, change: Callable[[Any], Any]) -> ClusterAccess:
    """Return an access that changes the responses for paths with this ending."""
    cluster = pve.access()
    for api in (cluster.api, cluster.root()):

        def get(path: str, /, plain: Callable[..., Any] = api.get, **parameters: Any) -> Any:
            return change(plain(path, **parameters)) if path.endswith(ending) else plain(path, **parameters)

        api.get = get
    return cluster


@pytest.mark.parametrize(
    ("name", "ending", "missing", "reason"),
    [
        ("ha", "status/current", "master", "The HA master is missing."),
        ("ha", "status/current", "lrm:pve3", "The HA manager of pve3 reports 'unknown'."),
        ("services", "services", "pvestatd", "pvestatd is missing."),
        ("services", "services", "pve-ha-crm", "pve-ha-crm is missing."),
    ],
)
def test_a_missing_row_closes_its_gate(pve: SimulatedPve, name, ending: str, missing: str, reason: str) -> None:
    assert read_gate(pve.access(), name).state == "ok"
    cluster = altered(
        pve, ending, lambda rows: [row for row in rows if missing not in (row.get("id"), row.get("name"))]
    )
    assert (read_gate(cluster, name).state, read_gate(cluster, name).reason) == ("waiting", reason)


def test_a_disarmed_ha_stack_closes_the_gate_of_a_maintenance(pve: SimulatedPve) -> None:
    pve.state.ha_disarmed = True
    assert "The HA master is disarmed." in read_gate(pve.access(), "ha").reason


@pytest.mark.parametrize(("node", "state"), [("pve1", "ok"), ("pve3", "waiting")])
def test_only_the_maintenance_mode_of_another_node_closes_the_gate(pve: SimulatedPve, node: str, state: str) -> None:
    pve.state.ha_maintenance = {node}
    assert read_gate(pve.access(), "ha").state == state


@pytest.mark.parametrize(
    ("source", "target", "state"), [("pve1", "pve3", "waiting"), ("pve3", "pve1", "waiting"), ("pve2", "pve3", "ok")]
)
def test_only_a_replication_from_or_to_the_node_closes_the_gate(pve: SimulatedPve, source, target, state) -> None:
    pve.add(201, node=source)
    pve.state.replications["201-0"] = Replication(201, 0, target, pid=7)
    assert read_gate(pve.access(), "replication").state == state


def test_a_response_of_ceph_without_a_verdict_is_not_safe(pve: SimulatedPve) -> None:
    pve.state.ceph = Ceph()
    assert read_gate(altered(pve, "cmd-safety", lambda _answer: {}), "ceph").state == "unknown"


@pytest.mark.parametrize(("host", "state"), [("pve1.example.org", "failed"), ("pve10", "ok")])
def test_a_ceph_daemon_belongs_to_the_node_only_by_its_whole_short_name(pve: SimulatedPve, host, state) -> None:
    pve.state.ceph = Ceph(metadata_servers=("pve1",))
    cluster = altered(pve, "ceph/metadata", lambda listed: listed | {"mds": {f"pve1@{host}": {}}})
    assert read_gate(cluster, "ceph").state == state


def test_an_osd_that_returns_during_the_check_is_no_fault_of_the_layout(pve: SimulatedPve) -> None:
    pve.state.ceph = ceph = Ceph(dead={"osd.2"})

    def recover(answer: dict[str, Any]) -> dict[str, Any]:
        if not answer["safe"]:
            ceph.dead.clear()
        return answer

    assert read_gate(altered(pve, "cmd-safety", recover), "ceph").state == "waiting"


def test_a_pool_without_a_spare_copy_forbids_only_a_maintenance_that_may_reboot(pve: SimulatedPve) -> None:
    pve.state.ceph = Ceph(pools={"tight": (2, 2)})
    states = [read_gate(pve.access(), "ceph", rebooting=rebooting).state for rebooting in (True, False)]
    assert states == ["failed", "ok"]


def test_a_node_without_figures_for_its_used_memory_has_no_room(pve: SimulatedPve) -> None:
    def without_memory(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
        return [{key: row[key] for key in row if (key, row["id"]) != ("mem", "node/pve3")} for row in rows]

    peers = reading.read(altered(pve, "cluster/resources", without_memory), []).peers
    assert {peer.name: peer.memory > 0 for peer in peers} == {"pve2": True, "pve3": False}


@pytest.mark.parametrize("terms", [{}, {"keep_quorum": True}, {"keep_quorum": True, "allow_quorum_loss": True}])
def test_every_kind_of_reboot_is_refused_unless_it_is_forced(pve: SimulatedPve, terms: dict[str, bool]) -> None:
    def objection(*, force: bool) -> str:
        job = RebootJob(job_id="r", vmid=None, reason="", timeout_seconds=60, force=force, **terms)
        return reboot_check.objection_to(job, pve.access())

    assert not objection(force=False)
    pve.state.set_online("pve3", online=False)
    assert (bool(objection(force=False)), objection(force=True)) == (True, "")
