"""Browsers: cookies, origins, and protection against cross-site request forgery (CSRF)."""

import hashlib
import hmac
from urllib.parse import urlsplit

from starlette.requests import HTTPConnection, Request

from nanny_ops.control.settings import Settings, is_loopback, origin_of
from nanny_ops.errors import Forbidden

CSRF_FIELD, CSRF_HEADER = "csrf", "X-CSRF-Token"
SAFE_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})
FORMS = ("application/x-www-form-urlencoded", "multipart/form-data")
HOME_PAGE, SIGN_IN_PAGE = "/console", "/console/sign-in"
#: Messages by the ``error`` of the sign-in page. A link carries only the code, so it cannot put its own text there.
SIGN_IN_ERRORS = {
    "access_denied": "The identity provider did not sign you in. Try again, or use your password.",
    "no_email": "The identity provider has sent no e-mail address. Your account there needs one, and the provider "
    "must put it into the claim 'email'.",
    "unverified_email": "The identity provider does not mark your e-mail address as verified. Verify it there. Entra "
    "ID, Authentik and Keycloak often mark no address so: if users cannot choose theirs, an admin can set "
    "oidc_trust_email = true.",
    "unmanaged_account": "This Google account is not managed by a domain in oidc_signup_domains. Choose the account "
    "of your organization, or ask an admin for an account.",
    "server_error": "Single sign-on has failed. Try again, or use your password.",
    "expired": "The time for the code has run out, or the account was changed meanwhile. Sign in again.",
    "no_account": "There is no enabled account for this identity. Ask an admin for one.",
}
#: The cookie that carries the cause of ``server_error`` to the sign-in page, encrypted, and its seconds.
CAUSE, CAUSE_LIFETIME = "nanny_sign_in_cause", 120


def host_cookie(request: HTTPConnection, name: str = "nanny_session") -> str:
    """Return a cookie's full name; with TLS it has the prefix that keeps sibling domains from setting it."""
    return f"__Host-{name}" if is_secure(request) else name


def is_secure(request: HTTPConnection) -> bool:
    """Return whether the browser uses TLS, to this process or to a proxy."""
    public = origin_of(_settings(request).public_url)
    return request.scope.get("scheme") in {"https", "wss"} or public == f"https://{request.headers.get('host')}"


def set_cookie(request: Request, name: str, value: str, seconds: int, path: str = "/", same_site: str = "Lax") -> None:
    """Add an HttpOnly cookie to the response, whatever its status; 0 seconds delete the cookie."""
    line = f"{name}={value}; HttpOnly; Max-Age={seconds}; Path={path}; SameSite={same_site}"
    secure = "; Secure" if is_secure(request) else ""
    request.scope["state"].setdefault("headers", []).append((b"set-cookie", (line + secure).encode()))


def session_token(request: Request) -> str:
    """Return the token in the session cookie, or an empty string."""
    return request.cookies.get(host_cookie(request), "") if "cookie" in request.headers else ""


def csrf_token(request: Request) -> str:
    """Return the token that forms of this session must send; it does not reveal the cookie."""
    return hmac.new(session_token(request).encode(), b"csrf", hashlib.sha256).hexdigest()


async def check_csrf(request: Request) -> None:
    """Raise Forbidden unless a request with the session cookie comes from a page of this control plane."""
    check_origin(request)
    kind = request.headers.get("content-type", "").lower()
    if request.headers.get("sec-fetch-site") == "same-origin" and kind.startswith("application/json"):
        return  # only a script of this origin can send both
    sent = request.headers.get(CSRF_HEADER, "")
    if not sent and kind.startswith(FORMS) and getattr(request.state, "is_admitted", False):  # else it has no limit
        sent = str((await request.form()).get(CSRF_FIELD, ""))
    if not (sent.isascii() and hmac.compare_digest(sent, csrf_token(request))):
        raise Forbidden("The CSRF token is missing or belongs to another session. Reload the page and try again.")


def check_origin(request: Request) -> None:
    """Raise Forbidden if a browser reports that the request comes from another origin."""
    site, origin = request.headers.get("sec-fetch-site"), request.headers.get("origin")
    if not (site in {"same-origin", "none"} if site else origin is None or is_own_origin(request, origin)):
        raise Forbidden("This request comes from another site. Open the console and try again there.")


def is_own_origin(request: HTTPConnection, origin: str) -> bool:
    """Return whether an origin is that of the request itself or of ``public_url``."""
    own = f"{'https' if is_secure(request) else 'http'}://{request.headers.get('host', '')}"
    return origin_of(origin) in {origin_of(own), origin_of(_settings(request).public_url)} - {""}


def host_of(url: str) -> str:
    """Return the host of an HTTP URL, or an empty string."""
    try:
        return urlsplit(origin_of(url)).hostname or ""
    except ValueError:  # brackets without an IPv6 address
        return ""


def is_local(request: HTTPConnection) -> bool:
    """Return whether a request comes from this machine, and neither through a proxy nor by DNS rebinding."""
    settings = _settings(request)
    if settings.behind_proxy or settings.trusted_proxies:
        return False
    if "x-forwarded-for" in request.headers or "forwarded" in request.headers:
        return False
    host = host_of(f"http://{request.headers.get('host', '')}")
    return request.client is not None and is_loopback(request.client.host) and is_loopback(host)


def local_path(target: str, default: str = HOME_PAGE) -> str:
    """Return a redirect's target if it is a path of this site, else the default."""
    is_local = target.startswith("/") and not target.startswith("//") and "\\" not in target and target.isprintable()
    return target if is_local else default


def _settings(request: HTTPConnection) -> Settings:
    settings: Settings = request.app.state.control.settings
    return settings
