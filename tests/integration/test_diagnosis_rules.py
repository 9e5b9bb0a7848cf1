"""The rules against faults in real containers, and against the lab's Proxmox VE through its pvesh."""

from pathlib import Path

import pytest

from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.cluster import Ceph
from nanny_ops.protocol.diagnosis import Scope
from tests.diagnosis_faults.play import FAULTS, investigate, play
from tests.support.containers import need_real_containers

pytestmark = pytest.mark.lxc


@pytest.mark.parametrize("name", ["written-below-mount-point", "inodes-exhausted-with-busybox"])
def test_a_real_fault_is_found(name: str, tmp_path_factory: pytest.TempPathFactory) -> None:
    need_real_containers()
    diagnosis, _ = play(FAULTS[name], tmp_path_factory.mktemp("lab"))
    assert FAULTS[name].names in {cause.rule: cause.title for cause in diagnosis.causes}[FAULTS[name].rule]


def test_faults_of_the_cluster_are_found(tmp_path_factory: pytest.TempPathFactory, tmp_path: Path) -> None:
    need_real_containers()
    # Only probes that call pvesh: the node of this lab is the machine that runs the tests.
    rules = [rule for rule in load_rules() if rule.probe in {"quorum", "storage", "guest", "failed_task", "ceph"}]
    with Lab(LabPlan(real=0), tmp_path_factory.mktemp("lab"), cache=tmp_path) as lab:
        lab.cluster.ceph = Ceph(health="HEALTH_WARN", checks={"OSD_DOWN": "1 osds down"})
        lab.cause("lock=101:backup", "storage-full", "no-quorum")
        diagnosis, _ = investigate("Nothing starts", Scope(), str(lab.nodes[0].bin_dir), rules=rules)
    assert {cause.rule for cause in diagnosis.causes} == {"no-quorum", "stale-lock", "storage-full", "ceph-unhealthy"}
