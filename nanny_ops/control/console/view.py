"""Rendering: the Jinja2 environment, and what layout and macros know of a request."""

import hmac
import secrets
from collections.abc import Mapping
from contextvars import ContextVar
from datetime import UTC, tzinfo
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote, urlencode
from zoneinfo import ZoneInfo

from fastapi import Request
from fastapi.responses import HTMLResponse
from jinja2 import Environment, FileSystemLoader, StrictUndefined, Template

from nanny_ops import __version__
from nanny_ops.control.accounts.principal import Person, Role
from nanny_ops.control.console import asset, buttons, directory, display, navigation, page_times, terms
from nanny_ops.control.console.form import FormState
from nanny_ops.control.fleet.node_link import node_url
from nanny_ops.control.http import browser, sub_path
from nanny_ops.control.http.services import services_of
from nanny_ops.control.pause.store import StoredPause
from nanny_ops.protocol import image_name
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic import patch_facts, schedule_words
from nanny_ops.protocol.text import units
from nanny_ops.protocol.text.plural import noun_for

NOTICE_COOKIE, THEME_COOKIE, ZONE_COOKIE = "nanny_notice", "nanny_theme", "nanny_zone"
#: Sent by a page that updates itself.
REFRESH_HEADER = "X-Console-Refresh"


class View:
    """One page while it is rendered; ``view()`` in templates."""

    def __init__(self, request: Request, person: Person | None = None) -> None:
        """Read the browser's preferences, and consume its pending notice."""
        self.request = request
        self.person = person
        self.now = getattr(request.state, "began", None) or services_of(request).clock()
        self.form: FormState = getattr(request.state, "refused", None) or FormState()
        self.csrf = browser.csrf_token(request)
        #: The idempotency key of forms that place an order.
        self.key = secrets.token_hex(8)
        self.theme = request.cookies.get(THEME_COOKIE, "system")
        self.zone = zone_of(request)
        #: The copy that undoes what the notice tells of.
        self.saved_copy, _, self.notice = _read_notice(request).partition(":")
        #: What unfolds entries of the menu.
        self.in_use: frozenset[str] = getattr(request.state, "in_use", frozenset())
        self.pauses: list[StoredPause] = getattr(request.state, "pauses", [])
        #: The address that shows this page again; the answer to a form has none.
        self.source = address_of(request) if request.method == "GET" else ""
        #: The page that shows an error of one of its forms.
        self.origin = self.source or getattr(request.state, "origin", "")

    @property
    def manual(self) -> str:
        """Return the address of this page's page of the manual."""
        return navigation.manual_url(directory.manual_of(self.request.scope["endpoint"], self.request.app.routes))

    def may(self, role: Role, team_id: str = "") -> bool:
        """Return whether the reader has a role in a team, or else in any."""
        teams = self.person.teams_as(role) if self.person else ()
        return team_id in teams if team_id else bool(teams)

    def url(self, path: str = "", /, **changes: object) -> str:
        """Return this address or another path with changed query parameters; empty ones are left out."""
        kept = [pair for pair in self.request.query_params.multi_items() if pair[0] not in changes]
        query = urlencode([(name, value) for name, value in (*kept, *changes.items()) if value])
        return (path or quote(self.request.scope["path"])) + (f"?{query}" if query else "")


def address_of(request: Request) -> str:
    """Return the path and query of a request."""
    query = urlencode(request.query_params.multi_items())
    return quote(request.scope["path"]) + (f"?{query}" if query else "")


def zone_of(request: Request) -> tzinfo:
    """Return the time zone of the browser; UTC without JavaScript."""
    try:
        return ZoneInfo(request.cookies[ZONE_COOKIE][:64])
    except (KeyError, ValueError, OSError, TypeError):
        return UTC


