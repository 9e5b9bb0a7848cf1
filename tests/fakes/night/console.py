"""The API and the console of a night's control plane, as an admin uses them."""

import html
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from unittest import mock

import httpx
from argon2 import PasswordHasher
from argon2.profiles import CHEAPEST

from nanny_ops.control import app as control_app
from nanny_ops.control import routes  # noqa: F401  loaded late, but its stand-ins are needed
from nanny_ops.control.accounts import users
from tests.fakes.night.plane import Plane
from tests.support.operator_client import EMAIL, PASSWORD


@contextmanager
def in_virtual_time() -> Iterator[None]:
    """Let FastAPI call without threads, for which the virtual time would not wait, and let a sign-in be cheap."""

    async def without_thread(function: Callable[..., Any], *arguments: object, **_options: object) -> Any:
        return function(*arguments)

    cheap = PasswordHasher.from_parameters(CHEAPEST)
    with mock.patch("anyio.to_thread.run_sync", without_thread), mock.patch.object(users, "_hasher", cheap):
        yield


def text_of(markup: str) -> str:
    return " ".join(html.unescape(re.sub("<[^>]+>", " ", markup)).split())


class Console:
    """The real application on the database of a night; it starts no work of its own."""

    def __init__(self, plane: Plane) -> None:
        database, on_commit = plane.database, plane.database.on_commit
        with mock.patch.object(control_app, "open_database", return_value=database):
            app = control_app.create_app(plane.settings.model_copy(update={"rate_limits": "off"}))
        database.on_commit = on_commit
        self.control = app.state.control
        self.control.phase, self.control.clock = "ready", plane.stage.plane_time
        hashed = users.hash_password(PASSWORD)
        database.write_now(lambda tx: users.add(tx, EMAIL, "admin", hashed, plane.stage.plane_time()))
        self.http = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost")
        self._token = ""

    async def sign_in(self) -> None:
        self.http.cookies.clear()
        credentials = {"email": EMAIL, "password": PASSWORD}
        self._token = (await self.http.post("/api/auth/login", json=credentials)).json()["access_token"]
        assert (await self.http.post("/console/sign-in", data=credentials)).status_code == httpx.codes.SEE_OTHER

    async def send(self, method: str, path: str, body: object = None) -> httpx.Response:
        headers = {"Authorization": f"Bearer {self._token}"}
        return await self.http.request(method, f"/api/{path}", json=body, headers=headers)

    async def call(self, method: str, path: str, body: object = None) -> Any:
        answer = await self.send(method, path, body)
        assert answer.is_success, f"{method} {path}: {answer.text}"
        return answer.json() if answer.content.startswith(b"{") else answer.text

    async def items(self, path: str) -> list[dict[str, Any]]:
        return (await self.call("GET", path))["items"]

    async def markup(self, path: str) -> str:
        """Return the main part of a console page."""
        return (await self.http.get(f"/console{path}")).raise_for_status().text.partition("<main")[2].partition(">")[2]

    async def page(self, path: str) -> str:
        """Return the text of that part."""
        return text_of(await self.markup(path))
