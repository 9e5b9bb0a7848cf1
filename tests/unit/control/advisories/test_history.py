"""When a hole was first seen, its fix installed and the new code running; holds, acceptances and the event."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.admin import retention
from nanny_ops.control.advisories import acceptance, fixes, matcher
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import exposures
from nanny_ops.control.db.tables.core import events
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.holds import hold_admin, update_supply
from nanny_ops.control.reports import closed_cves
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.cve import CveAcceptanceRequest
from nanny_ops.protocol.hold import ExceptionRequest
from tests.fakes import advisory_feeds as feeds
from tests.fakes.advisory_feeds import fixed, unfixed
from tests.unit.control.advisories.site import OPERATOR, A, B, C, CveSite, package

OLD, NEW = (package("libssl3", version, "openssl") for version in ("3.0.1-1", "3.0.2-1"))
HOUR = timedelta(hours=1)


@pytest.fixture
def exposed(site: CveSite) -> CveSite:
    site.load("debian", feeds.debian({"openssl": {A: fixed("3.0.2-1"), B: unfixed()}}))
    site.check("g100", OLD)
    return site


def accept(site: CveSite, cve: str = A, until: str = "2026-12-03", **more: Any) -> Any:
    request = CveAcceptanceRequest(**{"cve": cve, "reason": "Not reachable", "until": until, **more})
    added = site.database.write_now(lambda tx: acceptance.add(tx, OPERATOR, request, site.now))
    site.match()
    return added


def announced(site: CveSite) -> list[list[str]]:
    query = events.select().where(events.c.kind == "cve.exposed").order_by("seq")
    rows = site.database.read_now(lambda tx: tx.connection.execute(query).all())
    return [[one["cve"] for one in row.payload["record"]["detail"]["cves"]] for row in rows]


def test_cve_is_closed_only_after_affected_services_restart(exposed: CveSite) -> None:
    began = exposed.now
    exposed.now += HOUR
    exposed.check("g100", NEW, order_id="patch-1", stale={"nginx.service": ["libssl3"], "cron.service": ["libc6"]})
    found = exposed.shown(A)["g100"]
    assert (found.state, found.note) == ("not_running", "Restart required: nginx.service.")
    exposed.now += HOUR
    exposed.check("g100", NEW, package("other", "1"), order_id="patch-2", stale={"cron.service": ["libc6"]})
    (row,) = exposed.history()
    assert (row.first_seen_at, row.installed_at, row.closed_at) == (began, began + HOUR, began + 2 * HOUR)
    assert (row.order_id, row.closed_as, exposed.listed()) == ("patch-1", "fixed", [])


@pytest.mark.parametrize("how", ["reboot", "restart"])
def test_a_fix_is_effective_from_the_restart_and_not_from_the_check_before(exposed: CveSite, how: str) -> None:
    exposed.check("g100", NEW, stale={"nginx.service": ["libssl3"]})
    exposed.now += 50 * HOUR
    order: Any = SimpleNamespace(agent_id="agent-pve1", target="lxc:100", guest_id=None)

    def restart(tx: Tx) -> None:
        kept = patch_status_store.find(tx, *status_update.place(tx, order))
        patch_status_store.put(tx, replace(kept, body=kept.body | {"services": ["nginx.service"]}))
        if how == "reboot":
            status_update.after_reboot(tx, order, exposed.now)
        else:
            status_update.after_restart(tx, order, "nginx", exposed.now)

    exposed.database.write_now(restart)
    exposed.match()
    assert [(row.closed_as, row.closed_at) for row in exposed.history()] == [("fixed", exposed.now)]


@pytest.mark.parametrize("meanwhile", [None, "qemu"])
def test_a_new_guest_does_not_inherit_the_packages_of_its_vmid(exposed: CveSite, meanwhile: str | None) -> None:
    exposed.check("g101", NEW)
    assert exposed.shown(A)["g101"].state == "not_affected"
    del exposed.fleet.guests[101]
    if meanwhile:
        exposed.fleet.add(101, "pve1", kind=meanwhile)
    exposed.fleet.says("pve1")
    exposed.fleet.add(101, "pve1")
    exposed.fleet.says("pve1")
    exposed.match()
    assert exposed.shown(A)["g101"].state == "unknown"


@pytest.mark.parametrize("ended", ["fixed", "withdrawn"], ids=["restore", "gap in the feed"])
def test_reappearing_cve_gets_a_new_row_with_its_original_deadline(exposed: CveSite, ended: str) -> None:
    began = exposed.now
    exposed.now += 40 * HOUR
    if ended == "fixed":
        exposed.check("g100", NEW)
        exposed.check("g100", OLD)
    else:
        for holes in ({C: unfixed()}, {A: fixed("3.0.2-1")}):
            exposed.load("debian", feeds.debian({"openssl": holes | {B: unfixed()}}))
    exposed.check("g101", OLD)
    assert [(row.name, row.closed_as, row.fixable_at) for row in exposed.history()] == [
        ("g100", ended, began),
        ("g100", "", began),
        ("g101", "", exposed.now),
    ]


def test_a_new_guest_does_not_inherit_the_history_of_its_vmid(exposed: CveSite) -> None:
    exposed.check("g100", NEW)
    exposed.database.write_now(lambda tx: tx.connection.execute(exposures.update().values(name="deleted")))
    assert exposed.shown(A)["g100"].fixed_at is None
    exposed.now += HOUR
    exposed.check("g100", OLD)
    assert exposed.history()[-1].fixable_at == exposed.now


def test_a_fix_stays_unknown_until_a_reboot_if_processes_cannot_be_read(exposed: CveSite) -> None:
    exposed.check("g100", NEW, stale=None)
    (row,) = exposed.history()
    assert (row.state, row.closed_at, row.installed_at) == ("unknown", None, exposed.now)
    assert "could not be read" in exposed.shown(A)["g100"].note
    place = row.scope, row.target
    assert "It is unknown" in exposed.database.read_now(lambda tx: fixes.doubt(tx, place, A, exposed.now))
    exposed.now += HOUR
    order: Any = SimpleNamespace(agent_id="agent-pve1", target="lxc:100", guest_id=None)

    def reboot_and_check(tx: Tx) -> None:
        status_update.after_reboot(tx, order, exposed.now)
        kept = patch_status_store.find(tx, *place)
        patch_status_store.put(tx, replace(kept, body={"installed": kept.body["installed"] | {"stale": None}}))

    exposed.database.write_now(reboot_and_check)
    exposed.match()
    assert [(row.closed_as, row.closed_at) for row in exposed.history()] == [("fixed", exposed.now)]


def test_a_guest_that_was_exposed_counts_apart_from_one_that_never_was(exposed: CveSite) -> None:
    exposed.now += 48 * HOUR
    exposed.check("g100", NEW)
    exposed.check("g101", NEW)
    cve, found = exposed.database.read_now(lambda tx: advisory_query.show(tx, OPERATOR, A, exposed.now))
    assert (cve.targets["not_affected"], cve.shown_targets) == (2, {"unknown": 2, "fixed": 1, "not_affected": 1})
    assert [(one.name, one.shown_state, one.note) for one in found[2:]] == [
        ("g100", "fixed", "Fixed on 2026-12-03, exposed since 2026-12-01."),
        ("g101", "not_affected", ""),
    ]


def test_a_package_that_no_repository_offers_is_not_called_a_foreign_build(exposed: CveSite) -> None:
    exposed.check("g101", package("bash", "5.2-1", origin=""))
    assert exposed.of("g101")[0].why.startswith("It has 1 package that none of its repositories offers")
    assert exposed.of("g101")[0].not_covered == ["bash"]
    assert "Proxmox" not in exposed.warnings()


def test_cve_closed_without_a_fix_is_not_recorded_as_fixed(exposed: CveSite) -> None:
    for packages in ([package("other", "1")], [OLD], [OLD._replace(origin="Other")], [OLD]):
        exposed.check("g100", *packages)
    exposed.check("g101", OLD)
    del exposed.fleet.guests[101]
    for _ in range(12):
        exposed.fleet.says("pve1")
    exposed.match()
    exposed.load("debian", feeds.debian({"openssl": {A: fixed("0"), B: unfixed()}}))
    assert [(row.closed_as, row.installed_at) for row in exposed.history()] == [
        (word, None) for word in ("removed", "not_covered", "withdrawn", "gone")
    ]


def test_the_kernel_stays_open_until_a_check_after_the_reboot(site: CveSite) -> None:
    site.load("debian", feeds.debian({"linux": {A: fixed("6.1.76-1")}}))
    old, new = (
        package("linux-image-6.1.0-17-amd64", "6.1.69-1", "linux"),
        package("linux-image-6.1.0-18-amd64", "6.1.76-1", "linux"),
    )
    site.check("g200", old, new, kernel="6.1.0-17-amd64", order_id="patch-1")
    site.check("g200", old, new, kernel="")
    assert (site.states("g200"), site.of("g200")[0].coverage) == ({A: "not_running"}, "unknown")
    site.check("g200", old, new, kernel="6.1.0-18-amd64")
    assert [(row.closed_as, row.order_id) for row in site.history()] == [("fixed", "patch-1")]


def test_a_hold_shows_at_once(exposed: CveSite) -> None:
    request = ExceptionRequest(
        package="libssl*", reason="The vendor says so.", scope="guest", guest_id=exposed.ids["g100"]
    )
    exposed.check("g101", OLD)
    exposed.database.write_now(lambda tx: hold_admin.add(tx, OPERATOR, request, exposed.now))
    exposed.match()
    assert exposed.listed()[0].targets == {"fix_available": 1, "held": 1}
    assert exposed.shown(A)["g100"].note == "libssl3 is held: The vendor says so."


def test_an_accepted_risk_returns_on_its_day(exposed: CveSite) -> None:
    exposed.check("g101", OLD)
    accept(exposed, target_id=exposed.ids["g100"])
    assert exposed.listed()[0].targets == {"fix_available": 1, "accepted": 1}
    assert exposed.shown(A)["g100"].note == "Until 2026-12-03: Not reachable"
    accept(exposed, A.lower())
    assert (exposed.listed(), exposed.of("g101")[0].open, exposed.listed(state="accepted")[0].targets) == (
        [],
        0,
        {"accepted": 2},
    )
    exposed.now += timedelta(days=2)
    exposed.match()
    assert exposed.listed()[0].targets == {"fix_available": 2}


def test_an_acceptance_needs_an_id_a_reason_and_an_end(exposed: CveSite) -> None:
    for wrong in (
        {"cve": "openssl"},
        {"reason": " "},
        {"until": "soon"},
        {"until": "2026-01-01"},
        {"until": "2030-01-01"},
    ):
        with pytest.raises(ValidationFailed):
            accept(exposed, **wrong)
    assert "No feed lists CVE-2099-9999" in accept(exposed, "2099\N{EN DASH}9999").hint


def test_new_exploited_or_critical_cves_emit_one_event(exposed: CveSite) -> None:
    assert announced(exposed) == []
    exposed.load("kev", feeds.kev(A, B))
    exposed.check("g101", OLD)
    assert announced(exposed) == [[B, A]]
    exposed.load("almalinux", feeds.osv(("CVE-2099-7777", "Critical: tar", {"tar": "2-1.el9"})))
    exposed.check("g101", package("tar", "1-1.el9", origin="AlmaLinux"), system="almalinux 9")
    assert announced(exposed)[1:] == [["CVE-2099-7777"]]


def test_two_control_planes_record_a_cve_once(site: CveSite) -> None:
    site.load("debian", feeds.debian({"openssl": {A: fixed("3.0.2-1")}}))
    site.match = lambda: None
    site.check("g100", OLD)

    async def both() -> None:
        await asyncio.gather(*(Matcher(site.database, update_supply, lambda: site.now).round() for _ in range(2)))

    asyncio.run(both())
    assert len(site.history()) == 1


def test_only_old_closed_rows_are_deleted(exposed: CveSite) -> None:
    exposed.check("g100", NEW)
    exposed.check("g101", OLD)
    for days, left in ((729, 2), (731, 1)):
        later = exposed.now + timedelta(days=days)
        exposed.database.write_now(lambda tx, later=later: retention.delete_old(tx, Settings(), later))
        assert len(exposed.history()) == left


def test_a_large_fleet_is_read_every_five_minutes_at_most(site: CveSite, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(matcher, "REST_PER_TARGET", matcher.FULL_INTERVAL)  # as if each target were 10,000
    site.load("debian", feeds.debian({"openssl": {A: fixed("3.0.2-1")}}))
    site.check("g100", OLD)
    assert matcher.LONGEST_REST < asyncio.run(site.matcher.round()) <= matcher.FULL_INTERVAL


def test_the_report_names_the_cves_that_its_patches_closed_and_those_still_to_be_evaluated(exposed: CveSite) -> None:
    def told(order_id: str) -> list[tuple[str, str, list[str]]]:
        (row,) = exposed.history()
        patch = SimpleNamespace(id=order_id, place=(row.scope, row.target), started_at=exposed.now)
        found = exposed.database.read_now(lambda tx: list(closed_cves.items(tx, row.team_id, [patch])))
        return [(item.name, item.status, item.lines) for item in found]

    exposed.now += HOUR
    assert told("patch-1") == [("Not evaluated yet", "", ["g100"])]
    exposed.check("g100", NEW, order_id="patch-1", stale={"nginx.service": ["libssl3"]})
    assert [status for _, status, _ in told("patch-1")] == ["fix installed, still open"]
    exposed.check("g100", NEW, order_id="check-2", stale={})
    ((name, status, (line,)),) = told("patch-1")
    assert name == "1 CVE on g100"
    assert status == "closed"
    assert line.startswith(A)
    assert line.endswith("openssl, on g100)")
    assert told("patch-0") == []
