"""Each awk that a guest may have."""

import shutil
from pathlib import Path

import pytest

from tests.unit.patch_scripts.apt_parts import AWKS


@pytest.fixture(params=AWKS)
def awk(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A folder in which "awk" is one of them, to stand first in PATH."""
    folder = tmp_path / "awk"
    folder.mkdir()
    (folder / "awk").symlink_to(str(shutil.which(request.param)))
    return folder
