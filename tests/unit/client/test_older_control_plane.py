"""The client against a control plane of 0.4.0, which refuses the fields that it does not know."""

import json
from typing import Any

import httpx
import pytest

from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NannyError, ValidationFailed
from tests.support import request_fields

SINCE = request_fields.released()["POST /api/rollouts"]
APPLY = {"mode": "apply"}


def start(request: dict[str, Any], expected: type[NannyError]) -> list[dict[str, Any]]:
    """Return the bodies that were sent for a rollout; one that passes the validation gets 409."""
    bodies = []

    def answer(sent: httpx.Request) -> httpx.Response:
        body = json.loads(sent.content)
        bodies.append(body)
        paths = [*body, *(f"policy.{name}" for name in body["policy"])]
        if unknown := [path for path in paths if SINCE[path] > (0, 4)]:
            return httpx.Response(422, json={"error": {"code": "x", "message": "x", "details": {"field": unknown[0]}}})
        return httpx.Response(409, json={"error": {"code": "x", "message": "x"}})

    with Client("http://127.0.0.1", transport=httpx.MockTransport(answer)) as client, pytest.raises(expected):
        client.start_rollout(request)
    return bodies


def test_newer_fields_at_their_defaults_are_not_sent() -> None:
    assert start({"policy": APPLY | {"run_updaters": False, "include_held": []}}, Conflict) == [{"policy": APPLY}]


def test_a_patch_by_hand_becomes_a_plain_rollout() -> None:
    request = {"policy": APPLY, "by_hand": True}
    assert start(request, Conflict) == [request, {"policy": APPLY}]


def test_a_refused_option_that_is_set_is_an_error() -> None:
    request = {"policy": APPLY | {"run_updaters": True}}
    assert start(request, ValidationFailed) == [request]
