"""A server that takes a control plane's place, with its signing key, and sends an agent whatever a test gives it."""

import hashlib
import json
import threading
from dataclasses import asdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

import msgspec

from nanny_ops.control.scripts.signing import Signer
from nanny_ops.protocol.agents.offline_schedule import (
    OfflineOccurrence,
    OfflineSchedule,
    OfflineScript,
    SignedSchedule,
    schedule_message,
)
from nanny_ops.protocol.diagnosis import DiagnosticStep
from nanny_ops.protocol.signature import ScriptSignature, release_message, script_message
from tests.fakes.control_plane import read_parts

#: A status, and a body or what is sent as JSON.
Answer = tuple[int, Any]
AWAY: Answer = 503, {}
DONE: Answer = 200, {"success": True}


class StandInPlane:
    """Serves on a port of the loopback; a context manager. It checks nothing, and signs all that it is given."""

    def __init__(self, signer: Signer, agent_id: str) -> None:
        self.signer, self.agent_id = signer, agent_id
        #: What the agent has reported, by the order's ID.
        self.results: dict[str, dict[str, Any]] = {}
        self._orders: list[dict[str, Any]] = []
        self._files: dict[str, bytes] = {}
        self._steps: dict[str, DiagnosticStep] = {}
        self._schedule: SignedSchedule | None = None
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), _handler(self))
        self.port = self._server.server_port

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_failure: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def add_file(self, content: bytes) -> str:
        """Serve a script or a release, and return its ID, which is its SHA-256."""
        name = hashlib.sha256(content).hexdigest()
        self._files[name] = content
        return name

    def place(self, record: dict[str, Any], step: DiagnosticStep | None = None) -> None:
        """Offer an order until its result arrives; an investigation has one step."""
        if step is not None:
            self._steps[record["id"]] = step
        self._orders.append({"agent_id": self.agent_id, "status": "pending", **record})

    def schedule(self, record: dict[str, Any]) -> None:
        """Hand out an offline schedule with one patch that is due, and then seem to be away."""
        name, order = record["script_id"], {"agent_id": self.agent_id, **record}
        script = OfflineScript(content=self._files[name], signatures=[self._sign(script_message(name, name))])
        occurrence = OfflineOccurrence(schedule_id="s", start="2020-01-01T00:00:00Z", orders=[order])
        document = msgspec.json.encode(OfflineSchedule(occurrences=[occurrence], scripts={name: script})).decode()
        signed = self._sign(schedule_message(self.agent_id, document))
        self._schedule = SignedSchedule(
            version=record["id"], document=document, key_id=signed.key_id, signature=signed.signature
        )

    def answer(self, method: str, path: str, content_type: str, body: bytes) -> Answer:
        """Return the answer to a request of the agent."""
        words = path.partition("?")[0].strip("/").split("/")[1:]
        return self._get(words) if method == "GET" else self._post(words, content_type, body)

    def _get(self, words: list[str]) -> Answer:
        match words:
            case ["agent", _, "operations"]:
                waiting = [order for order in self._orders if order["id"] not in self.results]
                return 200, {"items": [{"topic": "operations", "record": order} for order in waiting]}
            case ["files", name]:
                return 200, self._files[name]
            case ["patches", name, "sha256"]:
                return 200, {"sha256": name}
            case ["patches" | "releases" as kind, name, "signature"]:
                signed = asdict(self._sign((script_message if kind == "patches" else release_message)(name, name)))
                return 200, {**signed, "signatures": [signed]}
        return AWAY

    def _post(self, words: list[str], content_type: str, body: bytes) -> Answer:
        match words:
            case ["operations", order_id, _] | ["agent-schedule", order_id, "start"]:
                return 200, {"id": order_id, "status": "running", "proceed": True}
            case ["patches", order_id, "results"]:
                self.results[order_id] = json.loads(read_parts(content_type, body)["metadata"])
            case [_, order_id, "result" | "report"]:
                self.results[order_id] = json.loads(body)
            case ["investigations"]:
                return self._turn(json.loads(body))
            case ["agent-schedule"]:
                schedule, self._schedule = self._schedule, None
                return (200, asdict(schedule)) if schedule else AWAY
        return DONE

    def _turn(self, turn: dict[str, Any]) -> Answer:
        order_id = turn["investigation_id"]
        content = asdict(self._steps[order_id])
        if turn["turn"]:
            self.results[order_id] = json.loads(turn["messages"][0]["content"])
            content = {"response_type": "resolution"}
        choices = [{"message": {"content": json.dumps(content)}}]
        return 200, {"id": order_id, "created": 0, "model": "none", "choices": choices, "turn": 1}

    def _sign(self, message: bytes) -> ScriptSignature:
        return ScriptSignature(key_id=self.signer.key_id, signature=self.signer.sign(message))


def _handler(plane: StandInPlane) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, answer = plane.answer(self.command, self.path, self.headers.get("Content-Type", ""), body)
            content = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def do_POST(self) -> None:
            self.do_GET()

        def log_message(self, *_arguments: Any) -> None:
            """Print nothing."""

    return Handler
