"""Ansible shows the records of the control plane, with the fields and the order of the command line."""

import re
from typing import Any
from unittest.mock import Mock

import pytest
from ansible_collections.nanny.ops.plugins.modules import order, rollout
from fastapi.testclient import TestClient

from nanny_ops.cli.terminal.table import shortened
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.cli.operator.test_everyday import ROLLED_BACK, run, sim

__all__ = ["sim"]
FIELD = re.compile(r"  (?:(\w[\w ]*):)? +(.*)")


def fields(text: str) -> list[tuple[str, str]]:
    """Return the label and the value of each indented line; the command line labels only a field's first value."""
    found: list[tuple[str, str]] = []
    for match in filter(None, map(FIELD.fullmatch, text.splitlines())):
        found.append((match[1] or found[-1][0], shortened(match[2])))
    return found


@pytest.fixture
def printed(sim: SimulatedFleet) -> str:
    """Return what the command line prints for a patch of the guest shop that is rolled back."""
    vars(sim.machines["shop"]).update(ROLLED_BACK)
    return str(run("patch shop --yes --after-failure wait").stdout)


def newest(fleet: TestClient, path: str) -> Any:
    return fleet.get(f"{path}/{fleet.get(path).json()['items'][0]['id']}").json()


def failure_of_order(patch: Any) -> Any:
    module = Mock(params={"output": False, "guest": "shop"})
    order._to_result(module, Mock(), patch, known=False)
    return module.fail_json.call_args.kwargs


def failure_of_rollout(report: Any) -> str:
    module = Mock(params={"state": "started"})
    rollout._judge(module, report, {"rollout": {"state": "completed"}})
    return str(module.fail_json.call_args.kwargs["msg"])


def test_order_module_shows_the_same_fields_as_the_cli_after_a_rollback(fleet: TestClient, printed: str) -> None:
    patch = newest(fleet, "/api/patches")
    result = failure_of_order(patch)
    assert result["record"] == patch["record"]
    assert result["msg"].splitlines()[0] == "shop: " + printed.splitlines()[0].partition(": ")[2]
    assert fields(result["msg"]) == fields(printed)
    assert {"Failure", "Log", "Cause", "Action"} <= dict(fields(printed)).keys()


def test_rollout_module_shows_the_record_of_a_report_item_or_else_its_lines() -> None:
    item = {"name": "db1", "place": "CT 102 on pve2", "status": "rolled back", "lines": ["Old."], "advice": "Look."}
    failure = {"name": "failure", "label": "Failure", "values": ["shop stopped", "port 80\nclosed"]}
    unknown = {"name": "later", "label": "Added later", "values": ["kept"]}
    record = {"headline": "rolled back", "fields": [unknown, failure]}
    summary = [{"heading": "Needs attention", "items": [item | {"record": record}, item]}]
    report = {"title": "weekly: 2 rolled back", "lead": "", "summary": summary, "needs_attention": True, "targets": []}
    assert failure_of_rollout(report).splitlines() == [
        "weekly: 2 rolled back",
        "Needs attention:",
        "db1 (CT 102 on pve2): rolled back",
        "  Added later: kept",
        "  Failure: shop stopped",
        "  Failure: port 80 closed",
        "db1 (CT 102 on pve2): rolled back",
        "  Old.",
        "  Look.",
    ]
