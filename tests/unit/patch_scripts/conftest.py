"""Each awk that a guest may have, and a system with dpkg."""

from pathlib import Path

import pytest

from tests.support.shells import AWK_OF, awk_folder
from tests.unit.patch_scripts.dpkg_system import System


@pytest.fixture(params=AWK_OF.values())
def awk(request: pytest.FixtureRequest) -> Path:
    """A folder in which "awk" is one of them, to stand first in PATH."""
    return awk_folder(request.param)


@pytest.fixture
def system(tmp_path: Path) -> System:
    return System(tmp_path)
