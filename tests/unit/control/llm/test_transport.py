"""Errors of a provider become named errors that do not contain the key."""

import socket

import pytest

from nanny_ops.control.llm.transport import RESPONSE_CAP, post
from nanny_ops.errors import ModelFailed
from tests.fakes.model import serve_model


async def test_each_failure_has_its_status() -> None:
    replies = {429: 429, 500: 502, 529: 502, 401: 500, 404: 500, 302: 500, b"<html>": 502, b"[]": 502}
    replies[b"{}" + b" " * RESPONSE_CAP] = 502
    with serve_model(*replies) as model:
        for status in replies.values():
            with pytest.raises(ModelFailed) as raised:
                await post("m", model.url, {"Authorization": "Bearer hunter2"}, {}, dict)
            assert raised.value.status == status
            assert raised.value.headers == ({"Retry-After": "42"} if status == 429 else {})
            assert "hunter2" not in raised.value.message


async def test_closed_port_raises_model_failed() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(ModelFailed, match="cannot be reached"):
            await post("m", f"http://127.0.0.1:{closed.getsockname()[1]}", {}, {}, dict)


@pytest.mark.parametrize(
    ("status", "error", "kind", "words"),
    [
        (
            429,
            {"code": "insufficient_quota", "message": "Quota exceeded."},
            500,
            '"Quota exceeded". The account has no',
        ),
        (429, {"message": "Slow down, or see billing for more credits."}, 429, "limits the rate"),
        (402, {"code": 402, "message": "Pay first"}, 500, "no credit"),
        (400, {"type": "invalid_request_error", "message": "Your credit balance is too low"}, 500, "no credit"),
        (400, {"code": "content_filter", "message": "Filtered"}, 500, "content filter"),
        (400, {"code": "context_length_exceeded", "message": "Shorten it"}, 500, "context is too small"),
        (403, {"message": "Flagged\x1b[2J"}, 500, "content filter"),
        (200, {"code": 502, "message": "Upstream is down"}, 502, '502: "Upstream is down"'),
    ],
)
async def test_the_provider_s_own_error_is_shown(status: int, error: dict, kind: int, words: str) -> None:
    with serve_model((status, {"error": error})) as model, pytest.raises(ModelFailed) as raised:
        await post("m", model.url, {}, {}, dict)
    assert raised.value.status == kind
    assert words in raised.value.message
    assert raised.value.message.isprintable()
