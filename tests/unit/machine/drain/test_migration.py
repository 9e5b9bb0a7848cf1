"""Migrations that meet a guest in another state than planned, or fail."""

import threading
import time
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.journal import MOVING, Journal
from nanny_ops.machine.drain.migration import Migrator
from tests.fakes.simulated_pve import HOOK, SimulatedPve
from tests.unit.machine.drain.node import Node


@pytest.mark.rows("F15")
def test_guests_that_changed_meanwhile_are_found_or_reported_and_not_started(node: Node) -> None:
    node.evacuate(101, 104, 201)
    node.lab.stop(101)
    node.state.update(101, template=1)
    node.lab.destroy(104)
    node.lab.migrate(201, "pve2")
    result = node.do("restore")
    assert (result.outcome, result.reason) == ("ok", "Guest 101 was stopped meanwhile. Guest 104 no longer exists.")
    assert (node.running(), node.state.guests[101].node) == ([201], "pve1")


def test_no_migration_follows_one_that_failed(node: Node) -> None:
    node.state.storages["local"].nodes = ("pve1",)
    assert "storage 'local' is not available on node 'pve3'" in node.evacuate(101, 104).reason
    assert node.running() == [101, 104, 201]
    assert sorted(task.kind for task in node.lab.tasks.of("pve1")) == ["vzmigrate"]


def test_a_container_whose_migration_was_killed_is_started(node: Node) -> None:
    journal = Journal(node.directory.parent, "m")
    journal.add(f"{MOVING}101")
    node.lab.stop(101)
    Migrator(node, journal, 600, lambda: False).move(101, "pve3")
    assert (node.state.guests[101].node, node.lab.power.read(node.state.guests[101]).running) == ("pve3", True)


def test_a_locked_guest_does_not_keep_the_others_away(node: Node) -> None:
    node.evacuate(101, 201)
    node.state.update(101, lock="backup")
    result = node.do("restore", timeout_seconds=7200)
    assert (result.outcome, result.reason, node.running()) == (
        "partial",
        "Guest 101: The guest is still locked.",
        [104, 201],
    )


@pytest.mark.parametrize(("vmids", "parallel"), [((101, 104), 4), ((101, 201), 1)])
def test_concurrency_is_bounded(
    node: Node, monkeypatch: pytest.MonkeyPatch, vmids: tuple[int, int], parallel: int
) -> None:
    post, alone = node.admin.post, threading.Lock()

    def slow(path: str, **parameters: Any) -> Any:
        assert not alone.locked()
        with alone:
            time.sleep(0.2)
            return post(path, **parameters)

    monkeypatch.setattr(node.admin, "post", slow)
    assert node.evacuate(*vmids, parallel=parallel).outcome == "ok"


def test_a_container_that_does_not_start_on_its_target_is_moved_back_and_started(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(107, hookscript=HOOK)
    pve.put_hook("pve1")
    result = pve.evacuate({107: "pve3"})
    assert result.reason.endswith(f"script '{HOOK}' does not exist. The guest is running on pve1.")
    assert result.reading is not None
    assert [(guest.node, guest.running, guest.downtime_seconds > 0) for guest in result.reading.guests] == [
        ("pve1", True, True)
    ]


def test_guest_that_fails_to_start_at_home_stays_on_the_other_node(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    guest = pve.add(107)
    pve.evacuate({107: "pve3"})
    guest.behaviour.fails_on = {"pve1"}
    assert (pve.do("restore").outcome, pve.running()) == ("partial", {107: "pve3"})


def test_a_refusal_that_leaves_a_guest_running_is_no_downtime(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(104, mp0="/srv,mp=/srv")
    reading = pve.evacuate({104: "pve3"}).reading
    assert reading is not None
    assert (reading.guests[0].downtime_seconds, reading.guests[0].unfinished_move) == (0, False)


def test_a_slow_shutdown_is_waited_for(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(101).behaviour.shutdown_seconds = 600
    result = pve.evacuate({101: "pve3"})
    pve.rounds(100)
    assert (result.outcome, result.reason, pve.running()) == ("ok", "Guest 101 was slow to shut down.", {101: "pve3"})


def test_a_container_that_stops_after_the_wait_is_started_by_the_next_order(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(101).behaviour.shutdown_seconds = 2000
    assert "may still do so" in pve.evacuate({101: "pve3"}).reason
    pve.rounds(100)
    assert (pve.running(), pve.do("restore").outcome, pve.running()) == ({}, "ok", {101: "pve1"})


def test_the_task_of_a_guest_on_another_node_is_followed_through_pvesh(node: Node) -> None:
    node.evacuate(201)
    node.state.ha["vm:201"] = HaResource("vm:201")
    node.root = lambda seconds=60: ClusterAccess.root(node, seconds)
    assert (node.do("restore").outcome, node.running()) == ("ok", [101, 104, 201])
