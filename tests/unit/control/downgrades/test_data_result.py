"""The result of a downgrade or a search names the kept state, and is a failure if data looks destroyed."""

from typing import Any

import pytest

from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.site import Node, Record
from tests.unit.control.downgrades.test_advance import ALL_NEW
from tests.unit.control.downgrades.test_search import show, start

pytestmark = pytest.mark.safeguard
DB = "/var/lib/nginx/db"


def keep_states(node: Node, *, destroyed_by: str = "") -> None:
    """Let the node keep a state before each downgrade, and find a loss after the downgrade of one source."""
    result = node.result

    def with_data(record: Record) -> Record:
        found = result(record)
        if not (sources := (record["downgrade"] or {}).get("packages")):
            return found
        files = [DB] * (destroyed_by in sources)
        state = {"name": f"nanny-kept-{len(node.records)}", "method": "snapshot", "before": "downgrade"}
        state |= {"made_at": stamp(node.now), "open_command": "open it", "close_command": "close it"}
        found["report"]["kept_states"] = [state | {"is_last_copy": bool(files)}]
        found["report"]["data_check"] = {"compared_files": 1, "smaller_files": files, "destroyed_files": files}
        outcome = "partial" if record["downgrade"]["is_search_step"] else "unhealthy"
        return found | {"success": False, "outcome": outcome} if files else found

    node.result = with_data


def fields(run: Any) -> dict[str, str]:
    return {one["name"]: " ".join(one["values"]) for one in run["record"]["fields"]}


def test_a_downgrade_names_its_kept_state(node: Node) -> None:
    node.monday("nginx")
    keep_states(node)
    run = node.downgrade("nginx")
    assert (run["outcome"], "nanny-kept-1" in fields(run)["kept_state"]) == ("ok", True)
    assert fields(run).keys().isdisjoint({"data_loss", "recovery"})


def test_a_downgrade_that_has_destroyed_data_fails_also_after_a_later_check(node: Node) -> None:
    node.monday("nginx")
    keep_states(node, destroyed_by="nginx")
    key = node.downgrade("nginx")["id"]
    node.check()
    run = show(node, key)
    assert (run["outcome"], DB in fields(run)["data_loss"]) == ("unhealthy", True)
    assert ("nanny-kept-1" in fields(run)["kept_state"], "open it" in fields(run)["recovery"]) == (True, True)


def test_a_search_that_has_destroyed_data_stops_and_reinstalls_the_updates(node: Node) -> None:
    node.monday("openssl")
    keep_states(node, destroyed_by="nginx")
    key = start(node)
    node.work()
    run = show(node, key)
    assert (run["outcome"], node.has, DB in fields(run)["data_loss"]) == ("unhealthy", ALL_NEW, True)
    steps = [one["downgrade"]["packages"] for one in node.records if one["downgrade"]]
    assert ("nginx" in steps[-2], steps[-1]) == (True, [])
    assert "nanny-kept-" in fields(run)["kept_state"]
