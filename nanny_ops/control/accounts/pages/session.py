"""Sign in and out, and the preferences of a browser."""

from http import HTTPStatus
from typing import Annotated, Literal

from fastapi import Form, Query, Request, Response
from fastapi.responses import RedirectResponse

from nanny_ops.control.accounts.api import second_factor as second_factor_api
from nanny_ops.control.accounts.api.user import check_code, check_password, set_session_cookie, sign_out_browser
from nanny_ops.control.accounts.pages.second_factor import ask_for_code
from nanny_ops.control.console import view as console_view
from nanny_ops.control.console.page import TEAM_COOKIE, AsVisit, make_router
from nanny_ops.control.http import browser
from nanny_ops.control.state import state_of
from nanny_ops.errors import CodeRequired, SecondFactorMissing

router = make_router(public=True)
YEAR = 365 * 86_400


@router.get("/sign-in")
async def show_sign_in(request: Request, target: Annotated[str, Query(alias="next")] = "", error: str = "") -> Response:
    """Offer the password form, and the identity provider if there is one."""
    control = state_of(request)
    settings, sealed = control.settings, request.cookies.get(browser.CAUSE, "") if error == "server_error" else ""
    cause = control.sessions.keyring.decrypt(browser.CAUSE, sealed, control.clock(), browser.CAUSE_LIFETIME)
    values = {
        "target": browser.local_path(target),
        "has_provider": bool(settings.oidc_client_id),
        "refusal": cause["message"] if cause else browser.SIGN_IN_ERRORS.get(error),
        "address": (settings.public_url or str(request.base_url)).rstrip("/"),
    }
    return console_view.render(request, None, "session.html", values)


@router.post("/sign-in")
async def sign_in(
    request: Request,
    email: Annotated[str, Form(max_length=255)],
    password: Annotated[str, Form(max_length=1024)],
    target: Annotated[str, Form(alias="next")] = "",
) -> Response:
    """Check a password and go to the page that was asked for, or first to that of the second factor."""
    browser.check_origin(request)
    pending, target = await check_password(request, email.strip(), password), browser.local_path(target)
    try:
        await check_code(request, pending, "")
    except CodeRequired:
        return ask_for_code(request, pending, target)
    except SecondFactorMissing:
        return ask_for_code(request, await second_factor_api.with_new_key(state_of(request), pending), target)
    set_session_cookie(request, pending.user_id, pending.at)
    return RedirectResponse(target, HTTPStatus.SEE_OTHER)


@router.post("/sign-out")
async def sign_out(visit: AsVisit) -> Response:
    """Revoke the session."""
    await sign_out_browser(visit.request)
    return visit.redirect(browser.SIGN_IN_PAGE)


@router.post("/theme")
async def set_theme(visit: AsVisit, theme: Annotated[Literal["system", "light", "dark"], Form()]) -> Response:
    """Choose the colors."""
    browser.set_cookie(visit.request, console_view.THEME_COOKIE, theme, YEAR)
    return visit.back()


@router.post("/scope")
async def set_scope(visit: AsVisit, scope: Annotated[str, Form()] = "") -> Response:
    """Show one of the person's teams, or all."""
    browser.set_cookie(visit.request, TEAM_COOKIE, scope if scope in visit.person.team_names else "", YEAR)
    return visit.redirect(browser.HOME_PAGE)
