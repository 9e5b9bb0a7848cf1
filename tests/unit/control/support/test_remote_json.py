"""Responses that are no JSON object, from a server on loopback."""

import asyncio

import pytest

from nanny_ops.control.support import remote_json
from nanny_ops.errors import ServiceFailed


@pytest.mark.parametrize(
    ("status", "body", "hint"),
    [
        (200, b"<html>secret", "JSON object"),
        (200, b"[]", "JSON object"),
        (200, b" " * 101, "more than 100"),
        (401, b'{"error": "the secret"}', "status 401"),
    ],
)
def test_the_error_says_what_is_wrong_and_quotes_nothing(
    monkeypatch: pytest.MonkeyPatch, status: int, body: bytes, hint: str
) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.0 %d X\r\n\r\n%s" % (status, body))
        writer.close()

    async def ask() -> None:
        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            await remote_json.request("It", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")

    monkeypatch.setattr(remote_json, "RESPONSE_CAP", 100)
    with pytest.raises(ServiceFailed, match=hint) as caught:
        asyncio.run(ask())
    assert "secret" not in f"{caught.value} {caught.value.details}"
