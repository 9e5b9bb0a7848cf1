"""A named downgrade, from the route to the guest's story."""

from dataclasses import replace
from datetime import timedelta

import pytest
from sqlalchemy import update

from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.downgrades import ending, parent_order
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.failures import failure_history
from nanny_ops.control.gate import store as gate_store
from nanny_ops.control.holds import held_suspects
from nanny_ops.control.notifications import event_text
from nanny_ops.control.update_status import announcement
from nanny_ops.protocol import record_text
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.clock import stamp
from tests.support.console_site import Reporter
from tests.unit.control.downgrades import site
from tests.unit.control.downgrades.site import Node

ALL_NEW = {"acl": 2, "nginx": 2, "openssl": 2}


def holds(node: Node) -> dict[str, str]:
    return {
        one.package: one.charge for one in node.write(lambda tx: held_suspects.held_suspects_of_teams(tx, [DEFAULT]))
    }


def messages(node: Node, kind: str) -> list[event_text.Text]:
    events = node.write(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(DEFAULT)))
    records = [event.payload["record"] for event in events if event.kind == kind]
    return node.write(lambda tx: [event_text.describe(tx, DEFAULT, record) for record in records])


def test_the_command_of_the_mail_ends_the_symptom_by_a_careful_patch(node: Node) -> None:
    node.monday("nginx")
    (mail,) = messages(node, "regression.found")
    assert "run 'nanny-ops patch downgrade web1 nginx'" in " ".join(mail.lines)
    run = node.downgrade("nginx")
    assert (run["outcome"], run["symptom"], run["changed"]) == ("ok", "ended", True)
    patch, check = node.records
    assert (patch["protect"], patch["rollback"], patch["restart_services"]) == ("prefer-snapshot", "auto", True)
    assert check["regression_check"]["alone"]
    assert record_text.labelled(node.story().as_record())[:2] == [
        "Status: a downgrade fixed the failure",
        "Cause: nginx 2 (confirmed)",
    ]
    assert messages(node, "downgrade.ended")[0].title == "web1: nginx downgraded; the failure is fixed"
    assert messages(node, "patch.ended")[2].title.partition(": ")[2].startswith("downgrade")


@pytest.mark.safeguard
def test_a_downgraded_source_is_held_until_a_newer_version_comes(node: Node) -> None:
    node.monday()
    assert node.downgrade("libssl3")["symptom"] == "unknown"
    assert holds(node) == dict.fromkeys(["libssl3", "openssl"], "was downgraded on web1")
    node.patch()
    assert node.has == ALL_NEW | {"openssl": 1}
    assert not messages(node, "updates.undone")
    node.newest = 3
    node.check()
    node.patch()
    assert (node.has["openssl"], holds(node)) == (3, {})
    assert (node.plan("openssl=2")["chosen"], node.plan("openssl=3")["chosen"]) == ([], ["openssl"])


def test_the_announcement_of_a_downgraded_fix_says_that_it_is_held(node: Node) -> None:
    node.monday()
    node.downgrade("libssl3")
    node.check()
    node.write(lambda tx: announcement.announce_waiting_fixes(tx, DEFAULT, node.now))
    (mail,) = messages(node, "security.waiting")
    assert mail.lines[-1] == "Held on web1, so the next run skips: libssl3 2, openssl 2"


def test_a_refused_downgrade_is_no_failed_patch_in_the_history(node: Node) -> None:
    node.monday()
    node.declined, node.needed = "acl", "openssl"
    assert [node.downgrade(name)["outcome"] for name in ("acl", "openssl")] == ["refused", "rolled_back"]
    assert node.http.get("/api/overview").json()["history"] == "rolled back: web1"


def test_a_repeated_downgrade_changes_nothing(node: Node) -> None:
    node.monday("nginx")
    node.downgrade("nginx")
    again = node.downgrade("nginx")
    assert (again["outcome"], again["changed"], again["orders"]) == ("nothing_to_do", False, [])


