"""The lab's migrations and its HA manager, compared with recordings of Proxmox VE 9.2.11."""

import re
from itertools import groupby
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.lab.pve.state.availability import HaRule
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.proxmox import task
from tests.fakes.simulated_pve import HOOK, Direct, SimulatedPve
from tests.recorded.maintenance import RECORDED
from tests.unit.lab.pve.pretended import ADMIN

#: Times, addresses, volume names and options of ssh differ; the recorded QEMU has lines of its own.
VOLATILE = re.compile(r"^\S+ [\d:]{8} |\(duration [\d:]+\)|\d+\.\d+\.\d+\.\d+|'pool:[^']+'|-e none .*?none' ")
NOISE = re.compile(r"^$|query-backup|conntrack|^# ")


@pytest.fixture
def pve(tmp_path: Path) -> SimulatedPve:
    """Return the recorded cluster."""
    made = SimulatedPve(tmp_path)
    made.state.storages["local-btrfs"] = Storage("local-btrfs", "btrfs")
    made.add(101)
    made.add(102, storage="local-btrfs", lock="backup")
    made.add(103, ha=True)
    made.add(104, node="pve2", mp0="/srv,mp=/srv")
    made.add(106, node="pve3", ha=True)
    made.add(107, node="pve2", hookscript=HOOK)
    made.add(199, "qemu", "pve2", storage="local")
    made.put_hook("pve2")
    made.snapshot(199, "before")
    made.state.ha_rules["prefer3"] = HaRule("prefer3", ("ct:106",), "pve1:1,pve2:1,pve3:2")
    return made


def plain(log: list[str]) -> list[str]:
    lines = (VOLATILE.sub("", line).strip() for line in log)
    return [line for line in lines if not NOISE.search(line)]


def log_of(pve: SimulatedPve, upid: str) -> list[str]:
    return plain(task.log(Direct(pve, "pve1", ADMIN), task.Upid.parse(upid)))


def services(rows: list[dict[str, Any]]) -> list[tuple[str, str]]:
    return sorted((row["status"], row["crm_state"]) for row in rows if row["type"] == "service")


@pytest.mark.parametrize(
    "name",
    [
        *("migrate_ct--bind_mount", "migrate_ct--locked", "migrate_ct--start_on_target_fails"),
        *("migrate_vm--local_snapshot", "migrate_vm--local_disks_without_option", "migrate_ct_ha--strict_rule"),
    ],
)
def test_a_task_has_the_recorded_log(pve: SimulatedPve, name: str) -> None:
    recorded = RECORDED[name]
    path, data = recorded["path"], recorded.get("data")
    if data is None:  # only its task was recorded
        path, data = "/nodes/pve2/lxc/107/migrate", {"target": "pve3", "restart": 1}
    upid = Direct(pve, "pve1", ADMIN).post(path[1:], **data)
    assert (task.Upid.parse(upid).kind, log_of(pve, upid)) == (recorded["task"]["type"], plain(recorded["task"]["log"]))
    assert (pve.state.guests[107].node, 107 in pve.running()) == (("pve3", False) if "107" in path else ("pve2", True))


@pytest.mark.parametrize("name", ["running_without_restart", "same_node", "unknown_node", "no_quorum"])
def test_a_request_is_refused_as_recorded(pve: SimulatedPve, name: str) -> None:
    recorded = RECORDED[f"migrate_ct--{name}"]
    pve.state.quorate = name != "no_quorum"
    with pytest.raises(ProxmoxError) as raised:
        Direct(pve, "pve1", ADMIN).post("nodes/pve1/lxc/101/migrate", **recorded["data"])
    assert (raised.value.details["status"], raised.value.details["reason"]) == (recorded["status"], recorded["reason"])


@pytest.mark.parametrize("path", ["rules", "resources", "status/current"])
def test_the_rows_have_the_recorded_keys(pve: SimulatedPve, path: str) -> None:
    recorded = RECORDED[f"ha_{path.replace('/', '_')}"]["body"]["data"]
    ours = Direct(pve, "pve1", ADMIN).get(f"cluster/ha/{path}")
    assert sorted((row["type"], sorted(row)) for row in ours) == sorted((row["type"], sorted(row)) for row in recorded)


def test_maintenance_mode_passes_through_the_recorded_states(pve: SimulatedPve) -> None:
    pve.state.ha_rules["chosen"] = HaRule("chosen", ("ct:103",), "pve1,pve3")  # the recorded scheduler was a stub
    seen = []
    for modes in set(), {"pve1"}, set():
        pve.state.ha_maintenance = modes
        for _ in range(4):
            pve.rounds()
            seen.append(services(Direct(pve, "pve1", ADMIN).get("cluster/ha/status/current")))
    recorded = [services(RECORDED[f"run1_{number:02}_ha_status_current"]["body"]["data"]) for number in range(1, 12)]
    assert [state for state, _ in groupby(seen)] == [state for state, _ in groupby(recorded)]
    assert [kind for kind, _, _ in pve.done("vzshutdown", "vzmigrate", "vzstart", "hamigrate")][:3] == [
        *("vzshutdown", "vzmigrate", "vzstart")
    ]
    upid = next(found.upid for found in pve.tasks.of("pve1") if found.kind == "vzmigrate")
    assert log_of(pve, upid) == plain(RECORDED["migrate_ct_by_ha--ok"]["task"]["log"])


def test_a_strict_rule_keeps_a_guest_on_its_node_in_silence(pve: SimulatedPve) -> None:
    pve.state.ha_rules["prefer3"] = HaRule("prefer3", ("ct:106",), "pve3", strict=True)
    pve.state.ha_maintenance = {"pve3"}
    pve.rounds(10)
    ours = services(Direct(pve, "pve1", ADMIN).get("cluster/ha/status/current"))
    assert ours == services(RECORDED["ha_status_current--strict_rule_stuck"]["body"]["data"])
