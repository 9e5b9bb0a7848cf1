"""The agent's package and wheelhouse, built once for each version in a run of the tests, whichever process asks."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from nanny_ops.lab.image import made_once
from release import package, wheelhouse
from release.wheel import MACHINES, architecture

#: When they were made, in seconds of the epoch; any time will do.
EPOCH = 1_760_000_000


def built_package(factory: pytest.TempPathFactory, version: str) -> Path:
    """Return the Debian package of a version, hardly compressed; do not change it."""
    return _once(factory, f"deb-{version}", lambda to: package.build(version, EPOCH, to, architecture(), compression=0))


def built_wheelhouse(factory: pytest.TempPathFactory, version: str) -> Path:
    """Return the wheelhouse of a version; do not change it."""
    return _once(factory, f"tar-{version}", lambda to: wheelhouse.build(version, EPOCH, to, MACHINES[architecture()]))


def _once(factory: pytest.TempPathFactory, name: str, build: Callable[[Path], Path]) -> Path:
    own = factory.getbasetemp()
    of_run = own.parent if "PYTEST_XDIST_WORKER" in os.environ else own
    (file,) = made_once(of_run / "built" / name, build).iterdir()
    return file
