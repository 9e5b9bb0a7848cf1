"""Request limits in responses: three headers, which the middleware writes, and status 429."""

from starlette.types import Scope

from nanny_ops.control.support.limit import Quota
from nanny_ops.errors import RateLimited


def admit(scope: Scope, quota: Quota | None) -> None:
    """Add the headers of the tightest limit to the response. Raises RateLimited."""
    reported: Quota | None = scope["state"].get("quota")
    if reported is None or (quota is not None and quota.remaining <= reported.remaining):
        add_quota_headers(scope, quota)
    if (refused := refusal(quota)) is not None:
        raise refused


def add_quota_headers(scope: Scope, quota: Quota | None) -> None:
    """Add the headers of a limit to the response, whatever its status."""
    if quota is not None:
        scope["state"]["quota"] = quota


def refusal(quota: Quota | None) -> RateLimited | None:
    """Return the error to raise if the limit is exceeded, else None."""
    return RateLimited(retry_after=quota.seconds) if quota is not None and quota.wait else None
