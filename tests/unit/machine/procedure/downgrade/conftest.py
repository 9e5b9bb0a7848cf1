"""The guest of these tests."""

from pathlib import Path

import pytest

from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest


@pytest.fixture
def guest(tmp_path: Path) -> AptGuest:
    return AptGuest(tmp_path)
