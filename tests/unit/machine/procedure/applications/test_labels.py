"""Which labels of a container keep patches from updating it."""

import pytest

from nanny_ops.machine.procedure.applications import labels


@pytest.mark.parametrize(
    ("own", "watchtower", "monitor_only", "why"),
    [
        ("", "", "", ""),
        ("false", "true", "", "label"),
        ("flase", "", "", "label"),
        ("true", "false", "true", ""),
        ("", "False", "", "watchtower_label"),
        ("", "0", "true", "watchtower_label"),
        ("", "true", "TRUE", "monitor_only"),
        ("", "true", "false", ""),
    ],
)
def test_our_label_goes_before_those_of_watchtower(own: str, watchtower: str, monitor_only: str, why: str) -> None:
    assert labels.opt_out(own, watchtower, monitor_only) == why