def test_the_wrong_package_fails_and_the_story_offers_the_search(node: Node) -> None:
    node.monday("openssl")
    run = node.downgrade("nginx")
    assert (run["outcome"], run["symptom"]) == ("unhealthy", "stays")
    assert node.story().summary == "The downgrade of nginx did not fix the failure."
    assert node.story().way_back == "nanny-ops patch downgrade web1 --search"


def test_a_successful_search_names_an_earlier_downgrade_that_is_still_in_place(node: Node) -> None:
    node.monday("nginx")
    node.downgrade("openssl")
    reason = node.downgrade(search=True)["reason"]
    assert "the earlier downgrade of openssl is still in place" in reason
    assert "end its hold with 'nanny-ops patch web1 --only libssl3,openssl --include-held" in reason
    assert "earlier downgrade of nginx" not in reason


def test_a_moment_without_a_crash_is_no_proof_of_its_end(node: Node) -> None:
    node.signal = "process"
    node.monday("nginx")
    assert node.downgrade("nginx")["symptom"] == "unknown"
    assert node.story().summary == "No crash was seen since the downgrade."


@pytest.mark.parametrize("signal", ["request", "page"])
def test_failures_from_before_a_downgrade_say_nothing_about_it(node: Node, signal: str) -> None:
    node.signal, node.has_clients = signal, False
    node.monday("nginx")
    run = node.downgrade("nginx")
    assert (run["outcome"], run["symptom"]) == ("ok", "unknown")
    assert "is not verified as a fix yet" in node.story().summary
    assert not node.story().way_back


@pytest.mark.parametrize(("is_in_result", "count"), [(False, 2), (True, 1)])
def test_a_symptom_that_outlasts_a_downgrade_is_told_once_more(node: Node, is_in_result: bool, count: int) -> None:
    node.signal, node.has_clients = "job", is_in_result
    node.monday("openssl")
    node.now += timedelta(minutes=2)
    node.downgrade("nginx")
    node.has_clients = True
    node.check()
    node.check()
    told = [*messages(node, "regression.found"), *messages(node, "failure.found")]
    assert len(told) == count
    assert is_in_result or "the downgrade of nginx did not fix the failure" in str(told[-1])


@pytest.mark.safeguard
def test_a_rolled_back_downgrade_leaves_no_hold_and_no_pending_older_version(node: Node) -> None:
    node.monday()
    node.needed = "openssl"
    run = node.downgrade("openssl")
    assert (run["outcome"], run["changed"], run["downgraded"], holds(node)) == ("rolled_back", False, [], {})
    assert node.http.get("/api/proxmox/guests?vmid=100").json()["items"][0]["upkeep"]["pending"] == 0
    assert node.plan("openssl")["chosen"] == ["openssl"]


def test_a_guest_that_needs_repair_gets_its_downgrade_and_is_seen_repaired(node: Node) -> None:
    node.breaks_at_night = True
    node.monday("nginx")
    assert node.story().next_step.startswith("To downgrade nginx without a rollback, run")
    assert node.downgrade("nginx")["symptom"] == "ended"
    assert node.records[0]["restart_also"] == ["nginx.service"]
    assert node.story().summary == "Working again since the downgrade."


@pytest.mark.safeguard
@pytest.mark.parametrize("has_begun", [False, True])
def test_a_cancelled_downgrade_finishes_only_a_running_step(node: Node, has_begun: bool) -> None:
    node.monday("nginx")
    key = node.place("nginx").json()["id"]
    assert "is still running" in node.place("acl").text
    (record,) = node.advance()
    if has_begun:
        node.begin(record)
    node.http.post(f"/api/orders/{key}/cancel").raise_for_status()
    node.work()
    run = node.http.get(f"/api/downgrades/{key}").json()
    assert (run["status"], run["changed"], len(run["orders"])) == ("cancelled", has_begun, 1)


