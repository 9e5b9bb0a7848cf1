"""A search from the route to its result: it leaves only the faulty update downgraded, or else no update."""

from dataclasses import replace
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.downgrades.search import driver, failures, trials
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.scripts import scripts
from nanny_ops.control.scripts.store import script_store
from nanny_ops.machine.trust.downgrade import STEP_MARK
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.text.clock import stamp
from tests.support.console_site import Reporter
from tests.unit.control.downgrades.site import SOURCES, Node, Record
from tests.unit.control.downgrades.test_advance import ALL_NEW, holds, messages

pytestmark = pytest.mark.safeguard

PORT = [{"kind": "tcp", "port": 80}]
INSTALLED_AGAIN = "the same updates as before the search"


def start(node: Node, **fields: Any) -> str:
    return node.place(search=True, **fields).raise_for_status().json()["id"]


def show(node: Node, key: str) -> Record:
    node.work()
    return node.http.get(f"/api/downgrades/{key}").json()


def run_orders(node: Node, count: int, **result: Any) -> None:
    """Run the next orders; ``result`` replaces what the node reports."""
    for _ in range(count):
        (record,) = node.advance()
        node.begin(record)
        done = node.result(record)
        Reporter(node.http).finish(record["id"], claim="c", **result or done)


def answer(node: Node, key: str, step: int, result: str) -> int:
    return node.http.post(f"/api/downgrades/{key}/answer", json={"step": step, "result": result}).status_code


def confirmed(node: Node) -> set[str]:
    place = node.write(lambda tx: order_store.last_of_kind(tx, "team-default", "downgrade", 1))[0].request["place"]
    known = node.write(lambda tx: failure_history.at(tx, TargetId(*place))).regressions
    return {package.source for one in known for package in one.confirmed}


@pytest.mark.parametrize("faulty", ["acl", "nginx", "openssl"])
def test_only_the_faulty_update_stays_downgraded_and_held(node: Node, faulty: str) -> None:
    node.monday(faulty)
    run = node.downgrade(search=True)
    assert (run["outcome"], run["symptom"], run["faulty"]) == ("ok", "ended", [faulty]), run["reason"]
    assert (node.has, sorted(holds(node)), confirmed(node)) == (ALL_NEW | {faulty: 1}, SOURCES[faulty], {faulty})
    assert sorted(run["cleared"]) == sorted(set(SOURCES) - {faulty})
    assert f"confirmed by {len(run['steps'])} tests" in run["reason"]
    assert len(run["steps"]) <= (4 if faulty == "nginx" else 8), "the log points at nginx"
    assert all(one["rollback"] == "never" or one["protect"] == "none" for one in node.records)
    assert not messages(node, "updates.undone")


@pytest.mark.parametrize("faulty", ["openssl", "disk"])
def test_the_damage_of_a_patch_is_tested_anew_after_each_step(node: Node, faulty: str) -> None:
    node.breaks_at_night = True
    node.monday(faulty)
    run = node.downgrade(search=True)
    assert run["faulty"] == ([] if faulty == "disk" else [faulty]), run["reason"]
    assert (node.story().summary == "Working again since the downgrade.") is (faulty != "disk")


@pytest.mark.parametrize(("is_started", "outcome", "cleared"), [(True, "unhealthy", 3), (False, "unknown", 0)])
def test_updates_are_cleared_only_if_the_failed_service_was_started(
    node: Node, is_started: bool, outcome: str, cleared: int
) -> None:
    node.breaks_at_night, node.starts_failed = True, is_started
    node.monday("disk")
    run = node.downgrade(search=True)
    assert (run["outcome"], len(run["cleared"]), node.has) == (outcome, cleared, ALL_NEW)
    assert ("the search did not restart nginx.service" in run["reason"]) is not is_started


def test_a_failure_that_no_downgrade_fixes_ends_with_all_updates_installed(node: Node) -> None:
    node.monday("disk")
    run = node.downgrade(search=True)
    assert (run["outcome"], run["symptom"], node.has, holds(node)) == ("unhealthy", "stays", ALL_NEW, {})
    assert (sorted(run["cleared"]), len(run["steps"])) == (sorted(SOURCES), 3)
    assert run["reason"].startswith("failure continues; the recent updates are not the cause.")
    assert INSTALLED_AGAIN in run["reason"]


def test_an_update_that_needs_the_faulty_update_is_downgraded_but_not_confirmed(node: Node) -> None:
    node.needs = {"nginx": ["openssl"]}
    node.monday("openssl")
    run = node.downgrade(search=True)
    assert (run["faulty"], confirmed(node), run["cleared"]) == (["openssl"], {"openssl"}, ["acl"])
    assert "downgraded only because of dependencies: nginx." in run["reason"]


