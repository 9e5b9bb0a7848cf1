"""The job of a guest that serves a storage waits for backups to it, trusts none in it, and does not roll back."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import ProxmoxUnreachable
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import UNIT, Play

pytestmark = pytest.mark.safeguard
UPID = "UPID:pve2:00000001:00000001:6B000000:vzdump::root@pam:"
TO = "INFO: starting new backup job: vzdump 102 103 --mode snapshot --storage {} --node pve2"


@dataclass
class Cluster(GuestNode):
    """Has the further nodes pve2, whose running backup has the line ``log()``, and pve3, which is offline."""

    log: Callable[[], str] = str

    def get(self, path: str, /, **parameters: Any) -> Any:
        if path == "cluster/status":
            return [*super().get(path), *({"type": "node", "name": f"pve{n}", "online": n == 2} for n in (2, 3))]
        if path == "nodes/pve2/tasks":
            return [{"upid": UPID} if self.log() else {"upid": UPID, "endtime": 1}]
        if path.startswith("nodes/pve2/tasks/"):
            return [{"t": self.log()}]
        return super().get(path, **parameters)


def job(folder: Path, served: tuple[str, ...] = ("nfs", "store"), **plan: Any) -> Play:
    return Play(folder, Plan(served_storages=list(served), **{"protect": "prefer-snapshot"} | plan), Cluster())


@pytest.mark.parametrize(
    ("log", "end"),
    [
        (TO.format("store"), StepEnd.LOCKED),
        ("INFO: trying to get global lock - waiting...", StepEnd.LOCKED),
        (TO.format("store-2"), StepEnd.DONE),
        ("", StepEnd.DONE),
    ],
)
def test_only_a_backup_that_may_write_to_it_blocks(tmp_path: Path, log: str, end: StepEnd) -> None:
    play = job(tmp_path)
    play.node.log = lambda: log
    assert play.workflow().run().end is end
    assert bool(play.scripts_run) == (end is StepEnd.DONE)


def test_another_guest_waits_for_no_backup(tmp_path: Path) -> None:
    play = job(tmp_path, ())
    play.node.log = lambda: "INFO: waiting"
    assert play.workflow().run().outcome is Outcome.OK


def test_the_end_of_a_backup_is_waited_for(tmp_path: Path) -> None:
    play = job(tmp_path)
    play.node.log = lambda: TO.format("store") if sum(play.time.slept) < 100 else ""
    assert play.workflow().run().outcome is Outcome.OK
    assert sum(play.time.slept) >= 100


def test_a_backup_that_begins_during_the_snapshot_blocks_too(tmp_path: Path) -> None:
    play = job(tmp_path)
    play.node.log = lambda: TO.format("store") if play.node.snapshots else ""
    assert (play.workflow().run().end, play.scripts_run, play.node.snapshots) == (StepEnd.LOCKED, 0, {})


def test_a_node_that_does_not_answer_may_run_a_backup(tmp_path: Path) -> None:
    def fail() -> str:
        raise ProxmoxUnreachable("pve2 does not answer.")

    play = job(tmp_path)
    play.node.log = fail
    assert (play.workflow().run().end, play.scripts_run) == (StepEnd.NODE_NOT_READY, 0)


@pytest.mark.parametrize("storage", ["store", "other"])
def test_a_backup_that_begins_during_the_script_is_reported(tmp_path: Path, storage: str) -> None:
    play = job(tmp_path)
    play.node.log = lambda: TO.format(storage) if play.scripts_run else ""
    workflow = play.workflow()
    assert bool(workflow.report(workflow.run()).incoming_backup) == (storage == "store")


@pytest.mark.parametrize(("served", "outcome"), [("store", Outcome.UNPROTECTED), ("nfs", Outcome.OK)])
def test_a_backup_in_the_guest_itself_is_no_protection(tmp_path: Path, served: str, outcome: Outcome) -> None:
    play = job(tmp_path, (served,), protect="require-backup")
    play.node.backups.append({"volid": "store:1", "vmid": play.node.vmid, "size": 5, "ctime": int(play.time.now)})
    assert play.workflow().run().outcome is outcome


@pytest.mark.parametrize(("served", "outcome"), [(("nfs",), Outcome.UNHEALTHY), ((), Outcome.ROLLED_BACK)])
def test_it_is_not_rolled_back(tmp_path: Path, served: tuple, outcome: Outcome) -> None:
    play = job(tmp_path, served, probes=[UNIT], save_packages=True)
    play.target.works_with = ("1",)
    workflow = play.workflow()
    result = workflow.run()
    assert (result.outcome, "it serves the storage nfs" in result.reason) == (outcome, bool(served))
    assert workflow.report(result).remedies.reason == ("shared_volume" if served else "no_downgrade")