@pytest.mark.safeguard
def test_an_agent_that_would_install_updates_instead_does_not_get_the_lease(node: Node) -> None:
    node.monday()
    key = node.place("nginx").json()["id"]
    (record,) = node.advance()
    node.write(lambda tx: agent_store.change(tx, "a1", version="0.9.0"))
    assert not node.begin(record).json()["proceed"]
    node.advance()
    assert node.http.get(f"/api/downgrades/{key}").json()["outcome"] == "refused"


def test_a_story_quotes_no_name_that_is_not_that_of_a_package(node: Node) -> None:
    node.monday("nginx")
    node.recent["nginx"] = replace(node.recent["nginx"], source="x'; reboot")
    node.check()
    assert "reboot" not in node.story().next_step


@pytest.mark.safeguard
def test_a_downgrade_waits_at_the_gate_while_a_partner_is_patched(node: Node) -> None:
    node.patch()
    node.write(
        lambda tx: tx.connection.execute(
            update(guests)
            .where(guests.c.vmid.in_([100, 101]))
            .values(tags="service-shop", node="pve1", status="running")
        )
    )
    partner = node.http.post("/api/patches", json={"agent_id": "a1", "vmid": 101, "mode": "apply"}).json()
    assert node.begin(partner).json()["proceed"]
    node.place("nginx")
    (record,) = [one for one in node.advance() if one["downgrade"]]
    assert "service-shop" in node.begin(record).text