def test_a_failure_that_ends_by_itself_confirms_no_update(node: Node) -> None:
    node.monday("disk")
    key = start(node)
    run_orders(node, 1)
    node.guilty = ""
    run = show(node, key)
    assert (run["outcome"], node.has, holds(node), confirmed(node)) == ("unknown", ALL_NEW, {}, set())


@pytest.mark.parametrize("other_is_newer", [False, True])
def test_an_unrelated_open_failure_does_not_hide_the_faulty_update(
    node: Node, monkeypatch: pytest.MonkeyPatch, other_is_newer: bool
) -> None:
    look = node._look

    def with_other(record: Record) -> Record:
        report = look(record)
        other = {"key": "mail", "signal": "service", "subject": "mail", "state": "fails", "last_at": stamp(node.now)}
        if "regression_check" in report:
            report["regression_check"]["regressions"].append(other)
        return report

    if other_is_newer:
        node.monday("acl")
    monkeypatch.setattr(node, "_look", with_other)
    if not other_is_newer:
        node.monday()
    node.guilty = "acl"
    node.check()
    run = node.downgrade(search=True)
    assert run["faulty"] == ["acl"], run["reason"]


@pytest.mark.parametrize(("faulty", "outcome"), [("acl", "ok"), ("", "nothing_to_do")])
def test_the_admins_probe_decides_without_a_reported_failure(node: Node, faulty: str, outcome: str) -> None:
    node.signal = ""
    node.monday(faulty)
    run = node.downgrade(search=True, probes=PORT)
    assert (run["outcome"], run["changed"], confirmed(node)) == (outcome, bool(faulty), {faulty} - {""})


def test_the_admins_answers_decide_and_a_repeated_answer_is_harmless(node: Node) -> None:
    node.monday()
    key = start(node, ask=True)
    assert answer(node, key, 1, "fails") == 409
    while question := (run := show(node, key))["question"]:
        step, result = question["step"], "fails" if node.has["acl"] == 2 else "works"
        sent = [(step + 1, result), (step, result), (step, result), (step, "unclear")]
        assert [answer(node, key, *one) for one in sent] == [409, 200, 200, 409]
    assert (run["faulty"], node.has) == (["acl"], ALL_NEW | {"acl": 1})
    assert answer(node, key, 1, "fails") == 200


@pytest.mark.parametrize(("end", "outcome"), [("silence", "unknown"), ("deadline", "unknown"), ("cancel", "cancelled")])
def test_a_search_that_ends_at_a_question_installs_all_updates_again(
    node: Node, monkeypatch: pytest.MonkeyPatch, end: str, outcome: str
) -> None:
    node.monday()
    key = start(node, ask=True)
    node.work()
    answer(node, key, 1, "fails")
    assert (show(node, key)["question"]["step"], set(node.has.values())) == (2, {1})
    if end == "cancel":
        node.http.post(f"/api/orders/{key}/cancel").raise_for_status()
    elif end == "deadline":
        monkeypatch.setattr(driver, "DEADLINE", trials.ANSWER_TIME)
        answer(node, key, 2, "works")
    node.now += trials.ANSWER_TIME
    run = show(node, key)
    assert (run["outcome"], run["question"], run["downgraded"], node.has) == (outcome, None, [], ALL_NEW)
    assert INSTALLED_AGAIN in run["reason"]


@pytest.mark.parametrize(("orders", "has_begun"), [(1, False), (1, True), (2, True), (3, False), (3, True)])
def test_a_search_that_is_cancelled_twice_installs_all_updates_again(node: Node, orders: int, has_begun: bool) -> None:
    node.monday("acl")
    key = start(node)
    run_orders(node, orders)
    (record,) = node.advance()
    if has_begun:
        node.begin(record)
    for _ in range(2):
        node.http.post(f"/api/orders/{key}/cancel").raise_for_status()
        node.advance()
    assert (show(node, key)["status"], node.has, holds(node)) == ("cancelled", ALL_NEW, {})


def test_a_step_whose_result_is_lost_is_undone(node: Node) -> None:
    node.monday("acl")
    key = start(node)
    run_orders(node, 1)
    run_orders(node, 1, success=False, outcome="unknown")
    assert node.has == ALL_NEW | {"nginx": 1}
    run = show(node, key)
    assert (run["outcome"], run["changed"], node.has) == ("unknown", True, ALL_NEW)


