"""Redirect browsers from ``/`` to the console; other clients get status 404."""

from fastapi import Request
from fastapi.responses import RedirectResponse

from nanny_ops.control.http.browser import HOME_PAGE
from nanny_ops.control.http.router import Router
from nanny_ops.errors import NotFound

router = Router()


@router.get("/", include_in_schema=False)
async def page(request: Request) -> RedirectResponse:
    """Redirect clients that prefer HTML."""
    if not prefers_html(request.headers.get("accept", "")):
        raise NotFound("There is nothing at /. The API is described at /openapi.json.")
    return RedirectResponse(HOME_PAGE, headers={"Vary": "Accept"})


def prefers_html(accept: str) -> bool:
    """Check if a header ``Accept`` names HTML, and not JSON before it; ``*/*`` alone is a program such as curl."""
    weights: dict[str, float] = {}
    for media_type in accept.lower().split(","):
        kind, *parameters = (part.strip() for part in media_type.split(";"))
        given = next((part[2:] for part in parameters if part.startswith("q=")), "1")
        weights.setdefault(kind, _weight(given))
    page, data = weights.get("text/html", 0.0), weights.get("application/json", 0.0)
    return page > data or (
        page == data > 0 and list(weights).index("text/html") < list(weights).index("application/json")
    )


def _weight(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return 0.0
