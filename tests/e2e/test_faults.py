"""Whatever is killed or cut, and when: the script runs once, its result arrives, and nothing stays open.

Each class of fault is played once here, with real processes and a real container. ``tests/integration/faults`` plays
more seeds in virtual time, and ``./run bench faults`` any number with real processes.
"""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from nanny_ops.lab.lab import Lab
from tests.e2e.schedules import SCHEDULES, Scene, play
from tests.e2e.site import Site

pytestmark = pytest.mark.lxc
SEED = 1


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An installation with one node."""
    made = Site(lab, tmp_path_factory.mktemp("faults") / "site", lab.nodes[:1])
    try:
        made.open()
        yield made
    finally:
        made.close()


@pytest.mark.rows("G0-PT-01", "G0-RT-05", "G0-PT-08")
@pytest.mark.parametrize("schedule", SCHEDULES)
def test_the_script_runs_once_and_its_result_arrives(site: Site, schedule: Callable[[Scene], dict[str, Any]]) -> None:
    play(site, schedule, SEED)