def test_a_downgrade_says_that_it_waits_for_a_maintenance(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    node.patch()
    agent = node.write(lambda tx: agent_store.find(tx, "a1"))
    states = {agent.cluster_pk or agent.id: "running"}
    monkeypatch.setattr(gate_store, "maintenance_states", lambda *_: states)
    path = node.place("nginx").headers["Location"]
    (record,) = node.advance()
    for reason in ("It waits: A node of its cluster is in maintenance.", "Downgrading nginx"):
        node.begin(record)
        node.now += parent_order.START_INTERVAL
        node.advance()
        assert node.http.get(path).json()["reason"].startswith(reason)
        states.clear()


def test_without_a_cause_the_list_marks_no_update_and_offers_the_search(node: Node) -> None:
    node.why = "unit"
    node.monday("openssl")
    listed = node.plan()
    assert listed["way_back"] == "nanny-ops patch downgrade web1 --search"
    assert not any(one["is_suspect"] or one["is_likely"] for one in listed["updates"])
    assert node.downgrade(search=True)["faulty"] == ["openssl"]
    assert (len(messages(node, "failure.found")), messages(node, "regression.found")) == (1, [])


def test_a_guess_about_a_broken_guest_is_offered_as_a_search(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    broken = site._broken("nginx")
    broken["suspects"] = [{"name": name, "version": "2", "why": "library"} for name in ("nginx", "libssl3")]
    monkeypatch.setattr(site, "_broken", lambda _: broken)
    node.breaks_at_night = True
    node.monday("openssl")
    assert node.story().cause == "Cause: not found yet; candidates: nginx 2, libssl3 2."
    assert node.story().way_back == "nanny-ops patch downgrade web1 --search"
    text = " ".join(messages(node, "patch.ended")[0].lines)
    assert "not found yet; candidates: nginx 2, libssl3 2" in text
    assert text.count("Cause:") == 1


@pytest.mark.parametrize(
    ("declined", "outcome", "headline"),
    [("", "partial", "downgrade ended; result not verified"), ("nginx", "refused", "downgrade could not be started")],
)
def test_a_downgrade_that_loses_its_guest_says_whether_packages_changed(
    node: Node, declined: str, outcome: str, headline: str
) -> None:
    node.monday("nginx")
    node.declined = declined
    key = node.place("nginx").json()["id"]
    (record,) = node.advance()
    node.begin(record)
    Reporter(node.http).finish(record["id"], claim="c", **node.result(record))
    node.write(lambda tx: tx.connection.execute(update(guests).values(gone_at=node.now)))
    node.advance()
    run = node.http.get(f"/api/downgrades/{key}").json()
    assert (run["outcome"], run["changed"], run["record"]["headline"]) == (outcome, not declined, headline)
    assert ("no package was changed" in run["reason"]) == bool(declined)


@pytest.mark.parametrize(("outcome", "is_said"), [(Outcome.CANCELLED, True), (Outcome.ROLLED_BACK, False)])
def test_the_outcome_decides_whether_a_summary_says_that_nothing_has_changed(outcome: Outcome, is_said: bool) -> None:
    assert (
        "no package was changed" in ending.complete(None, Progress(), outcome, ResultRecord()).values("note")
    ) == is_said


@pytest.mark.parametrize(
    ("faulty", "symptom", "headline"),
    [("nginx", "ended", "; the failure is fixed"), ("openssl", "stays", ", but the failure continues")],
)
def test_a_later_check_updates_a_result_that_was_not_verified(
    node: Node, monkeypatch: pytest.MonkeyPatch, faulty: str, symptom: str, headline: str
) -> None:
    node.signal, node.has_clients = "request", False
    node.monday(faulty)
    path = f"/api/downgrades/{node.downgrade('nginx')['id']}"
    node.check()
    assert node.http.get(path).json()["record"]["headline"] == "nginx downgraded; fix not verified yet"
    look = node._look

    def with_dated_success(record: site.Record) -> site.Record:
        report = look(record)
        for one in report["regression_check"]["regressions"]:
            one["worked_at"] = stamp(node.now) if one["state"] == "ended" else ""
        return report

    monkeypatch.setattr(node, "_look", with_dated_success)
    node.has_clients = True
    node.check()
    run = node.http.get(path).json()
    assert (run["outcome"], run["symptom"], run["record"]["headline"]) == ("ok", symptom, f"nginx downgraded{headline}")
    assert "not verified" not in run["reason"]
    assert len(messages(node, "downgrade.ended")) == 1


@pytest.mark.parametrize("is_downgraded", [False, True])
def test_a_version_that_no_target_was_offered_is_refused(node: Node, is_downgraded: bool) -> None:
    node.monday()
    if is_downgraded:
        node.downgrade("nginx")
    refused = node.place("nginx=9.9")
    assert (refused.status_code, refused.json()["error"]["details"]["refusal"]) == (409, "unknown_version")
    assert "No host or guest was offered nginx 9.9" in refused.text


@pytest.mark.parametrize("version", ["3", "0.9"])
def test_a_playbook_may_name_a_pending_or_an_older_version(node: Node, version: str) -> None:
    node.monday()
    node.newest = 3
    node.check()
    run = node.downgrade(f"nginx={version}")
    assert (run["outcome"], node.has) == ("nothing_to_do", ALL_NEW)
    assert run["warnings"][0].endswith("web1 has nginx=2.")


def roll_back(node: Node, snapshot: str) -> None:
    node.now += timedelta(minutes=5)
    request = {"kind": "rollback", "agent_id": "a1", "vmid": 100, "snapshot": snapshot}
    order = node.http.post("/api/orders", json=request).raise_for_status().json()
    node.begin(order).raise_for_status()
    node.http.post(f"/api/orders/{order['id']}/result", json={"outcome": "ok", "claim": "c"}).raise_for_status()


@pytest.mark.safeguard
@pytest.mark.parametrize("is_search", [False, True])
@pytest.mark.parametrize("undoes_downgrade", [False, True])
def test_the_faulty_version_is_held_after_each_way_back_to_before_its_patch(
    node: Node, is_search: bool, undoes_downgrade: bool
) -> None:
    node.monday("nginx")
    node.now += timedelta(minutes=5)
    node.downgrade(*["nginx"] * (not is_search), search=is_search)
    of_patch, of_downgrade, *_ = sorted(one["name"] for one in node.http.get("/api/snapshots").json()["items"])
    if undoes_downgrade:
        roll_back(node, of_downgrade)
    roll_back(node, of_patch)
    (history,) = node.write(lambda tx: failure_history.of_team(tx, DEFAULT)).values()
    assert [name for name, _ in history.held] == ["nginx"]
