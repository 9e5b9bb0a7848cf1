"""A hold applies to the targets that it names, and to no namesake in another cluster or team."""

from dataclasses import replace
from datetime import datetime

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import hold_pins, skips
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.holds.store.hold_store import HeldPackage
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM, guest

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("holds")]
SCOPES = {"fleet": "", "group": "prod", "host": "a1", "guest": "guest-100"}


@pytest.fixture
def holds(database: Database, now: datetime) -> None:
    """An admin holds a package for each scope, which has the name of the scope."""

    def write(tx: Tx) -> None:
        team_store.add(tx, "other", "other", now)
        inventory_store.add_guests(tx, [guest(100, "namesake", "pve9", now, id="far-100", scope="c2", cluster_pk=None)])
        rows = [
            HeldPackage(key, TEAM, key, named, key, "", "admin", now, by_admin=True) for key, named in SCOPES.items()
        ]
        void = {"foreign": {"team_id": "other"}, "expired": {"expires_at": now}, "removed": {"removed_at": now}}
        for row in (*rows, *(replace(rows[0], id=name, package=name, **fields) for name, fields in void.items())):
            hold_store.add(tx, row)

    cluster_site.build(database, now)
    database.write_now(write)


def test_a_target_has_the_same_holds_by_its_place_and_by_its_record(database: Database, now: datetime) -> None:
    def names(found: skips.Skips) -> str:
        return " ".join(sorted(one.name for one in found.holds(now)))

    def check(tx: Tx) -> None:
        for place, machine, expected in (
            (("c1", "lxc:100"), proxmox_store.known_guest(tx, "c1", 100), "fleet group guest"),
            (("c1", "lxc:101"), proxmox_store.known_guest(tx, "c1", 101), "fleet"),
            (("c2", "lxc:100"), proxmox_store.known_guest(tx, "c2", 100), "fleet"),
            (("c1", "host:a1"), agent_store.find(tx, "a1"), "fleet host"),
            (("c1", "host:a2"), agent_store.find(tx, "a2"), "fleet"),
        ):
            by_record = skips.of_machine(tx, machine)
            assert (by_record.place, names(by_record), names(skips.of(tx, TEAM, TargetId(*place)))) == (
                place,
                expected,
                expected,
            )
        assert names(skips.of(tx, TEAM, TargetId("c1", "lxc:999"))) == "fleet"

    database.read_now(check)


def test_an_excluded_guest_keeps_its_pins_and_gets_only_those_of_its_own_holds(
    database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    def wanted(tags: str, written: list[str], system: str = "debian") -> list[str]:
        shop = guest(100, "web1", "pve1", now, tags=tags)
        return database.read_now(
            lambda tx: hold_pins.wanted(tx, agent_store.find(tx, "a1"), shop, written, system, now)
        )

    monkeypatch.setattr(policies, "allows_downgrades", lambda _tx, _agent, vmid: vmid == 100)
    assert wanted("prod", ["expired"]) == ["fleet", "group", "guest"]
    assert wanted(f"prod;{left_alone.TAG}", ["group"]) == ["group", "guest"]
    assert wanted("prod", ["group"], "arch") == ["group"]
