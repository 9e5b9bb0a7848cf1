"""The second step of a sign-in, and one's own second factor."""

from http import HTTPStatus
from typing import Annotated
from urllib.parse import urlencode

from fastapi import Form, Query, Request, Response
from fastapi.responses import RedirectResponse

from nanny_ops.control.accounts import second_factor
from nanny_ops.control.accounts.api import second_factor as second_factor_api
from nanny_ops.control.accounts.api.user import check_code, check_password, set_session_cookie
from nanny_ops.control.accounts.second_factor import PENDING_LIFETIME, Pending
from nanny_ops.control.console import directory, freshness
from nanny_ops.control.console import view as console_view
from nanny_ops.control.console.form import FormState
from nanny_ops.control.console.form_values import read_record
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.http import browser
from nanny_ops.control.http.limit import admit
from nanny_ops.control.state import state_of
from nanny_ops.control.support.limit import LOGIN
from nanny_ops.errors import Forbidden, LoginFailed, TokenExpired

router = make_router(public=True)
#: The cookie that holds a sign-in between the password and the code; it opens nothing else.
COOKIE = "nanny_second_factor"
CODE_PAGE, ACCOUNT_PAGE = f"{browser.SIGN_IN_PAGE}/code", "/console/account"
#: Light modules around a QR code, as its standard asks.
QUIET_ZONE = 4


def ask_for_code(request: Request, pending: Pending, target: str) -> Response:
    """Go to the page that asks for a code, or that sets up the key of the sign-in."""
    control = state_of(request)
    sealed = pending.sealed(control.sessions.keyring, control.clock())
    browser.set_cookie(request, browser.host_cookie(request, COOKIE), sealed, PENDING_LIFETIME)
    return RedirectResponse(f"{CODE_PAGE}?{urlencode({'next': target})}", HTTPStatus.SEE_OTHER)


@router.get("/sign-in/code")
async def show_code_form(request: Request, target: Annotated[str, Query(alias="next")] = "") -> Response:
    """Ask for a code; for a new factor, show its key first."""
    control, target = state_of(request), browser.local_path(target)
    try:
        pending = _pending(request)
    except TokenExpired:
        return _after_setup(request) if _is_sent_again(request) else _begin_again(target)
    if not pending.key:
        return console_view.render(request, None, "second_factor_code.html", {"target": target})
    key = second_factor.to_response(pending, control.sessions.keyring, control.clock())
    is_required = control.settings.second_factor == "required"
    values = {"target": target, "key": key.key, "required": is_required, **_qr_code(key.uri)}
    return console_view.render(request, None, "second_factor_setup.html", values)


@router.post("/sign-in/code")
async def send_code(
    request: Request, code: Annotated[str, Form(max_length=64)], target: Annotated[str, Form(alias="next")] = ""
) -> Response:
    """Finish a sign-in. For a new factor the response itself shows the recovery codes, so that they are in no URL."""
    browser.check_origin(request)
    control, target = state_of(request), browser.local_path(target)
    now, codes = control.clock(), []
    try:
        pending = _pending(request)
        if pending.key:
            codes = await second_factor_api.confirm(request, pending, code, now)
        else:
            admit(request.scope, control.limits.hit(LOGIN, "login-code", pending.user_id))
            if await check_code(request, pending, code) == "recovery_code" and target == browser.HOME_PAGE:
                target = ACCOUNT_PAGE  # it says how many are left, and replaces a lost app
    except TokenExpired:
        return _begin_again(target)
    set_session_cookie(request, pending.user_id, now)
    browser.set_cookie(request, browser.host_cookie(request, COOKIE), "", 0)
    if codes:
        return console_view.render(request, None, "recovery_codes.html", {"codes": codes, "target": target})
    return RedirectResponse(target, HTTPStatus.SEE_OTHER)


@router.post("/account/second-factor")
@directory.action("Set up a second factor", ACCOUNT_PAGE, role="viewer", also="2fa mfa totp authenticator")
async def begin_setup(visit: AsVisit, password: Annotated[str, Form(max_length=1024)]) -> Response:
    """Check the password, and go to the page with a new key."""
    try:
        pending = await check_password(visit.request, visit.person.email, password)
    except LoginFailed:
        raise Forbidden("The password is wrong.", field="password") from None
    return ask_for_code(visit.request, await second_factor_api.with_new_key(visit.control, pending), ACCOUNT_PAGE)


@router.post("/account/second-factor/recovery-codes")
@directory.action("Create new recovery codes", ACCOUNT_PAGE, role="viewer", also="2fa mfa totp")
async def renew_recovery_codes(visit: AsVisit) -> Response:
    """Replace the recovery codes and show the new ones."""
    body = await read_record(visit, second_factor_api.SecondFactorCode, "code")
    renewed = await second_factor_api.renew_recovery_codes(visit.request, body, visit.person)
    values = {"codes": renewed.recovery_codes, "target": ACCOUNT_PAGE}
    return console_view.render(visit.request, None, "recovery_codes.html", values)


@router.post("/account/second-factor/remove")
@directory.action("Remove your second factor", ACCOUNT_PAGE, role="viewer", also="2fa mfa totp authenticator")
async def remove_second_factor(visit: AsVisit) -> Response:
    """Remove the second factor."""
    body = await read_record(visit, second_factor_api.SecondFactorCode, "code")
    await second_factor_api.remove_second_factor(visit.request, body, visit.person)
    return visit.redirect(ACCOUNT_PAGE, "The second factor is removed.")


def _pending(request: Request) -> Pending:
    control, sealed = state_of(request), request.cookies.get(browser.host_cookie(request, COOKIE), "")
    return Pending.read(control.sessions.keyring, sealed, control.clock())


def _is_sent_again(request: Request) -> bool:
    refused: FormState | None = getattr(request.state, "refused", None)
    return refused is not None and freshness.was_carried_out(request, refused.sent)


def _after_setup(request: Request) -> Response:
    notice = "The second factor is on. Recovery codes are shown only once; if you lost them, create new ones."
    console_view.set_notice(request, notice)
    return RedirectResponse(ACCOUNT_PAGE, HTTPStatus.SEE_OTHER)


def _begin_again(target: str) -> Response:
    query = urlencode({"error": "expired", "next": target})
    return RedirectResponse(f"{browser.SIGN_IN_PAGE}?{query}", HTTPStatus.SEE_OTHER)


def _qr_code(text: str) -> dict[str, object]:
    """Return the width and the SVG path of a QR code. It is drawn in the page, so that the key is in no URL."""
    import segno  # only for those who set up a second factor

    rows = list(segno.make_qr(text, error="M").matrix_iter(border=QUIET_ZONE))
    path = "".join(f"M{x} {y}h1v1h-1z" for y, row in enumerate(rows) for x, is_dark in enumerate(row) if is_dark)
    return {"width": len(rows), "path": path}
