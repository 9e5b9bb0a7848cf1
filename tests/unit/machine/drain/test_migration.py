"""Migrations that meet a guest in another state than planned, or fail."""

import threading
import time
from typing import Any

import pytest

from nanny_ops.machine.drain.journal import MOVING, Journal
from nanny_ops.machine.drain.migration import Migrator
from tests.unit.machine.drain.node import Node, node

__all__ = ["node"]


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


def test_a_failed_restart_migration_starts_the_container_and_no_other_migration(node: Node) -> None:
    node.state.storages["local"].nodes = ("pve1",)
    assert "storage 'local' is not available on node 'pve3'" in node.evacuate(101, 104).reason
    assert node.running() == [101, 104, 201]
    assert sorted(task.kind for task in node.lab.tasks.of("pve1")) == ["vzmigrate", "vzstart"]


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
    assert (result.outcome, result.reason, node.running()) == ("partial", "Guest 101: It is still locked.", [104, 201])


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
