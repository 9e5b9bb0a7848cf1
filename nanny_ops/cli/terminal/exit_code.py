"""The exit codes of ``nanny-ops`` and ``nanny-agent``; docs/reference/cli.md explains them.

A code that scripts may know keeps its meaning, so 4 is not the same for both programs, and a control plane that cannot
be reached is 5 for the agent alone.
"""

from nanny_ops.errors import (
    AccessDenied,
    AgentRevoked,
    BadRequest,
    ExpiredToken,
    Forbidden,
    IdentityRefused,
    LoginFailed,
    NannyError,
    NotRegistered,
    NotSignedIn,
    SettingsError,
    Unauthorized,
    Unreachable,
)

DONE, FAILED, USAGE, NO_IDENTITY, REFUSED, INTERRUPTED = 0, 1, 2, 3, 6, 130
#: Only of ``nanny-ops db backup``: the database is missing or empty, so installers go on without a backup.
NO_DATA = 4
#: Only of ``nanny-agent leave``: the node has left, but the control plane has not confirmed the revocation.
NOT_REVOKED = 7
#: The first matching kind of error applies; everything else is FAILED.
Codes = tuple[tuple[type[NannyError], int], ...]
OPERATOR: Codes = (
    (NotSignedIn, NO_IDENTITY),
    (SettingsError, USAGE),
    (LoginFailed, NO_IDENTITY),
    (Unauthorized, NO_IDENTITY),
    (Forbidden, REFUSED),
    (BadRequest, USAGE),
)
AGENT: Codes = (
    (SettingsError, USAGE),
    (NotRegistered, NO_IDENTITY),
    (AgentRevoked, 4),
    (IdentityRefused, 4),
    (Unreachable, 5),
    (AccessDenied, REFUSED),
    (ExpiredToken, REFUSED),
)


def exit_code(error: NannyError, codes: Codes) -> int:
    """Return the exit code of an error."""
    return next((code for kind, code in codes if isinstance(error, kind)), FAILED)
