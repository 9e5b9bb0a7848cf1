"""The gate and the lab against the replies of Proxmox VE 9.2.11 with Ceph 18.2.7, on three nodes with two OSDs each."""

import json
import re
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.lab.pve.state.ceph import Ceph
from nanny_ops.machine.drain import ceph, ceph_spare
from nanny_ops.machine.drain.gate import read_gate
from tests.fakes.simulated_pve import SimulatedPve
from tests.support.tree import ROOT

LINES = (ROOT / "tests/recorded/pve-9.2-ceph.ndjson").read_text().splitlines()
RECORDED = {reply["name"]: reply for reply in map(json.loads, LINES)}
LAYOUT = {"osds": 6, "osds_up": 6, "osds_in": 6, "placement_groups": 25, "managers": ("pve1",)}
LAYOUT["metadata_servers"] = ("pve2", "pve3")
CRASH = {"health": "HEALTH_WARN", "checks": {"RECENT_CRASH": "1 daemons have recently crashed"}}
#: A recording -> the lab's state. The lab numbers its OSDs otherwise: 0 and 3 are on pve1, and 5 is on pve3.
STATES = {
    "status--ok": {},
    "status--mon_down": {"dead": {"mon.pve3"}, **CRASH},
    "status--noout_norebalance": {"flags": {"noout", "norebalance"}, **CRASH},
    "status--only_mgr_down": {"dead": {"mon.pve1", "mgr.pve1", "osd.0", "osd.3"}, "flags": {"noout"}, **CRASH},
    "status--osd_dead_with_noout": {"dead": {"osd.5"}, "flags": {"noout"}, **CRASH},
    "status--osd_down_and_out": {"osds_up": 5, "osds_in": 5, **CRASH},
    "status--muted": {**CRASH, "checks": {"OSD_FLAGS": "flags set", **CRASH["checks"]}, "muted": {"OSD_FLAGS"}},
    "flag_noout--set": {"flags": {"noout"}},
    "flag_noout--unset": {},
    "safety_mds--active": {},
    "safety_mon--ok": {},
    "safety_mon--other_down": {"dead": {"mon.pve3"}},
    "safety_osd--no_mgr": {"dead": {"mgr.pve1"}},
    "safety_osd--ok": {},
    "safety_osd--other_down": {"dead": {"osd.5"}},
    "safety_osd--size_2_min_2": {"pools": {"vms": (2, 2)}},
}


def comparable(data: object) -> object:
    """Leave out the numbers that depend on where CRUSH has put each group."""
    if not isinstance(data, dict) or "health" not in data:
        return re.sub(r"\d+ PGs", "PGs", json.dumps(data, sort_keys=True))
    checks = data["health"]["checks"]
    down = checks.get("OSD_DOWN", {}).get("detail", ())
    return {
        "health": data["health"]["status"],
        "checks": {name: (check["severity"], check["muted"]) for name, check in checks.items()},
        "summaries": {name: check["summary"]["message"] for name, check in checks.items() if name.endswith("_DOWN")},
        "down": [line["message"].partition(" ")[2] for line in down],
        "quorum": data["quorum_names"],
        "manager": data["mgrmap"]["available"],
        "osds": [data["osdmap"][name] for name in ("num_osds", "num_up_osds", "num_in_osds")],
        # Ceph does not call a group degraded while it has no objects.
        "groups": {group["state_name"].removesuffix("+degraded") for group in data["pgmap"]["pgs_by_state"]},
    }


@pytest.mark.parametrize("name", STATES)
def test_the_lab_answers_as_recorded(tmp_path: Path, name: str) -> None:
    pve, reply = SimulatedPve(tmp_path, "9.2"), RECORDED[name]
    pve.state.ceph = Ceph(**LAYOUT | STATES[name])
    path, _, query = reply["path"].removeprefix("/").partition("?")
    parameters = dict(re.findall(r"(\w+)=(\w+)", query))
    if reply["status"] == 200:
        assert comparable(pve.access().api.get(path, **parameters)) == comparable(reply["data"])
    else:
        with pytest.raises(ProxmoxError, match=reply["reason"]):
            pve.access().api.get(path, **parameters)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("name", "state", "words"),
    [
        ("ok", "ok", []),
        ("crash_not_scrubbed", "ok", []),
        ("muted", "ok", []),
        ("osd_down_and_out", "ok", []),
        ("mon_down", "waiting", ["mon.pve3"]),
        ("noout_norebalance", "waiting", ["'ceph osd unset norebalance'"]),
        ("osd_dead_with_noout", "waiting", ["osd.4 (root=default,host=pve3) is down", "18.182%"]),
        ("only_mgr_down", "unknown", ["Without a manager", "MGR_DOWN", "osd.1"]),
    ],
)
def test_the_gate_names_the_cause_and_advises_no_mute_that_would_not_open_it(tmp_path: Path, name, state, words):
    pve = SimulatedPve(tmp_path, "9.2")
    pve.state.ceph, cluster = Ceph(**LAYOUT), pve.access()
    of_lab, replies = (
        cluster.api.get,
        {"nodes/pve1/ceph/status": f"status--{name}", "cluster/ceph/metadata": "metadata"},
    )
    cluster.api.get = lambda path, **more: RECORDED[replies[path]]["data"] if path in replies else of_lab(path, **more)
    cluster.output = lambda *_: ""
    found = read_gate(cluster, "ceph")
    assert found.state == state, found.reason
    assert [text for text in words if text not in found.reason] == []
    assert "mute" not in found.reason
    assert "unset noout" not in found.reason


@pytest.mark.safeguard
@pytest.mark.parametrize("service", ["mon", "mds"])
def test_a_daemon_that_is_also_listed_with_another_host_is_asked_about(tmp_path: Path, service: str) -> None:
    pve = SimulatedPve(tmp_path, "9.2")
    pve.state.ceph, cluster = Ceph(**LAYOUT), pve.access()
    status = ceph.read_status(cluster)
    replies = {
        "cluster/status": cluster.api.get("cluster/status"),
        "cluster/ceph/metadata": {"osd": [], service: {"a@pve1": {}, "a@pve2": {}}},
        "nodes/pve1/ceph/cmd-safety": {"safe": False},
    }
    cluster.api.get = lambda path, **_more: replies[path]
    assert f"cannot spare {service}.a" in ceph_spare.objection(cluster, status).reason
