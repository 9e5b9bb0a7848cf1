"""Let a model without an API answer: each request is a file ``NAME.request``, and its answer ``NAME.answer``.

Names are random numbers, so that they say nothing about the scenario. An answer must appear at once, by a rename.
"""

import contextlib
import json
import secrets
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from benchmarks._diagnose.recording import Exchange
from nanny_ops.errors import ModelFailed

#: Seconds for one answer.
ANSWER_DEADLINE = 900


@dataclass
class Conversation:
    """The requests of one investigation, and their answers."""

    folder: Path
    number: int = field(default_factory=lambda: 100_000 + secrets.randbelow(900_000))
    exchanges: list[Exchange] = field(default_factory=list)

    def ask(self, request: str) -> str:
        """Write a request and wait for its answer. Raises ModelFailed."""
        name = self.folder / f"{self.number}-{len(self.exchanges) + 1:02}"
        self.folder.mkdir(parents=True, exist_ok=True)
        draft, answer = name.with_suffix(".draft"), name.with_suffix(".answer")
        draft.write_text(request)
        draft.rename(name.with_suffix(".request"))
        deadline = time.monotonic() + ANSWER_DEADLINE
        while not answer.exists():
            if time.monotonic() > deadline:
                raise ModelFailed(f"There is no {answer.name} after {ANSWER_DEADLINE} s.")
            time.sleep(0.25)
        self.exchanges.append(Exchange(request, answer.read_text()))
        return self.exchanges[-1].answer


@contextlib.contextmanager
def relay(conversation: Conversation) -> Iterator[str]:
    """Serve OpenAI's chat completions on loopback, and yield the base URL. It reports no usage of tokens."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            try:
                message = {"role": "assistant", "content": conversation.ask(_readable(request))}
            except ModelFailed as error:
                self._send(HTTPStatus.GATEWAY_TIMEOUT, {"error": {"message": error.message}})
                return
            self._send(HTTPStatus.OK, {"choices": [{"message": message, "finish_reason": "stop"}]})

        def _send(self, status: HTTPStatus, body: dict[str, Any]) -> None:
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def log_message(self, *_arguments: object) -> None:
            """Keep the benchmark's output clean."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.1], daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/v1"
        finally:
            server.shutdown()


def _readable(request: dict[str, Any]) -> str:
    parts = [f"=== {message['role']} ===\n{message['content']}\n" for message in request["messages"]]
    if form := request.get("response_format"):
        parts.append(f"=== format of the answer ===\n{json.dumps(form, separators=(',', ':'))}\n")
    return "\n".join(parts)
