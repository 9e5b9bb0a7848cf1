"""Stand-ins for investigations: a language model on loopback, and the output of a machine with a full disk."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

EPISODE = "0198c0de-0000-7000-8000-000000000001"
Reply = str | bytes | int | tuple[int, dict[str, Any] | list[Any]]


def step(*commands: Any, **fields: Any) -> str:
    return json.dumps({"response_type": "diagnostic", "purpose": "More data.", "commands": commands, **fields})


def resolution(root_cause: str = "The log grows.", **fields: Any) -> str:
    answer = {"root_cause": root_cause, "resolution_plan": "Rotate it.", "confidence": "High", **fields}
    return json.dumps({"response_type": "resolution", **answer})


def machine_output(command: str, *, full: bool = True) -> dict[str, Any]:
    """Return a composed result: one file system at /srv/data, and no other program that succeeds."""
    if "/proc/self/mountinfo" in command:
        return {"output": "30 1 8:1 / /srv/data rw - ext4 /dev/sda1 rw\n", "exit_code": 0}
    if "stat -f " in command:
        free = 0 if full else 900_000
        return {"output": f"4096 1000000 {free} {free} 65536 60000\n", "exit_code": 0}
    return {"output": "", "exit_code": 127}


@dataclass
class ModelServer:
    """Gives its ``replies`` in order and repeats the last.

    A text is a completion, bytes are sent as they are, a number is a status, and a pair is a status with its body.
    """

    url: str = ""
    replies: list[Reply] = field(default_factory=list)
    requests: list[tuple[str, dict[str, str], dict[str, Any]]] = field(default_factory=list)
    #: Hold it to delay the answers.
    gate: threading.Lock = field(default_factory=threading.Lock)

    def respond(self, path: str) -> tuple[int, bytes]:
        reply = self.replies.pop(0) if len(self.replies) > 1 else self.replies[0]
        if isinstance(reply, tuple):
            return reply[0], json.dumps(reply[1]).encode()
        if isinstance(reply, int):
            return reply, json.dumps({"error": str(self.requests[-1][1])}).encode()  # repeats the key
        if isinstance(reply, bytes):
            return 200, reply
        if path.endswith("/messages"):
            content = [{"type": "thinking"}, {"type": "text", "text": reply}]
            return 200, json.dumps({"content": content, "usage": {"input_tokens": 150, "output_tokens": 20}}).encode()
        choices, usage = [{"message": {"content": reply}}], {"prompt_tokens": 150, "completion_tokens": 20}
        return 200, json.dumps({"choices": choices, "usage": usage, "episode_id": EPISODE}).encode()


@contextmanager
def serve_model(*replies: Reply) -> Iterator[ModelServer]:
    model = ModelServer(replies=list(replies))

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            model.requests.append((self.path, {name.lower(): value for name, value in self.headers.items()}, request))
            with model.gate:
                status, body = model.respond(self.path)
            with suppress(ConnectionError):
                self.send_response_only(status)
                self.send_header("Retry-After", "42")
                self.end_headers()
                self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        model.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield model
        finally:
            server.shutdown()
