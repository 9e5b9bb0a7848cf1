"""The gate ``ceph`` asks Ceph what it can spare."""

from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.lab.pve.state.cluster import Ceph
from nanny_ops.machine.drain import ceph
from nanny_ops.machine.drain.gate import read_gate
from tests.fakes.simulated_pve import SimulatedPve
from tests.unit.machine.drain.node import Node

#: Says what Ceph says if the OSDs 0 and 3 hold two replicas of one placement group.
CEPH = """#!/bin/sh
[ "$*" = "osd ok-to-stop 0 3" ] || exit 22
[ -e "$0.by-osd" ] || exit 0
echo "Error EBUSY: unsafe to stop osd(s) at this time (12 PGs are or would become offline)" >&2
exit 16
"""


def reason(node: Node, state: Ceph) -> str:
    node.state.ceph = state
    return read_gate(node, "ceph").reason


@pytest.mark.rows("F13")
def test_ceph_must_be_healthy_and_able_to_spare_the_node(node: Node) -> None:
    for text, state in {
        "PG_DEGRADED": Ceph(health="HEALTH_WARN", checks={"PG_DEGRADED": "Degraded data redundancy"}),
        "DAEMON_OLD_VERSION": Ceph(health="HEALTH_ERR", checks={"DAEMON_OLD_VERSION": "multiple old versions"}),
        "noout,norecover": Ceph(flags={"noout", "norecover"}),
        "2 of 3 OSDs": Ceph(osds_up=2),
        "cannot spare mon.0": Ceph(monitors=("0", "1")),
        "no majority": Ceph(monitors=("a", "b", "c", "d")),  # a and d are on this node
        "vms (size 2, min_size 2)": Ceph(pools={"vms": (2, 2)}),
    }.items():
        assert text in reason(node, state)


def test_warnings_that_say_nothing_about_redundancy_pass(node: Node) -> None:
    checks = dict.fromkeys((*ceph.HARMLESS, ceph.OLD_VERSION), "1 daemon")
    assert {"RECENT_CRASH", "PG_NOT_DEEP_SCRUBBED", "DAEMON_OLD_VERSION"} <= checks.keys()
    assert reason(node, Ceph(health="HEALTH_WARN", checks=checks, flags={"noout", "noscrub"})) == ""


def test_a_node_without_osds_is_no_risk_for_a_pool(node: Node) -> None:
    assert reason(node, Ceph(osds=0, pools={"vms": (2, 2)})) == ""


def test_gate_fails_unless_all_osds_of_the_node_can_stop_at_once(node: Node) -> None:
    program, state = node.lab.nodes[0].bin_dir / "ceph", Ceph(osds=6, osds_up=6, osds_in=6)
    program.write_text(CEPH)
    program.chmod(0o755)
    assert reason(node, state) == ""
    program.with_suffix(".by-osd").touch()
    assert "all OSDs of this node at once" in reason(node, state)


@pytest.mark.parametrize(
    ("check", "severity", "passes_on"),
    [
        ("AUTH_INSECURE_SERVICE_KEY_TYPE", "HEALTH_ERR", ["9.2", "9.3"]),
        ("DAEMON_OLD_VERSION", "HEALTH_WARN", ["9.2", "9.3"]),
        ("BLUESTORE_BLUEFS_OVERSIZED", "HEALTH_WARN", ["9.3"]),  # only Proxmox VE knows it
        ("MGR_DOWN", "HEALTH_WARN", []),
        ("AUTH_BAD_CAPS", "HEALTH_ERR", []),
    ],
)
def test_proxmox_decides_which_checks_block_where_it_can(
    tmp_path: Path, check: str, severity: str, passes_on: list[str]
) -> None:
    for release in ("9.2", "9.3"):
        pve = SimulatedPve(tmp_path, release)
        pve.state.ceph = Ceph(health=severity, checks={check: "1 daemon"})
        found = read_gate(pve.access(), "ceph")
        assert found.state == ("ok" if release in passes_on else "waiting")
        assert ("ceph health mute" in found.reason) == (release not in passes_on)


@pytest.mark.parametrize(("up", "state", "text"), [(5, "ok", "1 OSD is down."), (4, "waiting", "2 OSDs are down.")])
def test_an_unread_list_of_osds_is_named_and_decides_nothing(node: Node, monkeypatch, up, state, text) -> None:
    node.state.ceph, get = Ceph(osds=6, osds_up=up, osds_in=5), node.api.get

    def without_tree(path: str, **parameters):
        if path.endswith("/ceph/osd"):
            raise ProxmoxError("got timeout")
        return get(path, **parameters)

    monkeypatch.setattr(node.api, "get", without_tree)
    found = read_gate(node, "ceph", rebooting=False)
    assert found.state == state
    assert f"{text} The list of OSDs could not be read" in found.reason
