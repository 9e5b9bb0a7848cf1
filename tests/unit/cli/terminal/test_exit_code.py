"""Which exit code an error has, for each program."""

import pytest

from nanny_ops import errors
from nanny_ops.cli.terminal.exit_code import AGENT, OPERATOR, exit_code


@pytest.mark.parametrize(
    ("error", "operator", "agent"),
    [
        (errors.SettingsError(), 2, 2),
        (errors.ValidationFailed(), 2, 1),
        (errors.NotSignedIn(), 3, 2),
        (errors.NotRegistered(), 1, 3),
        (errors.TokenExpired(), 3, 1),
        (errors.LoginFailed(), 3, 1),
        (errors.Forbidden(), 6, 1),
        (errors.AccessDenied(), 2, 6),
        (errors.Unreachable(), 1, 5),
        (errors.NotFound(), 1, 1),
    ],
)
def test_a_kind_of_error_has_its_code(error: errors.NannyError, operator: int, agent: int) -> None:
    assert (exit_code(error, OPERATOR), exit_code(error, AGENT)) == (operator, agent)
