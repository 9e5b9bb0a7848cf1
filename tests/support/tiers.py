"""What ``./run test repeats`` and ``full`` add, and how the tests of one run are shared among processes."""

import os
import re
from collections.abc import Iterable

import pytest
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from tests.support import scheduling

#: The Debians of whole machines.
SUITES = ("bookworm", "trixie")
#: The modules that share the machines of the fixture ``node``.
SHARED = ("tests/machines/test_launcher.py", "tests/machines/test_units.py")
FAULTS = "tests/integration/faults/"
#: The modules that take longest.
LONGEST = (
    "tests/e2e/test_patch_managers.py",
    "tests/e2e/test_console.py",
    "tests/machines/test_getting_started.py",
    "tests/machines/test_package.py",
)
#: Modules that mostly wait; side by side they would leave the cores idle, so they run early, beside busy ones.
WAITING = (
    "tests/e2e/test_faults.py",
    "tests/e2e/test_fleet_facts.py",
    "tests/e2e/test_outcomes.py",
    "tests/e2e/test_patch_trouble.py",
    "tests/e2e/test_snapshot_prune.py",
    "tests/integration/test_apt_trouble.py",
    "tests/integration/test_procedure.py",
    "tests/integration/test_protection_faults.py",
    "tests/integration/test_proxmox_orders.py",
)
#: The SQL is here. Other unit tests that ask for the fixture ``database`` are repeats on PostgreSQL.
STORE = re.compile(r"tests/unit/control/(db/|\w+/(store/|test_store))")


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
        #: The worker of each core that runs the tests which never wait.
        self._busy: dict[int, WorkerController] = {}

    def _split_scope(self, nodeid: str) -> str:
        return group_of(nodeid)

    def _assign_work_unit(self, node: WorkerController) -> None:
        """From the fault injection on, keep one worker for each core: more would only take turns."""
        if self._busy or next(iter(self.workqueue)).startswith(FAULTS):
            core = _core_of(node.gateway.id)
            if self._busy.get(core) not in self.assigned_work:  # none yet, or it has crashed
                self._busy[core] = node
            if self._busy[core] is not node:
                node.shutdown()
                return
        super()._assign_work_unit(node)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> ByGroup:
    """Share the work between processes by groups."""
    return ByGroup(config, log)


def _core_of(worker: str) -> int:
    return scheduling.core_of(int(worker.removeprefix("gw")))


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add ``--core``."""
    parser.addoption("--core", type=int, metavar="N", help="run on the Nth core alone, counted from 0")


def pytest_configure(config: pytest.Config) -> None:
    """Tell the kernel how to schedule this process; workers are bound to cores if each core gets equally many."""
    if (worker := getattr(config, "workerinput", None)) is not None:
        scheduling.lengthen_time_slice()
        if worker["workercount"] % len(os.sched_getaffinity(0)) == 0:
            scheduling.stay_on(_core_of(worker["workerid"]))
    elif config.option.core is not None:
        scheduling.stay_on(scheduling.core_of(config.option.core))


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the repeats on PostgreSQL."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    if parameters.get("database") == "postgres" and not STORE.match(item.nodeid):
        item.add_marker(pytest.mark.repeat)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Begin with the longest modules and end with short tests that never wait, so that no core is idle at the end."""
    items.sort(key=_rank)


def _rank(item: pytest.Item) -> int:
    if item.nodeid.startswith(LONGEST):
        return 0
    if item.nodeid.startswith(WAITING):
        return 1
    return 3 if item.nodeid.startswith(FAULTS) else 2
