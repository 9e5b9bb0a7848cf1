"""The app of the fixture ``fleet`` in Chromium: only the test and the browser change its store and its clock."""

import re
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import uvicorn
from fastapi.testclient import TestClient
from playwright.sync_api import Locator, Page
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from tests.support.waiting import TIME_LIMIT, until


@contextmanager
def served(fleet: TestClient) -> Iterator[str]:
    """Yield the address of the app, which runs no background work and so has no stream of changes."""

    async def app(scope: Scope, receive: Receive, send: Send) -> None:
        await (Response(status_code=204) if scope["path"] == "/console/live" else fleet.app)(scope, receive, send)

    server = uvicorn.Server(uvicorn.Config(app, lifespan="off", ws="none", log_config=None, access_log=False))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        thread = threading.Thread(target=server.run, args=([listener],), daemon=True)
        thread.start()
        try:
            until(lambda: server.started)
            yield url
        finally:
            server.should_exit = True
            thread.join(TIME_LIMIT)


def press(page: Page, name: str | re.Pattern[str], role: str = "button", within: Locator | None = None) -> None:
    """Press the first button or link with a name, and wait for the next page."""
    with page.expect_navigation():
        (within or page).get_by_role(role, name=name, exact=True).first.click()
