"""Which targets fit, and why others do not."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.store import inventory_store, patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import from_micros
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.cost import cost_of

RUNNING = {"lxc:100", "lxc:101", "qemu:106", "lxc:108"}


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    cluster_site.build(database, now)
    return database


def choose(site: Database, wanted: Select, unwanted: Select | None = None, **more: Any) -> selection.SelectionResult:
    values = {"start_stopped": False, **more}
    return site.read_now(lambda tx: selection.choose(tx, cluster_site.TEAM, wanted, unwanted or Select(), **values))


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    ("wanted", "targets"),
    [
        (Select(), RUNNING),
        (Select(kinds=["lxc"]), RUNNING - {"qemu:106"}),
        (Select(kinds=["host"]), {"host"}),
        (Select(agents=["pve2"]), {"host"}),
        (Select(agents=["a1"], kinds=["lxc", "qemu"]), {"lxc:100", "qemu:106"}),
        (Select(vmids=[100], ranges=["106-107"]), {"lxc:100", "qemu:106"}),
        (Select(names=["WEB*"]), {"lxc:100", "lxc:101"}),
        (Select(tags=["web"]), {"lxc:100", "lxc:101"}),
        (Select(tags=["web"], nodes=["pve2"]), {"lxc:101"}),
        (Select(tags=["WEB", "100%_"]), {"lxc:100", "lxc:101"}),
        (Select(tags=["web", "grün"]), {"lxc:100", "lxc:101"}),
        (Select(pools=["shop"]), {"lxc:101"}),
        (Select(clusters=["lab"]), RUNNING),
        (Select(clusters=["other"]), set()),
        (Select(os=["Debian"]), {"lxc:100", "lxc:101"}),
        (Select(os=["Gentoo"]), {"lxc:108"}),
        (Select(os=["debian"], kinds=["host"]), {"host"}),
        (Select(updates="unknown"), RUNNING),
    ],
)
def test_each_field_narrows_down(site: Database, wanted: Select, targets: set[str]) -> None:
    assert {one.target for one in choose(site, wanted).targets} == targets


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_every_skipped_target_has_a_reason(site: Database) -> None:
    wanted = Select(vmids=[103], ranges=["100-102", "104-999"])
    found = choose(site, wanted, Select(names=["web2"], updates="security"))
    assert {one.target: one.why for one in found.skipped} == {
        "lxc:101": "excluded", "lxc:102": "stopped", "lxc:103": "gone", "lxc:104": "template", "lxc:105": "no_agent",
        "lxc:107": "unknown",
    }  # fmt: skip
    assert all(one.reason.endswith(".") for one in found.skipped)
    started = choose(site, wanted, start_stopped=True)
    assert "lxc:102" in {one.target for one in started.targets}


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_range_selection_does_not_list_deleted_guests_as_skipped(site: Database) -> None:
    assert "lxc:103" not in {one.target for one in choose(site, Select(ranges=["100-199"])).skipped}


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_the_agent_is_the_one_on_the_guests_node_now(site: Database) -> None:
    found = {one.target: one.agent.id for one in choose(site, Select()).targets if one.agent}
    assert (found["lxc:100"], found["lxc:101"]) == ("a1", "a2")


def test_selection_by_updates_skips_unchecked_targets_as_unknown(site: Database) -> None:
    rows = [
        package_store.Package("a1", "lxc:100", "nginx", cluster_site.TEAM, "1", "2", True, "patch-1", from_micros(1)),
        # Known by another agent of the cluster, from before the guest moved.
        package_store.Package("a1", "lxc:101", "nginx", cluster_site.TEAM, "1", "2", None, "patch-1", from_micros(1)),
        package_store.Package("a2", "lxc:108", "nginx", cluster_site.TEAM, "2", "2", True, "patch-1", from_micros(1)),
    ]
    looked = StoredOrder(
        "patch-1",
        cluster_site.TEAM,
        "a1",
        "patch",
        "completed",
        "host",
        {},
        "user-1",
        from_micros(1),
        from_micros(1),
        from_micros(1),
    )
    site.write_now(lambda tx: order_store.add(tx, looked))
    for row in rows:
        site.write_now(lambda tx, row=row: package_store.remember(tx, [row]))
    assert {one.target for one in choose(site, Select(updates="security")).targets} == {"lxc:100"}
    assert {one.target for one in choose(site, Select(updates="any")).targets} == {"lxc:100", "lxc:101"}
    left = choose(site, Select(updates="any")).skipped
    assert {one.target for one in left if one.why == "unknown_updates"} == {"qemu:106", "lxc:108"}
    left = choose(site, Select(), Select(updates="security")).skipped
    assert [one.target for one in left if one.why == "excluded"] == ["lxc:100"]


@pytest.mark.parametrize("text", ["100", "200-100", "a-b", "0-5"])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_selection_rejects_an_invalid_vmid_range(site: Database, text: str) -> None:
    with pytest.raises(ValidationFailed, match="range"):
        choose(site, Select(ranges=[text]))


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_selection_does_not_read_the_orders_of_the_past(site: Database) -> None:
    def choose_all(tx: Tx) -> selection.SelectionResult:
        return selection.choose(
            tx, cluster_site.TEAM, Select(updates="any"), Select(os=["alpine"]), start_stopped=False
        )

    before = cost_of(site, choose_all)
    ended = [
        StoredOrder(
            f"patch-{n}",
            TEAM,
            "a1",
            "patch",
            "completed",
            "lxc:100",
            {},
            "u",
            from_micros(1),
            from_micros(1),
            from_micros(1),
        )
        for n in range(500)
    ]
    site.write_now(lambda tx: [order_store.add(tx, one) for one in ended])
    after = cost_of(site, choose_all)
    assert after.queries == before.queries
    assert after.steps < before.steps + 500, "less than a step for each that it need not know"


@pytest.mark.parametrize(
    ("status", "checked", "mode", "why"),
    [
        ("stopped", {}, "apply", "no_script"),
        ("stopped", {}, "dry-run", ""),
        ("stopped", {"system": {"id": "debian"}}, "apply", ""),
        ("stopped", {"system": {"id": "rocky"}}, "apply", "excluded"),
        ("paused", {"system": {"id": "debian"}}, "apply", "stopped"),
    ],
)
def test_selection_takes_a_vm_that_is_off_by_its_last_check(
    site: Database, now: datetime, status: str, checked: dict[str, Any], mode: Any, why: str
) -> None:
    def add(tx: Tx) -> None:
        inventory_store.add_guests(
            tx, [cluster_site.guest(300, "off", "pve1", now, kind="qemu", ostype="l26", status=status)]
        )
        patch_status_store.put(tx, patch_status_store.PatchStatus("c1", "qemu:300", TEAM, body=checked))

    site.write_now(add)
    patching = selection.Patching(PatchTerms(mode=mode, start_stopped=True), now)
    found = choose(site, Select(vmids=[300]), Select(os=["redhat"]), start_stopped=True, patching=patching)
    assert [one.why for one in found.skipped] == ([why] if why else [])
    assert len(found.targets) == (0 if why else 1)
