"""What ``./run test repeats`` and ``full`` add, and how the tests of one run are shared among processes."""

import os
from collections.abc import Iterable

import pytest
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from tests import scheduling

#: The Debians of whole machines.
SUITES = ("bookworm", "trixie")
#: The modules that share the machines of the fixture ``node``.
SHARED = ("tests/machines/test_launcher.py", "tests/machines/test_units.py")
#: Many short tests that never wait. They come last, so that all processes end at the same time.
FAULTS = "tests/integration/faults/"
#: The longest modules. They come first, for the same reason.
LONGEST = (
    "tests/e2e/test_patch_managers.py",
    "tests/e2e/test_console.py",
    "tests/machines/test_getting_started.py",
    "tests/integration/control/test_openapi.py",
)
#: The SQL is here. Other unit tests that ask for the fixture ``database`` are repeats on PostgreSQL.
STORE = "tests/unit/control/store/"


def is_full() -> bool:
    """Return whether this run is ``./run test full``."""
    return os.environ.get("NANNY_TEST_FULL") == "true"


def seeds(values: Iterable[int], first: int) -> list[object]:
    """Return seeds as parameters; all but the first ones are repeats."""
    return [
        seed if place < first else pytest.param(seed, marks=pytest.mark.repeat) for place, seed in enumerate(values)
    ]


def suite_of(nodeid: str) -> str:
    """Return the Debian whose machine a test is for, empty where it is for no certain one."""
    return next((suite for suite in SUITES if suite in nodeid.partition("[")[2]), "")


def group_of(nodeid: str) -> str:
    """Return the name of the tests that run in one process with this one, because they share servers or machines."""
    module = nodeid.partition("::")[0]
    if module.startswith(FAULTS):
        return nodeid.partition("-")[0]  # the seeds of one schedule
    if module.startswith("tests/machines/"):
        return f"{'node' if module in SHARED else module} {suite_of(nodeid)}"
    return module


class ByGroup(LoadScopeScheduling):
    """Hands out whole groups; the groups of xdist itself do not reach names in pytest 9."""

    def __init__(self, config: pytest.Config, log: Producer) -> None:
        super().__init__(config, log)
        self._injecting: set[WorkerController] = set()

    def _split_scope(self, nodeid: str) -> str:
        return group_of(nodeid)

    def _assign_work_unit(self, node: WorkerController) -> None:
        """Leave the fault injection to one process for each core; in five on two cores it takes a quarter more CPU."""
        if next(iter(self.workqueue)).startswith(FAULTS):
            self._injecting &= self.assigned_work.keys()  # without those that crashed
            if node not in self._injecting and len(self._injecting) >= len(os.sched_getaffinity(0)):
                node.shutdown()
                return
            self._injecting.add(node)
        super()._assign_work_unit(node)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> ByGroup:
    """Share the work between processes by groups."""
    return ByGroup(config, log)


def pytest_configure(config: pytest.Config) -> None:
    """Tell the kernel how to schedule a worker."""
    if (worker := getattr(config, "workerinput", None)) is not None:
        scheduling.lengthen_time_slice()
        scheduling.stay_on_one_core(int(worker["workerid"].removeprefix("gw")), worker["workercount"])


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the repeats on PostgreSQL."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    if parameters.get("database") == "postgres" and not item.nodeid.startswith(STORE):
        item.add_marker(pytest.mark.repeat)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Put the longest modules first and the fault injection last."""
    items.sort(key=lambda item: item.nodeid.startswith(FAULTS) - item.nodeid.startswith(LONGEST))
