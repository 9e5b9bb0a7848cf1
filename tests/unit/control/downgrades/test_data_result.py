"""The result of a downgrade or a search names the kept state, and is a failure if data looks destroyed."""

from typing import Any

import pytest

from nanny_ops.control.downgrades import data_result
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.remedies import DataCheck
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.site import Node, Record
from tests.unit.control.downgrades.test_advance import ALL_NEW
from tests.unit.control.downgrades.test_search import show, start
from tests.unit.protocol.test_downgrade import NOW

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


def step(name: str, *, rolled_back: bool = False, **check: Any) -> PatchReport:
    state = KeptState(name=name, method="snapshot", before="downgrade", made_at=stamp(NOW))
    return PatchReport(kept_states=[state], data_check=DataCheck(**check), rolled_back=rolled_back)


GONE: dict[str, Any] = {"smaller_files": [DB], "destroyed_files": [DB]}


@pytest.mark.parametrize(
    ("reports", "named", "is_lost"),
    [
        ([PatchReport()], [], False),
        ([PatchReport(), step("a"), step("b")], ["a"], False),
        ([step("a"), step("b", smaller_files=[DB]), step("c", is_data_unread=True)], ["b", "c"], False),
        ([step("a"), step("b", **GONE), PatchReport()], ["b"], True),
        ([step("a"), step("b", rolled_back=True, **GONE)], ["b"], False),
        ([step("a", rolled_back=True, **GONE), step("b", **GONE)], ["a", "b"], True),
    ],
)
def test_each_doubtful_step_names_its_state_and_only_its_own_rollback_ends_a_loss(
    reports: list[PatchReport], named: list[str], is_lost: bool
) -> None:
    record = data_result.added_to(ResultRecord(), reports)
    assert [place.split()[1] for place in record.values("kept_state")] == named
    assert bool(record.values("data_loss")) is is_lost