def set_notice(request: Request, text: str, saved_copy: str = "") -> None:
    """Have the next page show a sentence. It is signed, since other ports of this host can set cookies too."""
    # A cookie holds 4,096 bytes; quoting makes up to 3 of a character of ASCII, and up to 12 of another.
    value = quote(f"{saved_copy}:{display.short(text, 1000 if text.isascii() else 250)}", errors="replace")
    session = getattr(request.state, "next_session", "") or browser.session_token(request)
    browser.set_cookie(request, NOTICE_COOKIE, f"{_sign(session, value)}.{value}", 30)


def _read_notice(request: Request) -> str:
    if NOTICE_COOKIE not in request.cookies or REFRESH_HEADER in request.headers:
        return ""
    browser.set_cookie(request, NOTICE_COOKIE, "", 0)
    signature, _, value = request.cookies[NOTICE_COOKIE].partition(".")
    expected = _sign(browser.session_token(request), value)
    return unquote(value) if hmac.compare_digest(signature.encode(), expected.encode()) else ""


def _sign(session: str, value: str) -> str:
    return hmac.digest(session.encode(), f"notice {value}".encode(), "sha256").hex()[:32]


def template(name: str) -> Template:
    """Return a template. The macros that all of them share are compiled for the first page, and not at the start."""
    if "ui" not in TEMPLATES.globals:
        TEMPLATES.globals["ui"] = TEMPLATES.get_template("ui.html").module
    return TEMPLATES.get_template(name)


def render(request: Request, person: Person | None, name: str, values: Mapping[str, Any]) -> HTMLResponse:
    """Render a template; the page of a refused form has the status of its error."""
    view = View(request, person)
    token = _VIEW.set(view)
    try:
        text = _text_of(template(name), {"person": person, **values})
    finally:
        _VIEW.reset(token)
    text = sub_path.in_page(page_times.in_zone(text, view.zone), sub_path.prefix_of(services_of(request).settings))
    error = view.form.error
    status = getattr(error, "operator_status", error.status) if error else 200
    return HTMLResponse(text.encode(errors="replace"), status, error.headers if error else None)


def _text_of(page: Template, values: dict[str, Any]) -> str:
    """Render a template and release its values at once.

    A context and its macros refer to each other, so ``Template.render`` leaves a whole fleet to the garbage collector.
    """
    context = page.new_context(values)
    try:
        return "".join(page.root_render_func(context))
    except Exception:  # noqa: BLE001  raised again, with the lines of the template
        TEMPLATES.handle_exception()
    finally:
        context.parent.clear()
        context.vars.clear()


# Macros find the request here, so that they are compiled once and not imported anew for each page.
_VIEW: ContextVar[View] = ContextVar("view")
TEMPLATES = Environment(
    loader=FileSystemLoader(sorted(Path(__file__).parents[1].glob("*/templates"))),
    autoescape=True,
    undefined=StrictUndefined,
    finalize=lambda value: "" if value is None else value,
    trim_blocks=True,
    lstrip_blocks=True,
    auto_reload=False,
)
TEMPLATES.filters.update(
    advice=lambda *parts: buttons.beside_buttons(Advice.of(*parts)),
    with_actions=Advice.restored,
    button_for=buttons.of,
    ago=lambda at: display.ago(at, _VIEW.get().now),
    local=lambda at, pattern="%Y-%m-%d %H:%M %Z": at.astimezone(_VIEW.get().zone).strftime(pattern),
    duration=display.duration,
    instant=display.instant,
    names=terms.names,
    number=display.number,
    noun=noun_for,
    plural=display.plural,
    short=display.short,
    short_digest=image_name.short,
    tone=display.tone,
    why_skipped=patch_facts.why_skipped,
    words=display.words,
    percent=units.percent,
    release=units.release,
    size=units.size,
)
TEMPLATES.globals.update(view=_VIEW.get, static=asset.url_of, menu_for=navigation.menu_for, version=__version__)
TEMPLATES.globals.update(Action=Action, node_url=node_url, terms=terms, schedule_words=schedule_words)
