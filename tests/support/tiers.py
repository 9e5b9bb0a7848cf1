"""Mark the tests that are quick, are repeats or belong to a shard, and choose the order in which the files begin."""

import os
import re
from collections.abc import Collection, Iterable

import pytest

from tests.support import durations
from tests.support.released import LAST_RELEASE
from tests.support.shards import shard_of

#: The Debians of whole machines.
SUITES = ("bookworm", "trixie")
#: The proofs that a night is safe. If time is short, add a shard, and never move one of these into it.
NIGHT = (
    "tests/e2e/test_maintenance_killed.py",
    "tests/e2e/test_database_goes_back.py",
    "tests/e2e/test_last_good_state.py",
    "tests/e2e/test_offline_window.py",
    "tests/e2e/test_rollout.py",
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
    "the released collection patches through today's control plane": (
        "tests/integration/collection/test_released_collections.py"
        f"::test_a_collection_patches_and_names_the_reason_of_a_failure[{LAST_RELEASE}]"
    ),
    "today's collection patches": (
        "tests/integration/collection/test_released_collections.py"
        "::test_a_collection_patches_and_names_the_reason_of_a_failure[today]"
    ),
    "the join line joins a node": (
        "tests/machines/test_getting_started.py"
        "::test_the_three_commands_lead_to_a_night_and_the_printed_line_joins_a_node[bookworm]"
    ),
    "a Compose project is rolled back": (
        "tests/integration/applications/test_verdict.py"
        "::test_an_update_that_migrates_and_then_fails_is_rolled_back_with_its_data"
    ),
    "a guest is upgraded to the next Debian": (
        "tests/e2e/releases/test_release_upgrade.py"
        "::test_a_guest_is_upgraded_and_serves_its_data_though_the_agent_is_killed_meanwhile"
    ),
    "clones find the guilty package": (
        "tests/e2e/releases/test_rehearsal.py"
        "::test_clones_prove_the_cause_of_a_rollback_and_the_guest_gets_its_other_updates_in_the_same_run"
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


def is_quick(nodeid: str, marks: Collection[str]) -> bool:
    """Return whether ``./run test`` has a test that is in no shard.

    A unit test is quick until it is found slow; that of a safeguard stays quick.
    """
    if durations.can_be_quick(nodeid, marks):
        return "safeguard" in marks or durations.function_of(nodeid) not in RECORDED.functions
    return nodeid in REAL


def rank(nodeid: str) -> tuple[bool, float]:
    """Return a test's place in a run. Long files begin first, so that no core is idle while the last one ends."""
    file = durations.file_of(nodeid)
    return file not in NIGHT, -RECORDED.files.get(file, durations.Seconds()).wall


def is_on_postgres(item: pytest.Item) -> bool:
    """Return whether a test has the fixture ``database`` in its form for PostgreSQL."""
    return hasattr(item, "callspec") and item.callspec.params.get("database") == "postgres"


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the repeats on PostgreSQL and on Debian 13, and then the tests of each shard and the quick ones."""
    if item.nodeid in PROMISES.values():
        return
    if is_on_postgres(item) and not STORE.match(item.nodeid):
        item.add_marker(pytest.mark.repeat)
    if item.nodeid.startswith("tests/machines/") and suite_of(item.nodeid) == SUITES[1]:
        item.add_marker(pytest.mark.repeat)
    marks = {mark.name for mark in item.iter_markers()}
    if shard := shard_of(item.nodeid, is_repeat="repeat" in marks):
        item.add_marker(pytest.mark.shard(name=shard.name))
    elif is_quick(item.nodeid, marks):
        item.add_marker(pytest.mark.quick)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Drop the repeats of long simulations, and begin with the longest files."""
    items[:] = [item for item in items if not (is_on_postgres(item) and item.nodeid.startswith(SQLITE_ONLY))]
    items.sort(key=lambda item: rank(item.nodeid))
