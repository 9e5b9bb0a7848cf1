"""What every unit test gets."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from argon2 import PasswordHasher
from argon2.profiles import CHEAPEST

from nanny_ops.control.accounts import users
from tests.support.memory_disk import in_memory

CHEAP = PasswordHasher.from_parameters(CHEAPEST)


@pytest.fixture(autouse=True)
def cheap_passwords() -> Iterator[None]:
    """Hash with the lowest cost: the real one is a fifth of a second for each test that signs in."""
    # Not the fixture monkeypatch, which would then be undone only after all other fixtures have ended.
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(users, "_hasher", CHEAP)
        yield


@pytest.fixture(scope="session")
def scratch() -> Iterator[str]:
    """Return a folder that is removed after the last test; in memory, if programs may be started there."""
    memory = in_memory()
    usable = memory and not os.statvfs(memory).f_flag & os.ST_NOEXEC
    folder = tempfile.mkdtemp(prefix="nanny-unit-", dir=memory if usable else None)
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def tmp_path(scratch: str) -> Iterator[Path]:
    """Return an empty folder; pytest's own lists those of all earlier tests to find a name, and is on disk."""
    folder = tempfile.mkdtemp(dir=scratch)
    yield Path(folder).resolve()
    shutil.rmtree(folder, ignore_errors=True)
