"""A guest is exempt from HA's rebalancing while its script runs, and gets its flag back in every case."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import NoQuorum
from nanny_ops.machine.procedure import rebalancing
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from tests.fakes.guest_node import NODE, GuestNode
from tests.unit.machine.procedure.stage import LIST, Play, ended


@dataclass
class Rebalancing(GuestNode):
    """A node with ``ha-auto-rebalance``. No reply with the flag is recorded; its names are those of the web UI."""

    ha: str = "started"
    option: int = 1
    #: None where pve-ha-manager does not know the flag.
    flag: int | None = 1

    def get(self, path: str, /, **parameters: Any) -> Any:
        if path == "cluster/options":
            return {"crs": {"ha": "dynamic", "ha-auto-rebalance": self.option}}
        if path == "cluster/ha/status/current":
            row = {"type": "service", "sid": "ct:101", "node": NODE, "state": "started"}
            return [*super().get(path), row if self.flag is None else row | {"auto-rebalance": self.flag}]
        return super().get(path, **parameters)

    def put(self, path: str, /, **parameters: Any) -> Any:
        self._called("PUT", path)
        self.flag = 1 if parameters.get("delete") == "auto-rebalance" else parameters["auto-rebalance"]


@pytest.mark.parametrize("outcome", [Outcome.OK, Outcome.SCRIPT_FAILED])
def test_the_flag_is_cleared_for_the_script_and_set_again(tmp_path: Path, outcome: Outcome) -> None:
    node = Rebalancing()
    play = Play(tmp_path, node=node)
    seen = []

    def script() -> RunResult:
        seen.append(node.flag)
        return RunResult(outcome, "", ended(0, LIST))

    play.script = script
    play.workflow().run()
    assert seen == [0]
    assert node.flag == 1


def test_the_next_supervisor_sets_the_flag_again(tmp_path: Path) -> None:
    node = Rebalancing()
    play = Play(tmp_path, node=node)

    def die() -> RunResult:
        raise KeyboardInterrupt

    play.script = die
    with pytest.raises(KeyboardInterrupt):
        play.workflow().run()
    assert node.flag == 0
    play.workflow().resume()
    assert node.flag == 1


@pytest.mark.parametrize(
    ("settings", "dry_run", "warnings"),
    [({"flag": 0}, False, 0), ({"option": 0}, False, 0), ({}, True, 0), ({"flag": None}, True, 1)],
    ids=["exempt already", "no rebalancing", "dry run", "no such flag"],
)
def test_ha_is_left_alone_where_the_flag_is_needless_or_unknown(
    tmp_path: Path, settings: dict[str, Any], dry_run: bool, warnings: int
) -> None:
    node = Rebalancing(**settings)
    workflow = Play(tmp_path, node=node, dry_run=dry_run).workflow()
    notes = workflow.report(workflow.run()).notes
    assert [call for call in node.calls if call[0] == "PUT"] == []
    assert sum("ha-auto-rebalance" in note for note in notes) == warnings


def test_a_flag_that_cannot_be_set_again_is_reported_with_its_command(tmp_path: Path) -> None:
    node = Rebalancing()

    def refuse(method: str, _path: str) -> None:
        if method == "PUT" and node.flag == 0:
            raise NoQuorum("No quorum.")

    node.before = refuse
    workflow = Play(tmp_path, node=node).workflow()
    notes = workflow.report(workflow.run()).notes
    assert any("ha-manager set ct:101 --auto-rebalance 1" in note for note in notes)


def test_a_job_that_crashes_sets_the_flag_again(tmp_path: Path) -> None:
    node = Rebalancing()
    context = Play(tmp_path, node=node).context()
    rebalancing.pause(context)
    assert node.flag == 0
    with pytest.raises(OSError, match="full"), rebalancing.resumed_after_crash(context):
        raise OSError("The disk is full.")
    assert node.flag == 1
