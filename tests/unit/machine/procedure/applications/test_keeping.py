"""No container is recreated if that would start, stop or lose something that the admin has set up."""

import hashlib
from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import Mock

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import inspection, keeping
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.applications.test_settings import BEFORE, files
from tests.unit.machine.procedure.stage import FakeTarget, ended

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("state", "refusal"),
    [
        ({}, ""),
        ({"has_image": False}, ""),
        ({"has_image": False, "updated": []}, "a pull has removed its image"),
        ({"is_running": False}, "which is stopped"),
        ({"config": files(cap_add=None)}, "differs from its files"),
        ({"processes": ended(0, b"/opt/other\n")}, ""),
        ({"processes": ended(0, b"/opt/shop\n")}, "in the foreground"),
        ({"processes": ended(1)}, "cannot be read"),
    ],
)
def test_a_container_is_recreated_only_if_it_can_be_kept_as_it_is(
    monkeypatch: pytest.MonkeyPatch, state: dict, refusal: str
) -> None:
    container = Mock(id="1", service="app", is_running=state.get("is_running", True))
    project = Mock(running=["app"], config=state.get("config", files()), of=lambda _: [container])
    project.labelled = Mock(directory="/opt/shop", files="/opt/shop/compose.yaml")
    inspected = replace(BEFORE, has_image=state.get("has_image", True))
    monkeypatch.setattr(inspection, "containers", lambda *_: {"1": inspected})
    monkeypatch.setattr(keeping, "_check_copied_files", lambda *_: None)
    target = FakeTarget(GuestNode())
    target.one = lambda _: state.get("processes", ended(0))
    with pytest.raises(MachineError, match=refusal) if refusal else nullcontext():
        keeping.plan(target, project, ["app"], state.get("updated", ["app"]))


@pytest.mark.parametrize(
    ("is_running", "changes", "refusal"),
    [
        (True, {}, ""),
        (False, {}, "which is stopped"),
        (True, {"has_image": False}, "a pull has removed its image"),
        (True, {"host": {**BEFORE.host, "Privileged": True}}, "differs from its files"),
    ],
)
def test_the_second_container_is_checked_like_the_first(
    monkeypatch: pytest.MonkeyPatch, is_running: bool, changes: dict, refusal: str
) -> None:
    containers = [Mock(id="1", service="app", is_running=True), Mock(id="2", service="app", is_running=is_running)]
    monkeypatch.setattr(inspection, "containers", lambda *_: {"1": BEFORE, "2": replace(BEFORE, **changes)})
    for check in ("_check_copied_files", "_check_foreground"):
        monkeypatch.setattr(keeping, check, lambda *_: None)
    with pytest.raises(MachineError, match=refusal) if refusal else nullcontext():
        keeping.plan(Mock(), Mock(running=["app"], config=files(), of=lambda _: containers), ["app"], [])


@pytest.mark.parametrize("second", [b"b", b"edited", None], ids=["the same", "another", "unread"])
def test_no_container_gets_another_secret_than_it_has(monkeypatch: pytest.MonkeyPatch, second: bytes | None) -> None:
    sums = [Mock(output=hashlib.sha256(one).hexdigest() if one else "") for one in (b"a", second)]
    monkeypatch.setattr(keeping.settings, "files_of", lambda *_: [(f"/{text}", {"content": text}) for text in "ab"])
    monkeypatch.setattr(keeping, "run_queries", lambda *_: sums)
    with nullcontext() if second == b"b" else pytest.raises(MachineError, match="another file /b"):
        keeping._check_copied_files(Mock(), Mock(config=files()), [("app", BEFORE)])
