"""What all pages share: sign-in, headers, compression, and errors as pages."""

import gzip
from dataclasses import dataclass
from datetime import datetime
from http import HTTPStatus
from typing import Annotated, Any
from urllib.parse import quote, unquote, urlencode

from fastapi import APIRouter, Depends, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import HTMLResponse, RedirectResponse
from fastapi.routing import APIRoute
from starlette.datastructures import FormData
from starlette.types import Receive, Scope, Send

from nanny_ops.control.accounts.principal import Person, Role
from nanny_ops.control.console import directory, freshness, navigation
from nanny_ops.control.console import store as console_store
from nanny_ops.control.console import view as console_view
from nanny_ops.control.console.asset import HEADERS
from nanny_ops.control.console.form import FormState, parse, refusal, sentence_of
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http import browser
from nanny_ops.control.http.admission import Handler, admitted
from nanny_ops.control.http.caller import person
from nanny_ops.control.losses import forms as losing_forms
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.state import State, state_of
from nanny_ops.errors import BadRequest, Forbidden, LoginFailed, NannyError, Unauthorized, ValidationFailed

__all__ = ["ANSWER", "QUESTION", "TEAM_COOKIE", "AsVisit", "Visit", "make_router", "parse", "visit_of"]

TEAM_COOKIE = "nanny_team"
#: The field in which a form has its own question, and the one that the page of the confirmation adds.
QUESTION, ANSWER = "_question", "_answer"
#: Fields of a form: a dry run has a checkbox for each package.
MAX_FIELDS = 10_000
HEADINGS = {400: "Invalid request", 403: "Not allowed", 404: "Not found", 413: "Too large", 422: "Invalid request"}


@dataclass(frozen=True)
class Visit:
    """A request of a signed-in person."""

    request: Request
    person: Person
    control: State
    now: datetime

    def render(self, template: str, /, **values: Any) -> HTMLResponse:
        """Return a page; its template also gets ``person`` and ``visit``."""
        return console_view.render(self.request, self.person, template, {"visit": self, **values})

    def require(self, role: Role) -> None:
        """Raise Forbidden unless the person has a role in some team, so that no form is filled in for nothing."""
        if not self.person.teams_as(role):
            raise Forbidden(f"This page needs the role '{role}'; ask an admin for it.")

    def redirect(self, url: str, notice: str = "") -> Response:
        """Go to a page, which shows the notice once."""
        if notice:
            console_view.set_notice(self.request, notice, getattr(self.request.state, "saved_copy", ""))
        return RedirectResponse(url, HTTPStatus.SEE_OTHER)

    def back(self, notice: str = "") -> Response:
        """Go to the page whose form was sent."""
        return self.redirect(self.request.state.origin or browser.HOME_PAGE, notice)


async def visit_of(request: Request) -> Visit:
    """Identify the person, in the team that they have chosen. Raises Unauthorized, and Forbidden for a forged form."""
    caller, control = await person(request), state_of(request)
    if (team := request.cookies.get(TEAM_COOKIE, "")) in caller.teams:
        caller = caller.within(team)
    request.state.visitor = caller
    shows_menu = request.method == "GET" and "text/html" in request.headers.get("accept", "")

    def read(tx: Tx) -> None:
        request.state.pauses = pause_store.of_teams(tx, caller.teams, control.clock())
        if shows_menu:
            request.state.in_use = console_store.in_use(tx, caller.teams, navigation.KINDS)

    await control.database.read(read)
    return Visit(request, caller, control, control.clock())


AsVisit = Annotated[Visit, Depends(visit_of)]


def make_router(prefix: str = "/console", *, public: bool = False) -> APIRouter:
    """Return a router for pages; unless it is public, each route needs a session and each change its CSRF token."""
    checks = [] if public else [Depends(visit_of)]
    return APIRouter(prefix=prefix, route_class=_PageRoute, include_in_schema=False, dependencies=checks)


class _PageRoute(APIRoute):
    def get_route_handler(self) -> Handler:
        endpoint = super().get_route_handler()

        async def handle(request: Request) -> Response:
            request.state.began, request.state.origin = state_of(request).clock(), ""
            try:
                # The form of an ended session names the page to return to after signing in.
                request = await admitted(request, self.path, strangers=True)
                await _prepare(request)
                response = await _ask_first(request) or await _carry_out(request, endpoint)
            except RequestValidationError as error:
                response = await _refuse(request, refusal(error.errors()))
            except NannyError as error:
                response = await _refuse(request, error)
            finally:
                await request.close()
            for name, value in HEADERS.items():
                response.headers.setdefault(name, value)
            return _compress(request, response)

        return handle


