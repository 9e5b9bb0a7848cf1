"""Mark the tests that are quick, are repeats or belong to a shard, and choose the order in which the files begin."""

import math
import os
import re
from collections.abc import Collection, Generator, Iterable

import pytest
from hypothesis import is_hypothesis_test, settings

from tests.support import durations
from tests.support.released import LAST_RELEASE, RELEASED
from tests.support.shards import shard_of

#: The Debians of whole machines.
SUITES = ("bookworm", "trixie")
#: The proofs that a night is safe. If time is short, add a shard, and never move one of these into it.
NIGHT = (
    "tests/e2e/test_maintenance_killed.py",
    "tests/e2e/test_database_goes_back.py",
    "tests/e2e/test_last_good_state.py",
    "tests/e2e/test_node_reboot.py",
    "tests/e2e/test_offline_window.py",
    "tests/e2e/test_rollout.py",
    "tests/integration/downgrades/test_downgrade_option.py",
    "tests/integration/downgrades/test_saved_packages.py",
    "tests/integration/faults/test_outage.py",
    "tests/machines/test_verdicts.py",
    "tests/machines/test_wordpress_nights.py",
)
#: A promise to users -> the test that proves it in every run of CI, even if the rest of its file is in a shard.
PROMISES = {
    "the last release is upgraded with its data": (
        "tests/machines/test_upgrade.py::test_the_container_of_a_released_installer_is_upgraded_with_its_node"
        f"[{LAST_RELEASE}]"
    ),
    "the collection patches": (
        "tests/integration/collection/test_patch_result.py::test_a_collection_patches_and_names_the_reason_of_a_failure"
    ),
    "the installed collection has its playbooks": (
        "tests/integration/collection/test_build.py::test_the_playbooks_run_by_their_names"
    ),
    "the join line joins a node": (
        "tests/machines/test_getting_started.py"
        "::test_the_three_commands_lead_to_a_night_and_the_printed_line_joins_a_node[bookworm]"
    ),
    "a Compose project is rolled back": (
        "tests/integration/applications/test_verdict.py"
        "::test_an_update_that_migrates_and_then_fails_is_rolled_back_with_its_data"
    ),
    "an update is downgraded, and the guest keeps its data": (
        "tests/integration/downgrades/test_downgrade_jobs.py::test_updates_are_downgraded_on_order"
    ),
    "a guest is upgraded to the next Debian": (
        "tests/e2e/releases/test_release_upgrade.py"
        "::test_a_guest_is_upgraded_and_serves_its_data_though_the_agent_is_killed_meanwhile"
    ),
    "downgrades find the faulty update in a run": (
        "tests/e2e/releases/test_rehearsal.py"
        "::test_without_a_rehearsal_downgrades_find_the_cause_and_the_guest_gets_its_other_updates"
    ),
    "a patch without any option leaves a working guest": (
        "tests/e2e/test_entry_points.py::test_a_harmful_update_without_any_option_leaves_a_working_guest[command]"
    ),
    "the demo tells its story": (
        "tests/e2e/test_demo.py::test_the_demo_tells_its_story_and_takes_the_everyday_and_all_reading_commands"
    ),
    "a guest is patched in the console": "tests/e2e/test_console.py::test_review_a_dry_run_and_watch_the_patch",
}
#: The patch and the rollback of a real container that ``./run test`` has as root.
REAL = (
    "tests/e2e/test_patch_container.py::test_an_apply_upgrades_exactly_what_it_reports",
    "tests/e2e/test_patch_trouble.py::test_patch_that_breaks_a_service_is_rolled_back_and_the_service_recovers",
)
RECORDED = durations.read()
#: The SQL is here. Other unit tests that ask for the fixture ``database`` are repeats on PostgreSQL.
STORE = re.compile(r"tests/unit/control/(db/|\w+/(store/|test_store))")
#: These play nights for weeks. They prove decisions, and the other tests of their features run on PostgreSQL.
SQLITE_ONLY = (
    "tests/unit/control/rollouts/test_lock.py",
    "tests/unit/control/rollouts/test_recheck.py",
    "tests/unit/control/schedules/test_after_failure.py",
    "tests/unit/control/schedules/test_year.py",
)
#: The releases that are upgraded on machines: the first, the first with an installer, and the last.
UPGRADED = ("0.1.0", "0.3.0", LAST_RELEASE)
#: File -> the cases that only ``./run test full`` has, since its other cases take the same steps.
#: ``test_released_data.py`` opens the data of every release, and ``test_getting_started.py`` joins Proxmox VE 8.
ONLY_IN_FULL = {
    "tests/machines/test_upgrade.py": tuple(f"[{version}]" for version in RELEASED if version not in UPGRADED),
    "tests/machines/test_join.py": (f"[{SUITES[0]}]",),
}
#: Leases and locks differ between the databases, so all tests here are repeated on PostgreSQL.
ORDERS = "tests/unit/control/orders/"
#: A slow property test also runs in ``./run test``, with a tenth of its examples, and at most with this many.
FEW_EXAMPLES = 10


