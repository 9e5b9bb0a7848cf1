from datetime import timedelta

from nanny_ops.control.db.tables.core import packages
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.holds.store import hold_store
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.assistant.site import TEAM, Site


def test_pending_updates_are_counted_and_unscanned_guests_are_unknown(known: Site) -> None:
    found = known.call("pending_updates")
    assert {row["name"]: row["updates"] for row in found.rows} == {"web1": 3, "web2": 1, "db1": 1, "pve1": 1}
    assert found.unknown == ["backup", "legacy"]
    assert known.call("pending_updates", invert=True, kind="guest").subjects == ["wiki"]


def test_an_appliance_is_named_apart_from_the_unknown(site: Site) -> None:
    site.change(guests, "wiki", ostype="nixos")
    for tool in ("pending_updates", "scan_status", "reboot_required", "end_of_life"):
        found = site.call(tool)
        assert "wiki" not in found.unknown + found.subjects
        assert "wiki (own updater)" in found.summary
    assert "scan" not in site.call("pending_updates", targets=["wiki"]).summary


def test_software_includes_its_libraries(known: Site) -> None:
    assert known.call("security_updates", packages=["OpenSSL"]).subjects == ["web1", "web2"]
    assert known.call("pending_updates", packages=["kernel"]).subjects == ["pve1"]
    assert [(row["name"], row["installed"]) for row in known.call("package_search", packages=["postgres"]).rows] == [
        ("db1", "1.0")
    ]
    assert known.call("package_search", packages=["vim"]).status == "insufficient_data"


def test_an_unmarked_update_may_be_a_security_update(site: Site) -> None:
    assert "db1" not in site.call("security_updates").unknown
    site.change(packages, "postgresql-15", security=None)
    assert "db1" in site.call("security_updates").unknown
    assert {row["name"]: row["security"] for row in site.call("pending_updates").rows}["db1"] is None


def test_stale_dry_run_still_reports_updates_but_not_up_to_date(known: Site) -> None:
    known.now += timedelta(days=8)
    found = known.call("security_updates", kind="guest")
    assert (found.subjects, len(found.unknown)) == (["web1", "web2"], 4)


def test_tools_find_guests_needing_a_reboot_or_past_end_of_life(known: Site) -> None:
    assert known.call("reboot_required").subjects == ["db1"]
    assert known.call("end_of_life").subjects == ["wiki"]


def test_software_that_no_dry_run_knows_gets_no_all_clear(known: Site) -> None:
    assert known.call("security_updates", packages=["opensll"]).summary.startswith("No dry run has ever listed")


def test_a_held_package_names_its_targets(site: Site) -> None:
    assert site.call("held_packages").rows == []
    held = hold_store.HeldPackage(
        "one", TEAM, "group", "service-web", "nginx", "Breaks the shop", site.person.id, EPOCH
    )
    site.database.write_now(lambda tx: hold_store.add(tx, held))
    [row] = site.call("held_packages").rows
    assert (row["package"], row["on"], row["reason"]) == ("nginx", "web1, web2", "Breaks the shop")
