"""The chat API and the chat page in Chromium."""

import contextlib
import itertools
import select
import socket
import socketserver
import sys
import threading
from collections.abc import Iterator

import httpx
import pytest
from playwright.sync_api import Page, expect

from nanny_ops.control.chat.pages.chat import EXAMPLES
from tests.integration.control.conftest import Server, sign_in
from tests.support.console import OpenConsole, check_page
from tests.support.conversation import CHANGE, PATIENCE, QUESTION, ask, holding, listen, read_turn

#: A client that knows only EventSource and fetch, and sets no credentials itself.
CLIENT = """async (content) => {
  const seen = [], source = new EventSource('/api/events/browser');
  const answered = new Promise((resolve) => source.onmessage = (event) => {
    seen.push({...JSON.parse(event.data), _id: event.lastEventId});
    if (seen.at(-1).event_type === 'message') resolve();
  });
  const body = JSON.stringify({content, chat_id: 'browser'});
  await fetch('/api/messages', {method: 'POST', headers: {'Content-Type': 'application/json'}, body});
  await answered;
  source.close();
  return seen;
}"""


@contextlib.contextmanager
def cutting_proxy(port: int) -> Iterator[str]:
    """Yield the address of a proxy that cuts each event stream, each time some bytes later."""
    budgets = itertools.count(700, 97)

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            left = sys.maxsize
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as server:
                while left > 0 and (ready := select.select([self.request, server], [], [], PATIENCE)[0]):
                    if not (data := ready[0].recv(65536)):
                        return
                    if ready[0] is server:
                        self.request.sendall(data.replace(b"retry: 3000", b"retry: 0010")[:left])
                        left -= len(data)
                    else:
                        left = next(budgets) if data.startswith(b"GET /api/events/") else left
                        server.sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{proxy.server_address[1]}"
        finally:
            proxy.shutdown()


@pytest.mark.rows("N-04", "N-11", "PS-4")
def test_browser_client_gets_each_event_once_across_disconnects(plane: Server, open_console: OpenConsole) -> None:
    with cutting_proxy(plane.port) as url:
        page = open_console(url, "viewer@example.com")
        page.goto("/api/health")
        seen = page.evaluate(CLIENT, QUESTION)
    with sign_in(plane, "viewer") as viewer, listen(viewer, "browser", last_event_id=0) as frames:
        expected = read_turn(frames)
    assert [event for event in seen if event["event_type"] != "connected"] == expected
    assert len(seen) > len(expected) + 3


def type_question(page: Page, text: str) -> None:
    page.get_by_label("Your question").fill(text)
    with page.expect_navigation():
        page.keyboard.press("Enter")


def test_an_operator_asks_watches_and_approves(plane: Server, asker: httpx.Client, open_console: OpenConsole) -> None:
    page = open_console(plane.url, "operator@example.com")
    page.goto("/console/chat")
    check_page(page, "chat-list")
    with holding(plane, "tool"):
        type_question(page, QUESTION)
        expect(page.get_by_text("inventory_search", exact=True)).to_be_visible()
    expect(page.get_by_role("cell", name="web1")).to_be_visible()
    markup = "<img src=x onerror=alert(1)> **bold**"
    with holding(plane, "triage", markup):
        type_question(page, markup)
        expect(page.get_by_text(markup)).to_be_visible()
        with page.expect_navigation():
            page.get_by_role("button", name="Stop").click()
        expect(page.get_by_text("Cancelled.")).to_be_visible()
    type_question(page, CHANGE)
    expect(page.get_by_role("button", name="Approve")).to_be_visible()
    check_page(page, "chat")
    page.get_by_role("button", name="Approve").click()
    link = str(page.get_by_role("link", name="Open the reboot").get_attribute("href"))
    assert asker.post(link.replace("/console", "/api") + "/cancel").json()["target"] == "lxc:100"
    page.get_by_role("link", name="Evidence").first.click()
    expect(page.get_by_role("heading", name="E1: inventory_search")).to_be_visible()
    check_page(page, "chat-evidence")


def test_each_example_is_answered_from_data(asker: httpx.Client) -> None:
    assert [example for example in EXAMPLES if not ask(asker, example)["tools_used"]] == []
