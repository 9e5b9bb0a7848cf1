"""Which updates a request takes back, and on which terms."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import steps
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.target import Target
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.installed import InstalledReport
from nanny_ops.protocol.patch_order import ANY_STORAGE
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.site import Node
from tests.unit.control.downgrades.stored_guest import APP, PLACE, TLS, Guest
from tests.unit.protocol.test_downgrade import NOW, update

pytestmark = pytest.mark.safeguard


PORT = Probe(kind="tcp", port=80)
VENDORS = update("db=1=2", is_vendors=True)


@pytest.mark.parametrize(
    ("names", "sources"),
    [("app", "app"), ("app=2", "app"), ("app=3", ""), ("app=3 lib", "tls"), ("tls=2", "tls"), ("back app", "app")],
)
def test_a_name_is_skipped_if_it_has_another_version_or_is_downgraded_already(
    guest: Guest, names: str, sources: str
) -> None:
    guest.install(app="2", vim="3")
    guest.change(downgraded=[update("back=1=2"), update("app=1=1.5")])
    assert guest.prepare(*names.split()).progress.waiting == sources.split()


def test_a_version_may_be_named_without_its_epoch_as_rpm_prints_it(guest: Guest) -> None:
    guest.install("dnf", app="1:2")
    guest.change(updates=[update("app=1:1=1:2")])
    assert guest.prepare("app=2").progress.waiting == ["app"]


@pytest.mark.parametrize(
    ("name", "manager", "advice"),
    [
        ("db", "", "--allow-vendor"),
        ("vim:i386", "apt", "No patch of the last"),
        ("tsl", "apt", "Did you mean tls"),
        ("redis:7", "apt", "older tag"),
        ("tls", "pacman", "Arch Linux supports no partial upgrade"),
        ("libc:i386", "apt", "is not saved"),
    ],
)
def test_one_name_that_cannot_go_back_refuses_the_request(guest: Guest, name: str, manager: str, advice: str) -> None:
    guest.install(manager, vim="3")
    guest.change(updates=[APP, TLS, VENDORS, update("libc:i386=1=2=no_room")])
    with pytest.raises(Conflict, match=advice):
        guest.prepare("app", name)


@pytest.mark.parametrize(
    ("names", "fields"),
    [
        ([], {}),
        *((["app", name], {}) for name in ("a\0", "a b", "a=")),
        (["app"], {"ask": True}),
        ([], {"search": True, "run_timeout": 60}),
        ([], {"search": True, "ask": True, "probes": [PORT]}),
        (["app"], {"probes": [PORT, Probe(kind="command", argv=["true"])]}),
    ],
)
def test_a_request_with_an_odd_name_or_a_risky_option_is_invalid(
    guest: Guest, names: list[str], fields: dict[str, Any]
) -> None:
    with pytest.raises(ValidationFailed):
        guest.prepare(*names, **fields)


def test_only_an_open_downgrade_of_the_same_guest_refuses_another(guest: Guest) -> None:
    for place in (TargetId("far", "lxc:100"), TargetId("lab", "lxc:101")):
        guest.add_downgrade(Progress(), place=place)
        assert guest.prepare("app").progress.waiting == ["app"]
    guest.add_downgrade(Progress())
    with pytest.raises(Conflict, match="is still running"):
        guest.prepare("app")


def test_an_outdated_agent_gets_neither_plan_nor_step_nor_offer(guest: Guest) -> None:
    drafts = steps.Drafts(None, guest.machine, guest.prepare("app").spec, "", NOW)
    assert patch_downgrade.is_allowed(None, guest.agent, "100")
    guest.agent.version = "0.9.0"
    assert not patch_downgrade.is_allowed(None, guest.agent, "100")
    for ask in (lambda: guest.prepare("vim"), lambda: drafts.downgrade([APP])):
        with pytest.raises(Conflict, match="is outdated"):
            ask()


def test_the_usual_policy_gets_an_offer_for_a_guest_but_not_for_its_host(
    guest: Guest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(policies, "get_policy", lambda *_: PolicyReport())
    assert [patch_downgrade.is_allowed(None, guest.agent, target) for target in ("100", "host")] == [True, False]


def test_a_plan_warns_of_each_fix_and_checks_its_probes_before_any_change(guest: Guest) -> None:
    guest.change(updates=[replace(one, packages=[replace(one.packages[0], security=one is TLS)]) for one in (APP, TLS)])
    assert guest.prepare("app", "tls", probes=[PORT]).spec.warnings == [
        "The downgrade of tls removes a security update."
    ]
    assert guest.orders.by_id["draft"].request_as(PatchSpec).probes == [PORT]


def test_a_search_needs_a_symptom_and_tries_no_vendors_release_nor_a_source_with_a_held_package(guest: Guest) -> None:
    guest.change(updates=[APP, TLS, VENDORS])
    guest.holds = ["lib*"]
    assert guest.prepare(search=True).progress.waiting == ["app"]
    assert guest.prepare("tls").progress.waiting == ["tls"]
    with pytest.raises(Conflict, match="no recent update that a search can test"):
        guest.prepare("tls", search=True)
    guest.symptoms = {}
    with pytest.raises(Conflict, match="needs a test from you"):
        guest.prepare(search=True)


def test_a_search_leaves_out_what_an_update_that_stays_installed_needs(guest: Guest) -> None:
    chain = [replace(VENDORS, needs=["tls"]), replace(TLS, needs=["libc"]), update("libc=1=2")]
    guest.change(updates=[APP, *chain, replace(update("zlib=1=2"), blocked_by=["zip"])])
    assert guest.prepare(search=True).progress.search.left_out == {
        "db": "may have migrated data",
        "tls": "needed by db",
        "libc": "needed by tls",
        "zlib": "needed by zip",
    }
    assert guest.prepare("app", "libc", search=True).progress.search.left_out == {"libc": "needed by tls"}


def test_a_search_includes_more_than_eight_updates(guest: Guest) -> None:
    guest.change(updates=[update(f"{name}=1=2") for name in "abcdefghi"])
    assert guest.prepare(search=True).progress.waiting == list("abcdefghi")


@pytest.mark.parametrize("source", ["a", "z"])
def test_the_admins_choices_in_the_newest_patch_hold_for_the_downgrade(guest: Guest, source: str) -> None:
    guest.change(updates=[APP, replace(TLS, source=source)])
    guest.orders.add("older")
    guest.orders.add("newer", request={"rollback": "never", "restart_except": ["redis*"], "probes": [PORT]})
    terms = guest.prepare("app", "tls").spec.options
    assert (terms.rollback, terms.restart_except, terms.probes) == ("never", ["redis*"], [PORT])
    terms = guest.prepare("app").spec.options
    assert (terms.rollback, terms.undo_losses, terms.restart_services) == ("auto", True, True)
    assert terms.probes == [Probe(kind="services")]


@pytest.mark.parametrize(
    ("patch", "allow_vendor", "protection"),
    [
        ({}, False, ("prefer-snapshot", "", False)),
        ({}, True, ("prefer-snapshot", ANY_STORAGE, True)),
        ({"protect": "require-snapshot"}, True, ("require-snapshot", "", False)),
        ({"protect": "require-backup", "backup_storage": "nas"}, False, ("require-backup", "nas", False)),
        ({"protect": "require-backup", "backup_storage": "nas"}, True, ("require-backup", "nas", True)),
    ],
)
def test_a_guest_is_protected_at_least_as_in_its_patch_and_anew_for_a_vendors_release(
    guest: Guest, patch: dict[str, str], allow_vendor: bool, protection: tuple[str, str, bool]
) -> None:
    guest.orders.add("older", request=patch)
    terms = guest.prepare("app", allow_vendor=allow_vendor).spec.options
    assert (terms.protect, terms.backup_storage, terms.backup_max_age_hours == 0) == protection
    guest.change(target=Target())
    assert guest.prepare("app").spec.options.protect == "none"


def test_a_downgrade_names_its_patches_and_expires_soon(guest: Guest) -> None:
    order = steps.Drafts(None, guest.machine, guest.prepare("app").spec, "", NOW).downgrade([APP, TLS])
    spec = order.request_as(PatchSpec)
    assert (spec.downgrade, spec.rollback) == (Downgrade(packages=["app", "tls"], patch_ids=["newer", "older"]), "auto")
    request = guest.orders.by_id["draft"].request
    assert (request["expires_at"], request["ignore_exclusion"]) == (stamp(NOW + timedelta(hours=1)), False)
    assert patch_downgrade.is_downgrade(order)
    assert not patch_downgrade.is_downgrade(guest.orders.add("patch"))
    assert not patch_downgrade.is_downgrade(replace(order, kind="reboot"))


@pytest.mark.parametrize("check", [None, []])
def test_the_last_listing_counts_without_the_very_versions_that_were_undone(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, check: list[Any] | None
) -> None:
    replacement = update("app=1=2", "added==2")
    listings = {"check": check, "patch": msgspec.to_builtins([replacement, TLS])}
    monkeypatch.setattr(patch_store, "recent_updates_of", lambda *_: listings)
    guest.status.body[recent_updates.KEY] = {"listed_by": "check", "patch_id": "patch"}
    guest.versions = guest.versions.undoing([("app", "3"), ("added", "2"), ("lib", "2")], "rollback")
    assert recent_updates.of(SimpleNamespace(cached={}.get), guest.status) == ([replacement] if check is None else [])


@pytest.mark.parametrize(("versions", "left"), [({}, [APP, TLS]), ({"app": "3", "tls": "2", "lib": "1"}, [TLS])])
def test_an_update_stays_downgraded_until_no_package_has_its_old_version(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, versions: dict[str, str], left: list[Any]
) -> None:
    monkeypatch.setattr(status_update, "place", lambda *_: PLACE)
    monkeypatch.setattr(patch_status_store, "find", lambda *_: guest.status)
    monkeypatch.setattr(patch_status_store, "put", lambda _tx, status: setattr(guest, "status", status))
    recent_updates.remember(None, guest.orders.add("back"), PatchReport(downgraded=[APP, TLS]), NOW)
    if versions:
        guest.install(**versions)
    recent_updates.remember(None, guest.orders.add("check"), PatchReport(recent_updates=[]), NOW)
    assert [one.update for one in recent_updates.record_of(guest.status).downgraded] == left


def test_a_reported_policy_refuses_the_host_only_while_it_is_recent(node: Node) -> None:
    def ask(tx: Tx) -> None:
        policies.ingest(tx, HostAgent("a1", DEFAULT, "a1"), PolicyReport(file="policy.toml"), node.now)
        agent, last = agent_store.get(tx, "a1", [DEFAULT]), node.now + policies.MAX_REPORT_AGE
        policies.require_downgrades(tx, agent, 100, last)
        policies.require_downgrades(tx, agent, None, last + timedelta(seconds=1))
        with pytest.raises(Conflict, match="host-downgrades"):
            policies.require_downgrades(tx, agent, None, last)

    node.write(ask)


def test_a_plan_drafts_an_order_and_shows_its_warnings_only_if_there_is_work(guest: Guest) -> None:
    guest.symptoms, guest.warnings = {}, ["Its partner is down."]
    guest.install(app="2")
    (warning,) = guest.prepare("app=3").spec.warnings
    assert warning.endswith("shop has app=2.")
    assert not guest.orders.by_id
    assert "Its partner is down." in guest.prepare("app").spec.warnings


def test_an_update_whose_packages_a_check_has_not_found_is_not_listed(
    guest: Guest, monkeypatch: pytest.MonkeyPatch
) -> None:
    report = PatchReport(recent_updates=[APP, TLS], installed=InstalledReport(digest="d"))
    listed = msgspec.to_builtins(report.recent_updates)
    monkeypatch.setattr(status_update, "place", lambda *_: PLACE)
    monkeypatch.setattr(patch_status_store, "find", lambda *_: guest.status)
    monkeypatch.setattr(patch_status_store, "put", lambda _tx, row: setattr(guest, "status", row))
    check = guest.orders.add("check")
    for versions, expected in (({"tls": "2"}, [TLS]), ({"tls": "2", "app": "2"}, [APP, TLS])):
        guest.install(**versions)
        recent_updates.remember(None, check, report, NOW)
        assert recent_updates.of(SimpleNamespace(cached=lambda _key: listed), guest.status) == expected
