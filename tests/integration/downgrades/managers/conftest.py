"""A running container with the package manager that a test has as its parameter."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.downgrades.managers.guest import Guest, Manager, running
from tests.support.containers import need_real_containers


@pytest.fixture
def guest(tmp_path: Path, manager: Manager) -> Iterator[Guest]:
    need_real_containers()
    with running(tmp_path, manager) as made:
        yield made
