"""Which events each rule selects."""

from dataclasses import replace

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.events.fleet_events import KINDS
from nanny_ops.control.notifications import rule
from nanny_ops.control.notifications.store import Target
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.notifications.conftest import Site

OUTCOMES = ["ok", "unhealthy", "cancelled", "timed_out", "nothing_to_do", "ok"]


@pytest.mark.parametrize(
    ("name", "told"),
    [("failures", ["unhealthy", "timed_out"]), ("changes", ["unhealthy", "nothing_to_do"]), ("all", OUTCOMES)],
)
def test_rule_selects_which_patch_outcomes_are_sent(site: Site, name: str, told: list[str]) -> None:
    site.add(rules=[name])
    for outcome in OUTCOMES:
        site.emit("patch.ended", outcome=outcome, agent_id="a1", mode="apply")
    assert [message["data"]["detail"]["outcome"] for message in site.queued()] == told


def test_a_dry_run_or_another_guest_is_no_recovery(site: Site) -> None:
    site.add(rules=["changes"])
    site.emit("patch.ended", outcome="unhealthy", agent_id="a1", mode="apply")
    site.emit("patch.ended", outcome="ok", agent_id="a1", mode="dry-run")
    site.emit("patch.ended", "lxc/102", outcome="ok", agent_id="a1", mode="apply")
    assert [message["title"] for message in site.queued()] == ["lxc/101: patch failed the health check"]


def test_earlier_foreign_and_filtered_events_are_left_out(site: Site) -> None:
    site.database.write_now(lambda tx: team_store.add(tx, "team-b", "b", EPOCH))
    site.emit("node.offline", "node/earlier")
    site.add(events=["node"])
    site.emit("node.offline", "node/foreign", "team-b")
    site.emit("quorum.lost")
    site.emit("node.offline", "node/pve1")
    assert [message["data"]["object"] for message in site.queued()] == ["node/pve1"]


def test_the_rules_name_kinds_that_exist() -> None:
    assert {*rule.RECOVERIES, *rule.RECOVERIES.values()} <= KINDS.keys()
    assert all(any(kind.endswith(ending) for kind in KINDS) for ending in rule.FAILURES + rule.WARNINGS)


@pytest.mark.parametrize("events", [["regression.found"], ["regression"]])
@pytest.mark.parametrize(
    ("kind", "address", "is_sent"), [("apprise", "mail", True), ("apprise", "JSON", False), ("webhook", "", False)]
)
def test_a_subscription_to_regressions_includes_other_failures_only_for_a_person(
    site: Site, events: list[str], kind: str, address: str, is_sent: bool
) -> None:
    target = Target("t", "team", "me", kind, address, rules=["failures"], events=events)
    record = {"kind": "failure.found", "detail": {"is_urgent": False}}
    assert site.database.read_now(lambda tx: rule.wants(tx, target, record)) == is_sent
    assert site.database.read_now(lambda tx: rule.wants(tx, replace(target, events=[]), record))