def is_full() -> bool:
    """Return whether this run is ``./run test full``."""
    return os.environ.get("NANNY_TEST_FULL") == "true"


def seeds(values: range, first: int) -> range:
    """Return the first seeds, or all of them in ``./run test full``."""
    return values if is_full() else values[:first]


def suite_of(nodeid: str) -> str:
    """Return the Debian whose machine a test is for, empty where it is for no certain one."""
    return next((suite for suite in SUITES if suite in nodeid.partition("[")[2]), "")


def is_quick(nodeid: str, marks: Collection[str]) -> bool:
    """Return whether ``./run test`` has a test.

    A unit test is quick until it is found slow. A safeguard and a few examples of a property stay quick.
    """
    if durations.can_be_quick(nodeid, marks):
        return (
            "safeguard" in marks or "few_examples" in marks or durations.function_of(nodeid) not in RECORDED.functions
        )
    return nodeid in REAL


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Give a property test that is only too slow to be quick two cases: a few examples, and all of them."""
    nodeid, marks = metafunc.definition.nodeid, {mark.name for mark in metafunc.definition.iter_markers()}
    if is_hypothesis_test(metafunc.function) and durations.can_be_quick(nodeid, marks) and not is_quick(nodeid, marks):
        metafunc.fixturenames.append("examples")
        metafunc.parametrize("examples", [pytest.param("few", marks=pytest.mark.few_examples), "all"])


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> Generator[None, object, object]:
    """Limit the examples of a case that is marked ``few_examples``."""
    with pytest.MonkeyPatch.context() as patch:
        if pyfuncitem.get_closest_marker("few_examples"):
            # Hypothesis has no public way to change the settings of a test, and a profile yields to @settings.
            name = "_hypothesis_internal_use_settings"
            usual = getattr(pyfuncitem.function, name)
            few = min(FEW_EXAMPLES, math.ceil(usual.max_examples / 10))
            patch.setattr(pyfuncitem.function, name, settings(usual, max_examples=few))
        return (yield)


def rank(nodeid: str) -> tuple[bool, float]:
    """Return a test's place in a run. Long files begin first, so that no core is idle while the last one ends."""
    file = durations.file_of(nodeid)
    return file not in NIGHT, -RECORDED.files.get(file, durations.Seconds()).wall


def is_on_postgres(item: pytest.Item) -> bool:
    """Return whether a test has the fixture ``database`` in its form for PostgreSQL."""
    return hasattr(item, "callspec") and item.callspec.params.get("database") == "postgres"


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the repeats on PostgreSQL and on Debian 13, and then the quick tests and those of each shard."""
    if item.nodeid in PROMISES.values():
        return
    if is_on_postgres(item) and not STORE.match(item.nodeid):
        item.add_marker(pytest.mark.repeat)
    if item.nodeid.startswith("tests/machines/") and suite_of(item.nodeid) == SUITES[1]:
        item.add_marker(pytest.mark.repeat)
    marks = {mark.name for mark in item.iter_markers()}
    if is_quick(item.nodeid, marks):
        item.add_marker(pytest.mark.quick)
    elif shard := shard_of(item.nodeid, is_repeat="repeat" in marks):
        item.add_marker(pytest.mark.shard(name=shard.name))


def surplus_on_postgres(repeats: Iterable[str]) -> set[str]:
    """Return the repeats on PostgreSQL that only ``./run test full`` has: the slow ones but the first of each file."""
    surplus, files = set(), set()
    for nodeid in repeats:
        if durations.function_of(nodeid) not in RECORDED.functions or nodeid.startswith(ORDERS):
            continue
        if durations.file_of(nodeid) in files:
            surplus.add(nodeid)
        files.add(durations.file_of(nodeid))
    return surplus


def is_only_in_full(nodeid: str) -> bool:
    """Return whether a test is a case of ``ONLY_IN_FULL``."""
    return nodeid.endswith(ONLY_IN_FULL.get(durations.file_of(nodeid), ()))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Drop the repeats that prove least, and begin with the longest files."""
    items[:] = [item for item in items if not (is_on_postgres(item) and item.nodeid.startswith(SQLITE_ONLY))]
    if not is_full():
        repeats = [item.nodeid for item in items if is_on_postgres(item) and item.get_closest_marker("repeat")]
        surplus = surplus_on_postgres(repeats) | {item.nodeid for item in items if is_only_in_full(item.nodeid)}
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in surplus])
        items[:] = [item for item in items if item.nodeid not in surplus]
    items.sort(key=lambda item: rank(item.nodeid))
