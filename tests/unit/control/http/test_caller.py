"""The Authorization header, and the address people use."""

from datetime import timedelta
from pathlib import Path

import pytest
from starlette.requests import Request

from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import TEAM_HEADER
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.app import create_app, make_state, prepare
from nanny_ops.control.http.caller import bearer, is_still_authorized, person
from nanny_ops.control.settings import Settings
from nanny_ops.errors import TokenMalformed, TokenMissing
from nanny_ops.protocol.text.clock import now
from tests.unit.control.sqlite_store import with_store


@pytest.mark.rows("G0-AU-09")
def test_the_token_is_taken_from_a_bearer_header() -> None:
    assert bearer("Bearer abc.def") == "abc.def"
    assert bearer("bearer  abc") == "abc"
    with pytest.raises(TokenMissing):
        bearer(None)


@pytest.mark.parametrize("header", ["", "Bearer", "Bearer ", "Basic abc", "abc", "Bearer a b", "Bearer \u00e4"])
def test_bearer_rejects_malformed_headers(header: str) -> None:
    with pytest.raises(TokenMalformed):
        bearer(header)


@pytest.mark.parametrize(
    ("given", "url"),
    [
        ({}, "http://127.0.0.1:8000"),
        ({"host": "::1", "port": 9}, "http://[::1]:9"),
        ({"public_url": "https://ops.example.com/"}, "https://ops.example.com"),
        ({"tls_cert": Path("c"), "tls_key": Path("k")}, "https://127.0.0.1:8000"),
    ],
)
def test_public_url_is_derived_from_the_settings(tmp_path: Path, given: dict[str, object], url: str) -> None:
    state = make_state(Settings(data_dir=with_store(tmp_path), **given))  # type: ignore[arg-type]
    assert state.public_url == url
    state.database.close()


@pytest.mark.parametrize("team", ["", team_store.DEFAULT])
async def test_stream_authorization_ends_with_the_token_or_a_role_change(tmp_path: Path, team: str) -> None:
    app = create_app(Settings(data_dir=with_store(tmp_path)))
    state, began = app.state.control, now()
    prepare(state.database)
    made = state.database.write_now(lambda tx: users.add(tx, "a@example.com", "operator", "hash", began))
    token = state.sessions.keyring.access_token(made.id, "user", began)
    headers = [(b"authorization", f"Bearer {token}".encode())]
    headers += [(TEAM_HEADER.lower().encode(), team.encode())] if team else []
    request = Request({"type": "http", "method": "GET", "path": "/", "headers": headers, "app": app})
    who = await person(request)
    state.clock = lambda: began + timedelta(minutes=59)
    assert await is_still_authorized(request, who)
    state.clock = lambda: began + timedelta(minutes=61)
    assert not await is_still_authorized(request, who)
    state.clock = lambda: began + timedelta(minutes=30)
    state.database.write_now(lambda tx: team_store.leave(tx, made.id, team_store.DEFAULT))
    assert not await is_still_authorized(request, who)
    state.database.close()
