"""The report of a run, read while the run goes on and after one of its updates was taken back."""

from typing import Any

import pytest

from tests.unit.control.downgrades.site import Node


def start(node: Node, **fields: Any) -> str:
    placed = node.http.post("/api/rollouts", json={"select": {"vmids": [100]}, "careful": True, **fields})
    assert placed.status_code == 201, placed.text
    return f"/api/reports/{placed.json()['id']}"


def test_a_report_does_not_ask_for_the_fix_that_was_downgraded_since(node: Node) -> None:
    report = start(node, recheck_minutes=0)
    node.work()
    assert node.has["openssl"] == 2
    node.downgrade("openssl")
    node.check()
    assert node.has["openssl"] == 1
    assert "install them" not in node.http.get(report).text


@pytest.mark.parametrize("package", ["nginx", "openssl"])
def test_a_downgrade_does_not_hide_another_fix(node: Node, package: str) -> None:
    report = start(node, recheck_minutes=0)
    node.work()
    node.downgrade(package)
    node.newest = 3
    node.check()
    assert "install them" in node.http.get(report).text


def test_a_run_that_waits_for_its_next_check_has_no_end_yet(node: Node) -> None:
    report = start(node)
    node.work()
    lead = node.http.get(report).json()["lead"]
    assert "The run is not finished" in lead
    assert "still running" in lead
