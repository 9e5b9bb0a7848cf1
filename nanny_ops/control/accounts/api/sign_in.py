"""Sign-in without a password: single sign-on by OpenID Connect, and the development login."""

import hmac
from dataclasses import asdict
from typing import Annotated, Any
from urllib.parse import urlencode

import structlog
from fastapi import APIRouter, Depends, Query, Request, Response
from fastapi.responses import RedirectResponse
from pydantic import BaseModel, Field

from nanny_ops.control.accounts import identity as account_identity
from nanny_ops.control.accounts import oidc, sessions
from nanny_ops.control.accounts.api.user import set_session_cookie
from nanny_ops.control.http import browser
from nanny_ops.control.http.access import LIMITED_BY_ADDRESS
from nanny_ops.control.http.admission import Handler, Route
from nanny_ops.control.http.caller import Peer, set_caller
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.router import Router
from nanny_ops.control.http.start_page import prefers_html
from nanny_ops.control.settings import is_loopback, origin_of
from nanny_ops.control.state import Control, state_of
from nanny_ops.control.support.limit import LOGIN
from nanny_ops.errors import BadRequest, Forbidden, NannyError, ServiceFailed, ValidationFailed
from nanny_ops.protocol.user import SessionTokens

log = structlog.get_logger()
router = Router(prefix="/api/auth", tags=["people"])
#: The cookie that holds a sign-in while the browser is at the provider, and the seconds that this may take.
ATTEMPT, ATTEMPT_LIFETIME = "nanny_sign_in", 600
#: The other errors of an authorization response (RFC 6749, section 4.1.2.1).
OAUTH_ERRORS = frozenset({
    "invalid_request", "invalid_scope", "server_error", "temporarily_unavailable", "unauthorized_client",
    "unsupported_response_type",
})  # fmt: skip
Parameter = Annotated[str, Query(max_length=4096)]


class AuthEndpoints(BaseModel):
    """Paths for signing in and out."""

    login: str = "/api/auth/login"
    logout: str = "/api/auth/logout"
    callback: str = "/api/auth/callback"
    token: str = "/api/auth/token"  # noqa: S105  a path
    user: str = "/api/users/me"
    dev_login: str = "/api/auth/dev_login"


class AuthConfig(BaseModel):
    """How to sign in; ``google_client_id`` is the client ID at any provider, and empty without single sign-on."""

    development_mode: bool
    google_client_id: str
    endpoints: AuthEndpoints
    authorized_javascript_origins: list[str]
    authorized_redirect_uris: list[str]


class DeveloperLogin(BaseModel):
    """The account to sign in as."""

    email: str = Field(min_length=3, max_length=255, examples=["dev@example.com"])


async def _count_attempt(request: Request, control: Control, peer: Peer) -> None:
    admit(request.scope, control.limits.hit(LOGIN, "login-address", peer))
    set_caller(request, None)


async def _only_in_development(request: Request, control: Control) -> None:
    settings = control.settings
    if settings.environment != "development" or not is_loopback(settings.host) or not browser.is_local(request):
        raise Forbidden("This needs environment = development, and a control plane on loopback without a proxy.")


@router.get("/config", dependencies=[LIMITED_BY_ADDRESS], responses={429: {"description": "Too often"}})
async def get_auth_config(request: Request, control: Control) -> AuthConfig:
    """Return how to sign in; a browser starts single sign-on with GET on ``endpoints.login``."""
    return AuthConfig(
        development_mode=control.settings.environment == "development",
        google_client_id=control.settings.oidc_client_id,
        endpoints=AuthEndpoints(),
        authorized_javascript_origins=control.settings.origins,
        authorized_redirect_uris=[_redirect_uri(request)],
    )


@router.post(
    "/dev_login",
    response_model=SessionTokens,
    dependencies=[Depends(_count_attempt), Depends(_only_in_development)],
    responses={403: {"description": "Not in development, or not on loopback"}},
)
async def login_as_developer(body: DeveloperLogin, control: Control) -> dict[str, Any]:
    """Sign in without a password, in development only; an unknown address becomes an operator."""
    user = await control.database.write(lambda tx: account_identity.sign_in_developer(tx, body.email, control.clock()))
    return sessions.begin(control.sessions.keyring, user.id, control.clock())


class _NavigatedRoute(Route):
    """A route that a browser navigates to: it gets an error as a page, where a program gets JSON."""

    def get_route_handler(self) -> Handler:
        endpoint = super().get_route_handler()

        async def handle(request: Request) -> Response:
            request.state.target = ""
            try:
                return await endpoint(request)
            except NannyError as error:
                log.warning("single sign-on failed", reason=error.message)
                if not prefers_html(request.headers.get("accept", "")):
                    raise
                control, message = state_of(request), f"Single sign-on has failed. {error.message}"[:600]
                cause = control.sessions.keyring.encrypt(browser.CAUSE, {"message": message}, control.clock())
                browser.set_cookie(request, browser.CAUSE, cause, browser.CAUSE_LIFETIME)
                return _refuse(request.state.target, "server_error", message)

        return handle


