"""Failures without a known cause, and the confirmation of a cause. The agents' results are synthetic."""

from dataclasses import replace

import pytest

from nanny_ops.control.failure_details import target_details
from nanny_ops.control.observation import confirmation
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import TEAM
from tests.unit.control.observation.conftest import SHOP, ObservedFleet
from tests.unit.control.observation.test_holds import left_by_patch

FIX = RecentUpdate(source="libssl", packages=[ReplacedPackage(name="libssl", old_version="1", version="2")])


def test_a_failure_without_evidence_names_no_cause_and_holds_nothing(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool", how_ended=""))
    shop = sim.shop
    assert (shop.condition.state, shop.words, shop.needs_attention) == ("works", "has a failure", False)
    assert shop.condition.since is None
    updated, no_search = shop.story.notes
    assert shop.story.cause == ""
    assert " updates were installed, including the failing program's own package tool 2; no update is " in updated
    assert "; last patched at" in shop.story.summary
    assert no_search.startswith("No search is possible")
    assert shop.story.next_step.count("'nanny-ops ") == 1
    (line,) = sim.database.read_now(lambda tx: target_details.weak_symptoms(tx, [TEAM]))
    assert line.startswith("shop: the job export.service fails (")
    assert left_by_patch(sim) == []


@pytest.mark.parametrize("signal", ["service", "probe", "check"])
def test_an_outage_or_a_failing_check_needs_attention_without_a_cause(sim: ObservedFleet, signal: str) -> None:
    sim.sees("shop", sim.symptom("shop", signal=signal))
    assert (sim.shop.condition.state, sim.shop.needs_attention, sim.shop.minor_failures) == ("works", True, [])


def test_the_symptoms_of_one_service_are_one_failure(sim: ObservedFleet) -> None:
    signals = ("error_line", "page", "port", "service")
    sim.sees("shop", *(sim.symptom("shop", key=signal, signal=signal, text=f"{signal}.") for signal in signals))
    assert [one.symptom.signal for one in sim.history("shop").failures] == ["service"]
    assert sim.shop.story.notes[:-1] == ["Another symptom: page.", "Another symptom: port."]


def test_an_old_failure_does_not_hide_a_new_failure_of_the_same_service(sim: ObservedFleet) -> None:
    old = sim.symptom("shop", key="old", signal="page")
    sim.sees("shop", old)
    sim.sees("shop", old, sim.symptom("shop", key="new", signal="page", text="The cart fails."))
    assert [one.symptom.key for one in sim.history("shop").failures] == ["new", "old"]
    assert sim.shop.story.symptom.startswith("The cart fails.")


@pytest.mark.parametrize(("quote", "is_new"), [("no row 17", False), ("disk quota exceeded", True)])
def test_a_failure_that_returns_is_new_only_with_another_error(sim: ObservedFleet, quote: str, is_new: bool) -> None:
    found = sim.symptom("shop", quote="no row 4")
    sim.sees("shop", found)
    first = sim.history("shop").first_symptom.found_at
    sim.sees("shop", replace(found, state="ended"))
    sim.sees("shop", replace(found, quote=quote))
    assert (sim.history("shop").first_symptom.found_at > first) == is_new


@pytest.mark.safeguard
@pytest.mark.parametrize("has_symptom", [False, True])
def test_a_confirmed_security_fix_is_held_until_there_is_a_newer_version(sim: ObservedFleet, has_symptom: bool) -> None:
    found = sim.symptom("shop", last_at=stamp(sim.now))
    sim.sees("shop", *[found][:has_symptom])
    sim.guests["shop"].has["libssl"] = 1
    sim.database.write_now(lambda tx: confirmation.confirm_faulty_updates(tx, SHOP, [FIX], [found.key], sim.now))
    sim.wait(10 * 24)
    sim.order("shop", ["dry-run"])
    assert (sim.shop.words, sim.shop.condition.words) == ("rolled back by an admin", "no known fault")
    assert [left_by_patch(sim), left_by_patch(sim)] == [["libssl"], ["libssl"]]
    sim.publish("libssl")
    assert left_by_patch(sim) == []


def test_a_failure_after_the_confirmation_ends_the_hold(sim: ObservedFleet) -> None:
    found = sim.symptom("shop")
    sim.sees("shop", found)
    sim.database.write_now(lambda tx: confirmation.confirm_faulty_updates(tx, SHOP, [FIX], [found.key], sim.now))
    sim.wait(1)
    sim.sees("shop", replace(found, last_at=stamp(sim.now)))
    assert (sim.shop.words, left_by_patch(sim)) == ("has a failure", [])


@pytest.mark.parametrize(("state", "is_listed"), [("fails", True), ("unused", False)])
def test_an_error_line_is_not_listed_once_a_downgrade_has_silenced_it(
    sim: ObservedFleet, state: str, is_listed: bool
) -> None:
    symptom = replace(sim.symptom("shop", "tool", how_ended=""), signal="error_line")
    sim.sees("shop", symptom)
    sim.sees("shop", replace(symptom, state=state))
    assert (sim.shop.words == "has a failure") is is_listed
