"""Answers become wire records; what a later release adds is left out."""

import inspect
from collections.abc import Iterator
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

import httpx
import pytest

from nanny_ops.client import Client
from nanny_ops.client.response import decode, record
from nanny_ops.errors import NannyError, Unavailable
from nanny_ops.protocol.loss import LossRequest
from nanny_ops.protocol.patch import Difference, PatchOperation
from nanny_ops.protocol.patch_order import Hold, Hook
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage
from nanny_ops.protocol.text.clock import now, stamp

ORDER = PatchOperation(
    id="patch-1", agent_id="a", mode="apply", status="pending", outcome=None, reason="", target="host", lxc_id="",
    vmid="", script_id="s", script_url="", script_args="", exclude=[], only=[], security_only=False,
    timeout_seconds=60, created_by="u", created_at="", updated_at="", expires_at=stamp(now() + timedelta(hours=1)),
    delivered_at=None, started_at=None, finished_at=None, duration=None, exit_code=None, stdout_truncated=False,
    stderr_truncated=False, package_count=None, package_list=None, history=[],
)  # fmt: skip


def test_an_order_comes_back_whole() -> None:
    values = {
        **asdict(ORDER),
        "hooks": [asdict(Hook(stage="pre", script_id="s"))],
        "holds": [asdict(Hold(name="nginx", reason="r"))],
        "report": asdict(PatchReport(left=[RemainingPackage(name="nginx", why="exception")])),
        "differences": [asdict(Difference(name="vim", shown="9", why="held"))],
        "colour": "red",
    }
    read = record(PatchOperation, values)
    assert asdict(read) == {name: value for name, value in values.items() if name != "colour"}
    assert isinstance(read.hooks[0], Hook)
    assert read.differences == [Difference(name="vim", shown="9", why="held")]


def test_choices_of_a_newer_control_plane_are_taken_as_they_are() -> None:
    values = {**asdict(ORDER), "protect": "clone", "history": [], "hooks": [{"stage": "between", "script_id": "s"}]}
    read = record(PatchOperation, values)
    assert read.protect == "clone"
    assert read.hooks == [Hook(stage="between", script_id="s")]  # type: ignore[arg-type]


def test_a_missing_field_gets_its_default() -> None:
    values = {name: value for name, value in asdict(ORDER).items() if name != "hooks"}
    assert record(PatchOperation, values).hooks == []


def test_a_field_that_is_needed_and_missing_is_named() -> None:
    values = {name: value for name, value in asdict(ORDER).items() if name != "status"}
    with pytest.raises(Unavailable, match="status"):
        record(PatchOperation, values)


def test_a_page_of_a_proxy_is_no_answer() -> None:
    answer = httpx.Response(200, text="<html>", request=httpx.Request("GET", "https://proxy.example/api/patches"))
    with pytest.raises(Unavailable, match=r"proxy.example.*control plane"):
        decode(answer)


#: Calls that return bytes or nothing, or whose answer has no field that sets it apart.
UNCHECKED = {
    "archive_thread", "audit_export", "decide", "logout", "output", "package_history_export", "playbook_events",
    "playbook_output", "remove_schedule", "remove_window", "schedule_feed", "script_content",
}  # fmt: skip


def example_arguments(method: object) -> dict[str, object]:
    """Return a value for each required parameter, by the name of its type."""
    run = SimpleNamespace(run_id="r", thread_id="t")
    examples = {"Mapping": {}, "int": 1, "bool": True, "bytes": b"x", "Path": Path(__file__), "wire.RunProgress": run}
    examples["wire_loss.LossRequest"] = LossRequest(method="DELETE", path="/api/schedules/x")
    return {
        name: examples.get(getattr(parameter.annotation, "__name__", parameter.annotation).partition("[")[0], "x")
        for name, parameter in inspect.signature(method).parameters.items()
        if parameter.default is parameter.empty and parameter.kind is not parameter.VAR_KEYWORD
    }


@pytest.mark.parametrize("body", ['{"status": "ok"}', '{"items": [{"id": 1}]}', "null", "7", '"ok"', "<html>"])
def test_answers_of_another_service_are_refused(body: str) -> None:
    other = httpx.MockTransport(lambda _request: httpx.Response(200, text=body))
    accepted = set()
    with Client("http://127.0.0.1:1", transport=other, sleep=lambda _seconds: None) as client:
        for name, method in inspect.getmembers(client, inspect.ismethod):
            if name.startswith("_") or name == "close":
                continue
            try:
                result = method(**example_arguments(method))
                if isinstance(result, Iterator):
                    list(result)
            except NannyError:
                continue
            accepted.add(name)
    assert accepted - UNCHECKED == set()
