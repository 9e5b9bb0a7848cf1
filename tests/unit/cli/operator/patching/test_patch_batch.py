"""A batch is followed to its end: a line for each change, JSON for programs, and an exit code that tells."""

import json
from dataclasses import asdict, replace
from typing import Any, cast

import pytest
import typer

from nanny_ops.cli.operator.patching import patch_batch
from nanny_ops.cli.operator.patching.patch_wait import Waiter
from nanny_ops.client import Client
from nanny_ops.client.response import record
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_batch import BatchTarget, PatchBatch, Select, Skipped

TARGET = BatchTarget(operation_id="p1", agent_id="a", target="lxc:100", name="web1", node="pve1", status="running")
BATCH = PatchBatch(
    id="batch-1", dry=False, state="open", order=PatchTerms(mode="apply"), select=Select(tags=["web"]),
    exclude=Select(), placed=1, left_out=1, summary={"running": 1}, targets=[TARGET],
    skipped=[Skipped(target="lxc:101", name="db", node="pve1", why="stopped", reason="It is stopped.")],
    created_at="2026-01-31T02:00:00Z",
)  # fmt: skip


class Answers:
    """A client whose batch ends."""

    def __init__(self, outcome: str, **more: Any) -> None:
        target = replace(TARGET, status="completed", outcome=outcome, **more)
        bare = int(bool(target.unprotected))
        self._ended = replace(BATCH, state="ended", summary={outcome: 1}, targets=[target], unprotected=bare)
        told = {"operation_id": "p1", "target": "lxc:100", "reason": "", "silent_since": None}
        self._events = [
            ("status", {**told, "status": "running", "outcome": None}),
            ("status", {**told, "status": "completed", "outcome": outcome}),
            ("end", {"id": "batch-1", "summary": {outcome: 1}}),
        ]

    def watch(self, noun: str, key: str, _lost: Any = None) -> Any:
        assert (noun, key) == ("patch-batches", "batch-1")
        return iter(self._events)

    def batch(self, _key: str) -> PatchBatch:
        return self._ended


def follow(outcome: str, *, as_json: bool = False) -> None:
    patch_batch.follow_batch(cast("Client", Answers(outcome)), BATCH, as_json=as_json)


def test_a_guest_that_is_left_alone_keeps_its_row_in_a_pipe(capsys: pytest.CaptureFixture[str]) -> None:
    patch_batch.show_batch(replace(BATCH, skipped=[replace(BATCH.skipped[0], kept_by="own_tools")]), as_json=False)
    assert capsys.readouterr().out.splitlines()[-1].split()[:2] == ["101", "db"]


def test_piped_follow_prints_each_change_and_then_the_summary(capsys: pytest.CaptureFixture[str]) -> None:
    follow("ok")
    said = capsys.readouterr()
    assert said.err.splitlines() == ["p1 100 web1 running", "p1 100 web1 completed ok"]
    assert "It is stopped." in said.out


def test_follow_exits_1_when_a_target_ends_unhealthy(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(typer.Exit) as ended:
        follow("unhealthy", as_json=True)
    assert ended.value.exit_code == 1
    lines = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert [line.get("outcome") for line in lines[:2]] == [None, "unhealthy"]
    last = lines[-1]
    assert (last["event"], last["id"], last["state"], last["summary"]) == ("end", "batch-1", "ended", {"unhealthy": 1})
    assert last["batch"]["targets"][0]["outcome"] == "unhealthy"


def test_an_answer_of_a_later_release_is_read_too() -> None:
    values = json.loads(json.dumps({**asdict(BATCH), "colour": "red"}))
    assert record(PatchBatch, values) == BATCH


@pytest.mark.parametrize("quiet", [False, True])
@pytest.mark.parametrize("cause", ["", "Bind mounts prevent it: mp0."])
def test_a_patch_without_its_protection_is_named_and_succeeds(
    capsys: pytest.CaptureFixture[str], cause: str, quiet: bool
) -> None:
    verdict = judge(Facts(patch=OrderFacts(unprotected=cause)))
    client = cast("Client", Answers("ok", unprotected=cause, verdict=verdict, reason=f"4 packages. {cause}"))
    with pytest.raises(typer.Exit) as ended:
        Waiter(client, quiet, as_json=False).for_batch(BATCH)
    said = capsys.readouterr()
    assert ended.value.exit_code == 0
    assert ("web1: ok: 4 packages. Bind mounts" in said.err) is (quiet and bool(cause))
    assert ("ok, patched without a snapshot" in said.out) is (not quiet and bool(cause))


@pytest.mark.parametrize(("fail_on", "code"), [("degraded", 0), ("warning", 9)])
def test_a_warning_fails_only_on_request(fail_on: str, code: int) -> None:
    client = cast("Client", Answers("ok", verdict=judge(Facts(patch=OrderFacts(unprotected="No token.")))))
    with pytest.raises(typer.Exit) as ended:
        Waiter(client, quiet=True, as_json=False, fail_on=fail_on).for_batch(BATCH)
    assert ended.value.exit_code == code
