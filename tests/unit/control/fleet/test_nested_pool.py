"""A pool includes its nested pools, wherever guests are chosen by pool."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import selection, selection_warning
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import GuestFilter
from nanny_ops.protocol.selection import Select
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM

POOLS = ("prod", "prod/shop", "prod/shop/eu", "prod/shopping", "production-copy", "Prod/x", "test/prod", "a_b/c")
COVERED = {
    "prod": {"prod", "prod/shop", "prod/shop/eu", "prod/shopping"},
    "prod/shop": {"prod/shop", "prod/shop/eu"},
    "test": {"test/prod"},
    **{pool: set() for pool in ("pro", "prod/", "eu", "a_b/_", "%")},
}


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    cluster_site.build(database, now)
    rows = [cluster_site.guest(vmid, f"g{vmid}", "pve1", now, pool=pool) for vmid, pool in enumerate(POOLS, 200)]
    database.write_now(lambda tx: inventory_store.add_guests(tx, rows))
    return database


def chosen(site: Database, wanted: Select, unwanted: Select) -> set[str]:
    found = site.read_now(lambda tx: selection.choose(tx, TEAM, wanted, unwanted, start_stopped=False))
    return {target.guest.pool for target in found.targets}


def test_a_selection_and_an_exclusion_cover_the_nested_pools(site: Database) -> None:
    for pool, covered in COVERED.items():
        assert chosen(site, Select(pools=[pool]), Select()) == covered
        assert chosen(site, Select(ranges=["200-299"]), Select(pools=[pool])) == set(POOLS) - covered


def test_a_nested_pool_can_be_excluded_from_its_parent(site: Database) -> None:
    assert chosen(site, Select(pools=["prod"]), Select(pools=["prod/shop"])) == {"prod", "prod/shopping"}


@pytest.mark.parametrize("pool", COVERED)
def test_the_list_of_guests_agrees_with_a_selection(site: Database, pool: str) -> None:
    found, _ = site.read_now(lambda tx: proxmox_store.guest_page(tx, [TEAM], 100, 0, GuestFilter(pool=pool)))
    assert {guest.pool for guest in found} == COVERED[pool]


def test_a_pool_with_guests_only_in_nested_pools_is_not_taken_for_a_typo(site: Database) -> None:
    (warning,) = site.read_now(lambda tx: selection_warning.find(tx, TEAM, Select(), Select(pools=["test", "tes"])))
    assert "'tes'" in warning
