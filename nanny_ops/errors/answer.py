"""Errors that become HTTP responses; each has its status."""

from typing import ClassVar

from nanny_ops.errors.root import NannyError


class BadRequest(NannyError):
    """The request is invalid."""

    code = "bad_request"
    operator_code = "BAD_REQUEST"
    status = 400
    severity = "low"


class ValidationFailed(BadRequest):
    """A field of the request has an invalid value."""

    code = "validation_error"
    operator_code = "VALIDATION_ERROR"
    operator_status: ClassVar[int] = 422


class UnknownChannel(BadRequest):
    """This channel does not exist."""

    code = "unknown_channel"


class UnknownAction(BadRequest):
    """This action does not exist."""

    code = "unknown_action"


class NoScriptForTarget(BadRequest):
    """No built-in script supports this target; choose one with script_id."""

    code = "no_script_for_target"


class OperationMismatch(BadRequest):
    """The task ID in the results differs from the one in the URL."""

    code = "operation_mismatch"


class AuthorizationPending(BadRequest):
    """The code has not been approved yet."""

    code = "authorization_pending"


class SlowDown(BadRequest):
    """Polling too fast; wait five seconds longer between polls."""

    code = "slow_down"


class ExpiredToken(BadRequest):
    """The code has expired; start again."""

    code = "expired_token"


class AccessDenied(BadRequest):
    """A person denied this request."""

    code = "access_denied"


class InvalidGrant(BadRequest):
    """The code is unknown or already used."""

    code = "invalid_grant"


class Unauthorized(NannyError):
    """Sign in first."""

    code = "unauthorized"
    operator_code = "AUTH_FAILED"
    status = 401

    @property
    def headers(self) -> dict[str, str]:
        """Return the authentication scheme, as RFC 6750 requires."""
        return {"WWW-Authenticate": f'Bearer error="{self.code}"' if self.code != "unauthorized" else "Bearer"}


class PasswordRequired(Unauthorized):
    """Send a token with the scope read, as a bearer token or as the password of HTTP Basic."""

    code = "password_required"

    @property
    def headers(self) -> dict[str, str]:
        """Return the challenge that makes calendar programs prompt for a password."""
        return {"WWW-Authenticate": 'Basic realm="nanny-ops"'}


class TokenMissing(Unauthorized):
    """The Authorization header is missing; send 'Authorization: Bearer <token>'."""


class TokenMalformed(Unauthorized):
    """The Authorization header is not of the form 'Bearer <token>'."""

    code = "invalid_token"
    operator_code = "AUTH_TOKEN_INVALID"


class TokenInvalid(Unauthorized):
    """The token is unknown, or not valid for this request."""

    code = "invalid_token"
    operator_code = "AUTH_TOKEN_INVALID"


class TokenExpired(Unauthorized):
    """The token has expired; refresh it or sign in again."""

    code = "token_expired"
    operator_code = "AUTH_TOKEN_EXPIRED"


class LoginFailed(Unauthorized):
    """E-mail or password is wrong."""

    code = "login_failed"


class CodeRequired(LoginFailed):
    """This account has a second factor; send the code of its authenticator app, or a recovery code, as 'code'."""

    code = "code_required"
    operator_code = "AUTH_CODE_REQUIRED"


class CodeRefused(LoginFailed):
    """The code is wrong, or was used already."""

    code = "code_refused"
    operator_code = "AUTH_CODE_REFUSED"


class SecondFactorMissing(LoginFailed):
    """Every account here needs a second factor; sign in to the console or run 'nanny-ops login' to set one up."""

    code = "second_factor_missing"
    operator_code = "AUTH_SECOND_FACTOR_MISSING"


class Forbidden(NannyError):
    """You have no permission for this."""

    code = "forbidden"
    operator_code = "AUTH_UNAUTHORIZED"
    status = 403


class AgentRevoked(Forbidden):
    """This agent was revoked; enroll it again to use it."""

    code = "agent_revoked"


class NotFound(NannyError):
    """Not found."""

    code = "not_found"
    operator_code = "DB_RECORD_NOT_FOUND"
    status = 404
    severity = "low"


class MethodNotAllowed(NannyError):
    """This URL does not support that method."""

    code = "method_not_allowed"
    operator_code = "METHOD_NOT_ALLOWED"
    status = 405
    severity = "low"


class BodyLate(NannyError):
    """The body of the request did not arrive in time."""

    code = "request_timeout"
    operator_code = "REQUEST_TIMEOUT"
    status = 408
    severity = "low"


class Conflict(NannyError):
    """This is not possible in the current state."""

    code = "conflict"
    operator_code = "CONFLICT"
    status = 409


class Fenced(Conflict):
    """Another process holds the lease of this task; only that process may report its result."""

    code = "fenced"


class TooLarge(NannyError):
    """The request is larger than allowed."""

    code = "too_large"
    operator_code = "PAYLOAD_TOO_LARGE"
    status = 413


class Later(NannyError):
    """Not possible now; try again after the time in Retry-After."""

    code = "later"
    operator_code = "CONFLICT"
    status = 423
    severity = "low"

    @property
    def headers(self) -> dict[str, str]:
        """Return how many seconds to wait."""
        return {"Retry-After": str(self.details.get("retry_after", 15))}


class TargetBusy(Later):
    """Another task is running on this target."""

    code = "target_busy"


class LeaseHeld(Later):
    """This task was already started under another claim, and is never started twice."""

    code = "lease_held"


class RateLimited(NannyError):
    """Too many requests; wait and try again."""

    code = "rate_limited"
    operator_code = "RATE_LIMIT_EXCEEDED"
    status = 429

    @property
    def headers(self) -> dict[str, str]:
        """Return how many seconds to wait."""
        return {"Retry-After": str(self.details.get("retry_after", 1))}


class Internal(NannyError):
    """Internal error; see the log of the control plane."""

    severity = "high"


class Unavailable(NannyError):
    """Not ready; try again shortly."""

    code = "unavailable"
    operator_code = "SERVICE_UNAVAILABLE"
    status = 503

    @property
    def headers(self) -> dict[str, str]:
        """Return how many seconds to wait."""
        return {"Retry-After": str(self.details.get("retry_after", 5))}


class NotConfigured(Unavailable):
    """This feature is not configured on this control plane."""

    code = "not_configured"
