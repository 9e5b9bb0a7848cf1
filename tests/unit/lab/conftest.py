"""A lab for the tests of a file."""

from collections.abc import Iterator

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab


@pytest.fixture(scope="module")
def simulated_lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """A lab of three nodes and twelve guests without real containers; proves nothing about one."""
    cache = tmp_path_factory.mktemp("cache")
    with Lab(LabPlan(real=0), tmp_path_factory.mktemp("lab"), cache=cache, refusal_delay=0.05) as lab:
        yield lab