# A client that is generated from the OpenAPI document has no use for these.
navigated = APIRouter(prefix=router.prefix, route_class=_NavigatedRoute, include_in_schema=False)


@navigated.get("/login", dependencies=[LIMITED_BY_ADDRESS])
async def start_single_sign_on(
    request: Request, control: Control, target: Annotated[str, Query(alias="next", max_length=2000)] = ""
) -> RedirectResponse:
    """Redirect to the provider; ``next`` is a path of the console, or a URL of an authorized origin."""
    if browser.local_path(target, "") != target and origin_of(target) not in control.settings.origins:
        raise ValidationFailed("next: give a path of this site, or a URL of an authorized origin.", field="next")
    request.state.target = target
    attempt = oidc.Attempt(_redirect_uri(request), target)
    url = await oidc.authorization_url(control.settings, attempt)
    cookie = control.sessions.keyring.encrypt(ATTEMPT, asdict(attempt), control.clock())
    browser.set_cookie(request, browser.host_cookie(request, ATTEMPT), cookie, ATTEMPT_LIFETIME)
    return RedirectResponse(url, 302)


@navigated.get("/callback", dependencies=[Depends(_count_attempt)])
async def finish_single_sign_on(
    request: Request,
    control: Control,
    code: Parameter = "",
    state: Parameter = "",
    error: Parameter = "",
    error_description: Parameter = "",
) -> RedirectResponse:
    """Handle the provider's response, and redirect to ``next`` with a session or an error."""
    now, cookie = control.clock(), browser.host_cookie(request, ATTEMPT)
    kept = control.sessions.keyring.decrypt(ATTEMPT, request.cookies.get(cookie, ""), now, ATTEMPT_LIFETIME)
    request.state.target = kept["target"] if kept else ""
    is_own = kept is not None and hmac.compare_digest(state.encode(), kept["state"].encode())
    if error:  # nothing is granted, so it does not matter that some providers omit the state
        said = _provider_error(error, error_description, is_own=is_own)
        if said and not origin_of(request.state.target) and prefers_html(request.headers.get("accept", "")):
            raise ServiceFailed(f"{oidc.NAME} answered '{said}'.")
        return _refuse(request.state.target, "access_denied")
    if kept is None or not code or not is_own:
        raise BadRequest(
            f"This sign-in has expired or began elsewhere; start again at {_site(request)}{browser.SIGN_IN_PAGE}."
        )
    browser.set_cookie(request, cookie, "", 0)
    attempt = oidc.Attempt(**kept)
    identity = await oidc.identify(control.settings, attempt, code, now)
    user = await control.database.write(lambda tx: account_identity.sign_in(tx, control.settings, identity, now))
    if isinstance(user, str):
        return _refuse(attempt.target, user)
    tokens = sessions.begin(control.sessions.keyring, user.id, now, by_provider=True)
    set_session_cookie(request, user.id, now, control.sessions.keyring.read_access(tokens["access_token"], now).jti)
    if attempt.target.startswith("/"):  # the console needs only the cookie
        return RedirectResponse(attempt.target, 302)
    del tokens["refresh_token"]  # it would stay valid in the browser's history for weeks
    return _with_fragment(attempt.target or browser.HOME_PAGE, tokens)


def _provider_error(code: str, description: str, *, is_own: bool) -> str:
    """Return what the provider says beyond a plain refusal. Without the state, anybody's link could carry a text."""
    if is_own and description:
        return " ".join(f"{code}: {description}".split())[:400]
    return code[:64] if code != "access_denied" and (is_own or code in OAUTH_ERRORS) else ""


def _refuse(target: str, code: str, message: str = "") -> RedirectResponse:
    if origin_of(target):
        return _with_fragment(target, {"error": code, "error_description": message or browser.SIGN_IN_ERRORS[code]})
    query = {"error": code} | ({"next": target} if target not in {"", browser.HOME_PAGE} else {})
    return RedirectResponse(f"{browser.SIGN_IN_PAGE}?{urlencode(query)}", 302)


def _with_fragment(target: str, values: dict[str, Any]) -> RedirectResponse:
    """Redirect with values in the fragment, which reaches no server's log."""
    return RedirectResponse(f"{target.partition('#')[0]}#{urlencode(values)}", 302)


def _site(request: Request) -> str:
    return (state_of(request).settings.public_url or str(request.base_url)).rstrip("/")


def _redirect_uri(request: Request) -> str:
    return f"{_site(request)}/api/auth/callback"
