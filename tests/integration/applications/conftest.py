"""One guest with the real Docker engine for all tests of a process."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.lab.guests.docker_variant import DEBIAN, VARIANTS, Variant
from tests.integration.applications.patching import Node
from tests.support.docker_lab import DockerGuest, docker_lab


@pytest.fixture(scope="package")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DockerGuest]:
    with docker_lab(tmp_path_factory.mktemp("docker")) as (made,):
        yield made


@pytest.fixture
def variant() -> Variant:
    """The Docker of a test that has no parameter of this name; ``NANNY_TEST_DOCKER`` chooses another."""
    return VARIANTS[os.environ.get("NANNY_TEST_DOCKER", str(DEBIAN))]


@pytest.fixture
def guest(engine: DockerGuest, variant: Variant) -> DockerGuest:
    """That guest, without containers and images."""
    engine.clear()
    engine.use(variant)
    return engine


@pytest.fixture
def node(guest: DockerGuest, tmp_path: Path) -> Node:
    return Node(guest, tmp_path / "jobs")
