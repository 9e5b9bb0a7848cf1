"""Each awk that a guest may have."""

from pathlib import Path

import pytest

from tests.support.shells import AWK_OF, awk_folder


@pytest.fixture(params=AWK_OF.values())
def awk(request: pytest.FixtureRequest) -> Path:
    """A folder in which "awk" is one of them, to stand first in PATH."""
    return awk_folder(request.param)
