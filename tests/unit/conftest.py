"""What every unit test gets."""

from collections.abc import Iterator

import pytest
from argon2 import PasswordHasher
from argon2.profiles import CHEAPEST

CHEAP = PasswordHasher.from_parameters(CHEAPEST)


@pytest.fixture(autouse=True)
def cheap_passwords() -> Iterator[None]:
    """Hash with the lowest cost: the real one is a fifth of a second for each test that signs in."""
    # Not the fixture monkeypatch, which would then be undone only after all other fixtures have ended.
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("nanny_ops.control.services.user._hasher", CHEAP)
        yield