def test_a_refused_step_ends_the_search_with_the_reason_of_the_node(node: Node) -> None:
    node.monday("nginx")
    node.declined = "nginx"
    run = node.downgrade(search=True)
    assert (run["outcome"], run["changed"], node.has) == ("refused", False, ALL_NEW)


def test_updates_that_cannot_be_installed_again_are_listed_with_the_command(node: Node) -> None:
    node.monday("disk")
    node.has_mirror = False
    run = node.downgrade(search=True)
    assert (run["outcome"], len(run["downgraded"])) == ("partial", 3)
    assert "still downgraded: acl, nginx, openssl." in run["reason"]
    assert "--include-held acl,nginx,libssl3,openssl'" in run["reason"]


def test_a_test_without_clients_is_repeated_once_and_then_all_updates_are_installed_again(node: Node) -> None:
    node.signal, node.why = "job", "library"
    node.monday("openssl")
    key = start(node)
    run_orders(node, 1)
    node.has_clients = False
    for _ in range(2):
        assert show(node, key)["reason"].startswith("Waiting for a client")
        node.now += failures.PATIENCE
    run = show(node, key)
    assert [one["result"] for one in run["steps"]] == ["fails", "unclear", "unclear"]
    assert (run["outcome"], node.has) == ("unknown", ALL_NEW)


def test_a_candidate_that_somebody_else_installs_invalidates_the_test(node: Node) -> None:
    node.why = "library"
    node.monday("acl")
    key = start(node, probes=PORT)
    run_orders(node, 2)
    node.has["acl"] = 2
    run = show(node, key)
    assert (run["outcome"], run["cleared"], node.has) == ("unknown", [], ALL_NEW)


def test_plan_lists_no_job_among_the_restarts(node: Node) -> None:
    node.jobs = ("export.service",)
    node.monday("openssl")
    assert node.plan(search=True)["restarts"] == ["nginx.service"]


def test_plan_promises_no_restart_of_a_named_service_because_it_may_be_protected(node: Node) -> None:
    node.monday("openssl")
    notes = node.plan(search=True)["notes"]
    assert "These services use the packages: nginx.service." in notes
    assert [note for note in notes if "restarts" in note and ("nginx" in note or "except protected" not in note)] == []


def test_plan_and_result_list_each_update_that_is_left_out(node: Node) -> None:
    node.needs = {"nginx": ["acl"]}
    node.monday("openssl")
    update = node.recent["nginx"]
    node.recent["nginx"] = replace(update, packages=[replace(one, from_distribution=False) for one in update.packages])
    node.check()
    plan, wider = node.plan(search=True), node.plan(search=True, allow_vendor=True)
    assert plan["left_out"] == {"nginx": "may have migrated data", "acl": "needed by nginx"}
    assert (plan["chosen"], plan["steps"], plan["restarts"]) == (["openssl"], 4, ["nginx.service"])
    assert "The search temporarily removes these security updates: openssl." in plan["warnings"]
    assert (sorted(wider["chosen"]), wider["steps"], wider["left_out"]) == (sorted(SOURCES), 8, {})
    assert "nginx (may have migrated data), acl (needed by nginx)" in node.downgrade(search=True)["reason"]


def test_a_node_that_pins_a_script_without_steps_gets_no_search(node: Node) -> None:
    def pin(*digests: str) -> None:
        policy = PolicyReport(file="/policy.toml", operations=["patch", "rollback"], scripts=list(digests))
        node.write(lambda tx: policies.ingest(tx, HostAgent("a1", "team-default", "pve1"), policy, node.now))

    node.monday("acl")
    present = node.write(lambda tx: scripts.for_families(tx, ["debian"]))
    older = replace(present, id="apt-1", sha256="1" * 64, content=present.content.replace(STEP_MARK, b"\n"))
    node.write(lambda tx: script_store.add(tx, older))
    pin(older.sha256)
    plan = node.plan(search=True)
    assert "cannot run a search" in plan["refusal"]
    assert present.sha256 in plan["refusal"]
    assert node.place(search=True).status_code == 409
    pin(older.sha256, present.sha256)
    assert node.downgrade(search=True)["faulty"] == ["acl"]


def test_prometheus_sees_a_failure_without_a_cause_until_the_search_has_ended_it(node: Node) -> None:
    def gauge() -> float:
        families = text_string_to_metric_families(node.http.get("/api/upkeep/metrics").text)
        (family,) = [one for one in families if one.name == "nanny_failure_without_cause"]
        return next(one.value for one in family.samples if one.labels["name"] == "web1")

    node.why = "library"
    node.monday("acl")
    assert gauge() == 1
    node.downgrade(search=True)
    assert gauge() == 0
