from datetime import timedelta

from nanny_ops.control.events import fleet_events
from tests.unit.control.assistant.site import TEAM, Site


def test_history_has_patches_but_no_dry_runs(site: Site) -> None:
    site.database.write_now(lambda tx: site.order(tx, "good", "web1", request={"mode": "apply"}))
    site.database.write_now(lambda tx: site.order(tx, "bad", "web2", request={"mode": "apply"}, outcome="timed_out"))
    assert {row["order"] for row in site.call("patch_history").rows} == {"good", "bad"}
    assert site.call("patch_history", failed=True).subjects == ["web2"]
    assert site.call("patch_history", invert=True, tags=["prod"]).subjects == ["web2", "db1"]
    site.database.write_now(lambda tx: site.order(tx, "now", "db1", request={"mode": "apply"}, status="running"))
    assert site.call("patch_history", unfinished=True).subjects == ["db1"]


def test_failed_tasks_belong_to_a_guest_and_a_period(known: Site) -> None:
    assert [known.call("failed_tasks", targets=[name]).total for name in ("wiki", "pve3", "web1")] == [1, 1, 0]
    known.now += timedelta(days=8)
    assert known.call("failed_tasks").total == 0


def test_events_belong_to_a_guest(site: Site) -> None:
    moved = fleet_events.Change("guest.migrated", "lxc/101", detail={"from": "pve2", "to": "pve1"})
    place = fleet_events.Place(TEAM, site.scope, site.scope, "alpha")
    site.database.write_now(lambda tx: fleet_events.emit(tx, place, [moved], site.now))
    assert [row["detail"] for row in site.call("recent_events", targets=["web1"]).rows] == ["from pve2, to pve1"]
    assert site.call("recent_events", tags=["dev"]).rows == []


async def test_a_question_about_failures_finds_a_failed_patch(site: Site) -> None:
    site.database.write_now(lambda tx: site.order(tx, "bad", "web2", request={"mode": "apply"}, outcome="timed_out"))
    assert "1 failed patch order" in (await site.ask("did anything fail last night?")).results.report.markdown


async def test_patches_without_protection_are_found(site: Site) -> None:
    prefer = {"mode": "apply", "protect": "prefer-snapshot"}
    site.database.write_now(lambda tx: site.order(tx, "safe", "web1", request=prefer))
    site.database.write_now(lambda tx: site.order(tx, "lacked", "web2", request=prefer, result={"unprotected": "mp0"}))
    site.database.write_now(lambda tx: site.order(tx, "bare", "db1", request={"mode": "apply"}))
    assert {row["order"] for row in site.call("patch_history", unprotected=True).rows} == {"lacked", "bare"}
    answer = (await site.ask("was anything updated without a backup?")).results.report.markdown
    assert "2 unprotected patch orders" in answer
