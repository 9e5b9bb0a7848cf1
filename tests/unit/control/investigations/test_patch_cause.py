"""The story of a failed patch beside the findings of the rules."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Database
from nanny_ops.control.failures import failure_history
from nanny_ops.control.investigations import patch_cause, trigger
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, PlanStep
from tests.fakes.simulated_fleet import TEAM
from tests.fakes.troubled_fleet import TroubledFleet

FULL = Cause(rule="disk-full", title="The disk is full.", confidence="High")
OF_RULES = Diagnosis(root_cause=FULL.title, resolution_plan="Enlarge it.", confidence="High", causes=[FULL])


def test_the_story_keeps_other_causes_and_is_only_for_those_who_ask(database: Database, now: datetime) -> None:
    sim = TroubledFleet(database, now, "shop")
    sim.leave("shop", "needs_repair")
    (order,), _ = database.read_now(lambda tx: order_store.page(tx, None, [TEAM], 1, 0))  # any order of that guest

    def answer(author: str) -> Diagnosis:
        return database.read_now(
            lambda tx: patch_cause.with_failure_details(tx, replace(order, created_by=author), OF_RULES)
        )

    asked = answer("user-1")
    assert [cause.rule for cause in asked.causes] == [patch_cause.RULE, FULL.rule]
    assert asked.root_cause.endswith("Also: The disk is full.")
    assert asked.resolution_plan.endswith("\nEnlarge it.")
    assert answer(trigger.SCHEDULE) == answer(trigger.FAILED_PATCH) == OF_RULES


def test_a_field_and_no_sentence_says_that_a_regression_is_another_matter() -> None:
    for is_aside in (True, False):
        lead = replace(FULL, rule="regression-after-patch", plan=[PlanStep(text="Any words.", is_aside=is_aside)])
        assert patch_cause._is_about_other_trouble(replace(OF_RULES, causes=[], leads=[lead])) is is_aside


def test_a_failure_that_the_checks_contradict_is_only_a_lead(database: Database, now: datetime) -> None:
    sim = TroubledFleet(database, now, "shop")
    sim.leave("shop", "needs_repair")
    (order,), _ = database.read_now(lambda tx: order_store.page(tx, None, [TEAM], 1, 0))
    lost = database.read_now(lambda tx: failure_history.at(tx, status_update.place(tx, order)).damage.lost)
    assert lost

    def rules(working: list[str]) -> tuple[list[str], list[str]]:
        seen = replace(OF_RULES, working=working)
        found = database.read_now(
            lambda tx: patch_cause.with_failure_details(tx, replace(order, created_by="user-1"), seen)
        )
        return [one.rule for one in found.causes], [one.rule for one in found.leads]

    assert rules(lost) == ([FULL.rule], [patch_cause.RULE])
    assert rules(["cron.service"]) == ([patch_cause.RULE, FULL.rule], [])
