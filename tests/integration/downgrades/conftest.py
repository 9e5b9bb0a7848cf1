"""The Debian in which packages are saved and taken back."""

import pytest

from tests.integration.debian_root import Root


@pytest.fixture
def guest(root: Root) -> Root:
    """A Debian without the lab's own updates."""
    (root.path / "etc/apt/sources.list.d/nanny-demo.list").unlink()
    return root
