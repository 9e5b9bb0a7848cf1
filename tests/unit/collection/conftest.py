"""The collection's source of events."""

from types import ModuleType

import pytest

from tests.support.event_source import load_source


@pytest.fixture(scope="module")
def source() -> ModuleType:
    return load_source()
