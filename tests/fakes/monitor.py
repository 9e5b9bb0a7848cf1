"""Healthchecks and Uptime Kuma on one loopback port, each with one monitor; they answer as the real programs do."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

UUID = "0b5f3c1e-7a42-4d09-9c55-2f6e8d1a4b70"
SLUG = "Zk3vQ8mB1xT7cLw0_pYd-A/nanny-ops"
TOKEN = "q7Hn2LxW9dRb"
PAGE = "<!DOCTYPE html><title>Uptime Kuma</title>"


@dataclass
class Monitors:
    url: str = ""
    #: The state and the text of each call that was counted.
    calls: list[tuple[str, str]] = field(default_factory=list)
    #: The hosted service answers 200 for a UUID, also if it does not know it.
    is_hosted: bool = False
    is_limited: bool = False
    is_paused: bool = False
    #: What a proxy in front answers instead.
    proxy_status: int = 0

    @property
    def check(self) -> str:
        return f"{self.url}/ping/{UUID}"

    @property
    def push(self) -> str:
        return f"{self.url}/api/push/{TOKEN}?status=up&msg=OK&ping="

    @property
    def states(self) -> list[str]:
        return [state for state, _text in self.calls]

    def answer(self, method: str, target: str, body: str) -> tuple[int, str]:
        if self.proxy_status:
            return self.proxy_status, "<h1>Sign in</h1>"
        url = urlsplit(target)
        if url.path.startswith("/ping/"):
            return self._healthchecks(method, url.path.removeprefix("/ping/"), body)
        if method != "GET":  # Uptime Kuma 1
            return 404, f"Cannot {method} {url.path}"
        if url.path.startswith("/api/push/"):
            return self._kuma(url.path.removeprefix("/api/push/"), parse_qs(url.query))
        return 200, PAGE

    def _healthchecks(self, method: str, path: str, body: str) -> tuple[int, str]:
        name = path.removesuffix("/fail").removesuffix("/start")
        is_lenient = self.is_hosted and "/" not in name
        if self.is_limited:
            return (200, "OK (rate limited)") if is_lenient else (429, "rate limited")
        if name not in {UUID, SLUG}:
            return (200, "OK (not found)") if is_lenient else (404, "not found")
        if method == "POST" and not path.endswith("/start"):  # the check is set to ignore other methods
            self.calls.append(("down" if path.endswith("/fail") else "up", body))
        return 200, "OK"

    def _kuma(self, token: str, query: dict[str, list[str]]) -> tuple[int, str]:
        if token != TOKEN or self.is_paused:
            return 404, json.dumps({"ok": False, "msg": "Monitor not found or not active."})
        is_up = query.get("status", ["up"]) == ["up"]  # a repeated parameter is a list, and thus down
        self.calls.append(("up" if is_up else "down", ",".join(query.get("msg", ["OK"]))))
        return 200, json.dumps({"ok": True})


@contextmanager
def serve_monitors() -> Iterator[Monitors]:
    monitors = Monitors()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
            status, text = monitors.answer(self.command, self.path, body)
            self.send_response_only(status)
            if status == 302:
                self.send_header("Location", f"/sign-in?next={self.path}")
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        def do_POST(self) -> None:
            self.do_GET()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        monitors.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield monitors
        finally:
            server.shutdown()