async def _prepare(request: Request) -> None:
    """Record the page that a form is from; refuse what cannot be stored."""
    if "\0" in request.scope["path"] or b"%00" in request.scope["query_string"]:
        raise BadRequest("The address contains a NUL character; remove it.")
    if request.method == "POST":
        sent = await request.form(max_fields=MAX_FIELDS, max_part_size=4 * 1024 * 1024)
        origin = browser.local_path(str(sent.get("_page", "")), "")
        request.state.origin = origin if origin.startswith(("/console", "/device")) else ""
        for name, value in sent.multi_items():
            if isinstance(value, str) and "\0" in value:
                raise ValidationFailed(f"{name[:64]}: contains a NUL character; remove it.", field=name)


async def _carry_out(request: Request, endpoint: Handler) -> Response:
    response = await endpoint(request)
    if request.method == "POST":
        freshness.remember(request, await request.form())
    return response


async def _ask_first(request: Request) -> Response | None:
    """Return the confirmation that a form still needs, or the form's page with its input if the answer was no."""
    if request.method != "POST":
        return None
    sent = await request.form()
    if freshness.ONCE in sent:
        if not request.scope["path"].startswith(browser.SIGN_IN_PAGE):
            await visit_of(request)  # only a signed-in person gets the form's page with the refusal
        freshness.require_new(request, sent)
    if not (losing_forms.find(request.scope["path"]) or any(name.startswith(QUESTION) for name in sent)):
        return None
    visit = await visit_of(request)
    if sent.get(ANSWER) == "no":
        request.state.refused = FormState(sent)
        return _FormRedisplay(request.state.origin) if request.state.origin else visit.back()
    page: Response | None = await request.app.state.confirmation(visit)
    return page


async def _refuse(request: Request, error: NannyError) -> Response:
    person = getattr(request.state, "visitor", None)
    if isinstance(error, Unauthorized) and not isinstance(error, LoginFailed):
        target = console_view.address_of(request) if request.method == "GET" else request.state.origin
        query = f"?{urlencode({'next': target})}" if target not in {"", browser.HOME_PAGE} else ""
        return RedirectResponse(browser.SIGN_IN_PAGE + query, HTTPStatus.SEE_OTHER)
    if person is None and error.details.get("disabled") and browser.session_token(request):
        browser.set_cookie(request, browser.host_cookie(request), "", 0)  # no page offers this person a sign-out
        return RedirectResponse(f"{browser.SIGN_IN_PAGE}?error=no_account", HTTPStatus.SEE_OTHER)
    # A forged form must not come back filled in, one click from being sent.
    if request.state.origin and (person is not None or request.scope["path"].startswith(browser.SIGN_IN_PAGE)):
        request.state.refused = FormState(await request.form(), error)
        return _FormRedisplay(request.state.origin)
    if person is not None and isinstance(error, ValidationFailed) and _is_filtered_page(request):
        request.state.refused = FormState(FormData([*request.query_params.multi_items()]), error, is_filter=True)
        return _FormRedisplay(quote(request.scope["path"]))
    status = getattr(error, "operator_status", error.status)
    heading = HEADINGS.get(status) or HTTPStatus(status).phrase.capitalize()
    values = {"heading": heading, "message": sentence_of(error), "status": status, "form_page": request.state.origin}
    page = console_view.render(request, person, "error.html", values)
    return HTMLResponse(page.body, status, error.headers)


def _is_filtered_page(request: Request) -> bool:
    """Return whether a page was requested with a query; a download must not be delivered without its filter."""
    listing = directory.LISTINGS.get(request.scope["endpoint"])
    return request.method == "GET" and bool(request.query_params and listing and listing.manual)


class _FormRedisplay(Response):
    """Answers a refused or declined form with the page that it came from."""

    def __init__(self, address: str) -> None:
        super().__init__()
        self._path, _, self._query = address.partition("?")

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        changed = {
            "method": "GET",
            "path": unquote(self._path),
            "query_string": self._query.encode(),
            "path_params": {},
        }
        await scope["app"].router({**scope, **changed}, receive, send)


def _compress(request: Request, response: Response) -> Response:
    """Compress a page, unless another site has caused the request and could learn from its size (BREACH)."""
    is_own = request.method == "GET" and request.headers.get("sec-fetch-site") not in {"cross-site", "same-site"}
    if is_own and isinstance(response, HTMLResponse) and "gzip" in request.headers.get("accept-encoding", ""):
        response.body = gzip.compress(response.body, 3)
        response.headers.update({"Content-Encoding": "gzip", "Content-Length": str(len(response.body))})
    return response
