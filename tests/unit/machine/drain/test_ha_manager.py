"""Drain a node whose guests the HA manager would move by itself."""

from pathlib import Path

import pytest

from nanny_ops.lab.pve.state.availability import HaGroup, HaResource, HaRule
from tests.fakes.simulated_pve import SimulatedPve


@pytest.mark.parametrize("release", ["8.4", "9.2"])
def test_a_guest_that_prefers_its_node_moves_once_each_way(tmp_path: Path, release: str) -> None:
    pve = SimulatedPve(tmp_path, release)
    pve.add(106, ha=True)
    if release == "8.4":
        pve.state.ha_groups["first"] = HaGroup("first", "pve1:3,pve2:2,pve3:1")
        pve.state.update_ha("ct:106", group="first")
    else:
        pve.state.ha_rules["first"] = HaRule("first", ("ct:106",), "pve1:3,pve2:2,pve3:1")
    before = dict(pve.state.ha), dict(pve.state.ha_groups)
    assert pve.evacuate({106: "pve3"}).outcome == "ok"
    pve.rounds(10)
    assert (pve.running(), pve.state.ha_maintenance) == ({106: "pve3"}, {"pve1"})
    assert (pve.do("restore").outcome, (pve.state.ha, pve.state.ha_groups)) == ("ok", before)
    assert (pve.running(), len(pve.done("vzshutdown"))) == ({106: "pve1"}, 2)


def test_a_container_whose_relocation_fails_runs_and_the_mode_is_not_entered(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(103, ha=True, storage="thin")
    pve.snapshot(103, "before")
    assert "non-migratable snapshot exists. The guest is running on pve1." in pve.evacuate({103: "pve2"}).reason
    pve.rounds(10)
    assert (pve.running(), pve.state.ha_maintenance, len(pve.done("vzshutdown"))) == ({103: "pve1"}, set(), 1)


def test_guest_that_ha_fails_to_start_elsewhere_is_brought_back(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(103, ha=True).behaviour.fails_on = {"pve2"}
    pve.state.update_ha("ct:103", max_relocate=0)
    assert "startup for container '103' failed. The guest is running on pve1." in pve.evacuate({103: "pve2"}).reason
    assert (pve.running(), pve.state.ha["ct:103"].wanted) == ({103: "pve1"}, "started")


def test_a_guest_without_a_target_is_not_left_to_the_manager(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(103, ha=True)
    assert "no target for the HA guests 103" in pve.evacuate({}).reason
    assert pve.state.ha_maintenance == set()


def test_guests_that_are_kept_together_restart_in_turn_and_are_managed_while_away(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(101, ha=True)
    pve.add(102, ha=True)
    pve.state.ha_rules["pair"] = HaRule("pair", ("ct:101", "ct:102"), affinity="positive")
    assert pve.evacuate({101: "pve3", 102: "pve3"}).outcome == "ok"
    pve.rounds(5)
    assert (pve.running(), pve.done("hamigrate")) == ({101: "pve3", 102: "pve3"}, [])
    assert list(pve.state.ha.values()) == [HaResource("ct:101"), HaResource("ct:102")]


def test_a_guest_that_was_stopped_while_ignored_is_handed_back_stopped(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(103, ha=True)
    pve.evacuate({}, staying=[103])
    pve.access().root().post("nodes/pve1/lxc/103/status/shutdown")
    pve.reboot("pve1")
    pve.do("restore")
    pve.rounds(5)
    assert (pve.running(), pve.state.ha["ct:103"].wanted) == ({}, "stopped")


@pytest.mark.parametrize("orderly", [False, True])
def test_ha_guest_stopped_by_an_unplanned_reboot_is_started_again(tmp_path: Path, orderly: bool) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(103, ha=True, onboot=0)
    pve.evacuate({}, staying=[103])
    if orderly:  # the real stopall shuts each guest down by a task of its own
        root = pve.access().root()
        root.post("nodes/pve1/lxc/103/status/shutdown")
        root.post("nodes/pve1/stopall")
        [shutdown], [stopall] = ([t for t in pve.tasks.of("pve1") if t.kind == k] for k in ("vzshutdown", "stopall"))
        stopall.starttime = shutdown.starttime
    pve.reboot("pve1")
    assert "went down while HA ignored it" in pve.do("restore").reason
    pve.rounds(5)
    assert (pve.running(), pve.state.ha["ct:103"].wanted) == ({103: "pve1"}, "started")


def test_guest_stopped_on_another_node_returns_stopped(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(101, ha=True)
    pve.add(102, ha=True).behaviour.unreachable = {"pve3"}
    pve.state.ha_rules["pair"] = HaRule("pair", ("ct:101", "ct:102"), affinity="positive")
    pve.evacuate({101: "pve3", 102: "pve3"})
    pve.access().root().post("nodes/pve3/lxc/101/status/shutdown")
    pve.do("restore")
    pve.rounds(5)
    assert (pve.running(), pve.state.ha["ct:101"].wanted) == ({102: "pve1"}, "stopped")


def test_a_state_that_an_admin_has_set_meanwhile_stays(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(103, ha=True)
    pve.evacuate({}, staying=[103])
    pve.access().root().put("cluster/ha/resources/ct:103", state="disabled")
    assert (pve.do("restore").outcome, pve.state.ha["ct:103"].wanted) == ("ok", "disabled")


def test_the_mode_ends_although_the_local_manager_stays_in_its_state(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(106, node="pve2", ha=True)
    pve.evacuate({})
    pve.state.ha_rules["pin"] = HaRule("pin", ("ct:106",), "pve1", strict=True)
    pve.state.migrate(106, "pve1")
    pve.rounds()
    assert (pve.do("restore").outcome, pve.state.ha_draining) == ("ok", {"pve1"})
    reading = pve.do("check").reading
    assert reading is not None
    assert {gate.state for gate in reading.gates} == {"ok"}
