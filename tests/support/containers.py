"""What tests with real containers need."""

import pytest

from nanny_ops.lab.guests import lxc


def need_real_containers() -> None:
    """Skip where LXC or root is missing; with CI=true that is a failure."""
    if missing := lxc.missing():
        reason = " ".join(missing)
        pytest.skip(reason)
