"""No container is recreated if that would start, stop or lose something that the admin has set up."""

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
