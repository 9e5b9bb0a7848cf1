import json
from dataclasses import asdict, replace
from datetime import timedelta

import pytest
from sqlalchemy import event

from nanny_ops.control.db.tables.core import packages
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.windows import window_service
from nanny_ops.errors import Conflict, Forbidden
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.window import WindowRequest
from tests.support import released_requests
from tests.unit.control.assistant.site import TEAM, Site

QUESTION = (
    "Which guests are exposed to the new OpenSSL vulnerability, what would it cost to patch them tonight, and do it"
)


async def test_tonight_becomes_a_one_time_schedule_in_the_nodes_time_zone(site: Site) -> None:
    state = await site.ask(QUESTION)
    dry_run, apply, scan = state.results.actions.steps
    assert (apply.depends_on, state.pending_actions) == ([dry_run.step_id], [apply, scan])
    assert apply.arguments["request"]["policy"]["only"] == ["libssl3", "openssl"]
    assert site.call("schedule_overview").rows == []
    site.approve(apply)
    rows = site.call("schedule_overview").rows
    assert [(row["type"], row["start"][:16]) for row in rows] == [
        ("schedule", "2026-01-31T21:00"),
        ("window", "2026-01-31T21:00"),
    ]
    assert "The privileges of jobs on pve1 are unknown." in rows[0]["reason"]
    assert "may not work as requested" in site.call("schedule_overview").summary
    assert site.placed("rollout") == []
    site.approve(scan)
    [rollout] = site.placed("rollout")
    request = rollout.request
    assert (request["select"]["vmids"], request["policy"]["mode"], request["by_hand"]) == ([105], "dry-run", True)


async def test_a_schedule_installs_only_the_packages_of_the_approved_plan(site: Site) -> None:
    site.approve(*(await site.ask("patch web1 and web2 tonight")).pending_actions)
    [schedule], _ = site.database.read_now(lambda tx: schedule_view.page(tx, site.person, 1, 0, "", site.now))
    assert schedule.policy.only == ["libssl3", "nginx", "openssl"]


async def test_a_namesake_with_the_same_vmid_elsewhere_is_not_patched(site: Site) -> None:
    site.add_standalone()
    [action] = (await site.ask("patch alpha/101")).pending_actions
    [key] = site.approve(action).ids
    targets, _ = site.database.read_now(lambda tx: rollout_view.targets(tx, site.person, key, 10, 0))
    assert [(target.name, target.node) for target in targets] == [("web1", "pve1")]


async def test_a_named_window_is_used(site: Site) -> None:
    night = WindowRequest(name="night", cron="0 5 * * *", duration_seconds=7200)
    site.database.write_now(lambda tx: window_service.create(tx, site.person, night, site.now))
    site.approve(*(await site.ask("patch pve1 in the night window")).pending_actions)
    [rollout] = site.placed("rollout")
    assert (rollout.request["window"], rollout.request["reboot"]) == ("night", "never")
    assert rollout.request["policy"]["dist_upgrade"]


def test_the_released_call_of_the_tool_gets_a_protected_and_checked_patch(site: Site) -> None:
    arguments = json.loads(released_requests.RECORDED["patch_targets"]["body"])
    site.approve(site.call("patch_targets", **arguments).actions[-1])
    [rollout] = site.placed("rollout")
    policy = rollout.request["policy"]
    assert policy["protect"] == "prefer-snapshot"
    assert policy["backup_storage"] == "@auto"
    assert [probe["kind"] for probe in policy["probes"]] == ["services"]
    assert policy["restart_services"]


def test_the_proposed_policy_shows_every_field(known: Site) -> None:
    action = known.call("patch_targets", targets=["web1"]).actions[-1]
    assert action.arguments["request"]["policy"].keys() == asdict(PatchTerms(mode="apply")).keys()


async def test_a_conversation_and_a_call_propose_a_canary_and_restarts_but_no_reboot(site: Site) -> None:
    [asked] = (await site.ask("patch web1 and web2")).pending_actions
    called = site.call("patch_targets", targets=["web1", "web2"]).actions[-1]
    request = called.arguments["request"]
    assert asked.arguments["request"] == request
    assert (request["rings"][0]["canary"], request["policy"]["restart_services"]) == (True, True)
    assert (request["by_hand"], request["reboot"]) == (True, "never")


def test_a_node_is_never_rebooted(known: Site) -> None:
    action = known.call("patch_targets", targets=["pve1"], reboot=True, always_reboot=True).actions[-1]
    assert action.arguments["request"]["reboot"] == "never"


async def test_an_outdated_plan_is_refused(site: Site) -> None:
    [action] = (await site.ask("patch web1 tonight")).pending_actions
    site.change(packages, "nginx", candidate="2.0")
    with pytest.raises(Conflict, match="have changed"):
        site.approve(action)
    site.now += timedelta(days=2)
    with pytest.raises(Conflict, match="has passed"):
        site.approve(action)


async def test_an_approval_after_the_start_keeps_the_end_and_the_plan(site: Site) -> None:
    [action] = (await site.ask("patch web1 in 1 minute")).pending_actions
    site.now += timedelta(seconds=61)
    site.approve(action)
    assert site.placed("rollout")[0].request["until"] == "2026-01-31T09:01:00+01:00"
    [rollout], _ = site.database.read_now(lambda tx: rollout_view.page(tx, site.person, 1, 0))
    assert rollout.request.plan_hash == rollout.plan_hash


@pytest.mark.parametrize("rights", [{"roles": {TEAM: "viewer"}}, {"scopes": ["read"]}])
async def test_a_reader_sees_the_plan_but_cannot_carry_it_out(known: Site, rights: dict) -> None:
    known.person = replace(known.person, **rights)
    [action] = (await known.ask("patch web1")).pending_actions
    with pytest.raises(Forbidden):
        known.approve(action)


def test_members_of_a_service_are_estimated_one_after_the_other(known: Site) -> None:
    figures = known.call("patch_estimate", packages=["openssl"]).figures
    assert figures == {"minutes": 20, "updates": 3, "snapshots": 2, "reboots": 0, "cost": 0.06}


def test_an_estimate_reads_guests_and_their_patch_status_once(site: Site) -> None:
    statements: list[str] = []
    event.listen(site.database._reading, "before_cursor_execute", lambda *call: statements.append(call[2]))
    assert site.call("patch_estimate", packages=["openssl"]).rows
    # These load no list of guests: they ask who still reports one, for the control plane's own, and for a few fields.
    narrow = ("EXISTS", "LIKE", "AS system", "AS nameserver", "FROM guests LEFT OUTER JOIN upkeep")
    reads = [text for text in statements if not any(word in text for word in narrow)]
    of_failed_targets, of_links = (text for text in reads if "FROM upkeep" in text and "IS NOT NULL" in text)
    reads.remove(of_failed_targets)
    reads.remove(of_links)
    assert [sum(f"FROM {table}" in text for text in reads) for table in ("guests", "upkeep")] == [1, 1]


def test_the_summary_has_the_forecast(known: Site) -> None:
    assert "The privileges of jobs on pve1 are unknown." in known.call("patch_estimate", packages=["openssl"]).summary


async def test_a_schedule_that_is_not_active_has_no_forecast(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.approve((await site.ask(QUESTION)).results.actions.steps[1])
    page = schedule_view.page
    monkeypatch.setattr(schedule_view, "page", lambda *args: ([replace(page(*args)[0][0], state="paused")], 1))
    row = site.call("schedule_overview").rows[0]
    assert (row["state"], row["reason"]) == ("paused", "")
