"""What the other guests leave for a regression."""

from dataclasses import replace
from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import packages
from nanny_ops.control.orders import order_service
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.patch import PatchRequest
from tests.fakes.simulated_fleet import TEAM, request
from tests.unit.control.observation.conftest import ObservedFleet


def left_by_patch(sim: ObservedFleet) -> list[str]:
    sim.order("blog")
    return sim.pending().get("blog", [])


def test_an_ordinary_update_with_direct_evidence_is_held_until_the_symptom_ends(sim: ObservedFleet) -> None:
    sim.order("wiki", ["apply"])  # that it runs well there clears nothing
    found = sim.symptom("shop", "tool")
    sim.sees("shop", found)
    assert [left_by_patch(sim), left_by_patch(sim)] == [["tool"], ["tool"]]
    sim.sees("shop", replace(found, state="ended"))
    assert left_by_patch(sim) == []


@pytest.mark.safeguard
def test_strangers_keep_a_security_fix_from_another_guest_for_one_run_only(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "libssl"))
    assert left_by_patch(sim) == ["libssl"]
    sim.publish("libssl")
    sim.order("shop", ["apply"])
    sim.sees("shop", sim.symptom("shop", "libssl", key="another request"))
    assert left_by_patch(sim) == []
    assert not sim.history("blog").is_open


@pytest.mark.safeguard
def test_strangers_cannot_hold_what_a_security_fix_needs(sim: ObservedFleet) -> None:
    sim.guests["blog"].needs["libssl"] = "tool"
    sim.sees("shop", sim.symptom("shop", "tool"))
    assert [left_by_patch(sim), left_by_patch(sim)] == [["libssl", "tool"], []]


def test_an_update_counts_as_a_security_fix_if_it_is_one_for_any_guest(sim: ObservedFleet) -> None:
    sim.order("blog", ["dry-run"])
    sim.database.write_now(lambda tx: tx.connection.execute(packages.update().values(security=True)))
    sim.sees("shop", sim.symptom("shop", "tool"))
    assert [left_by_patch(sim), left_by_patch(sim)] == [["tool"], []]


def test_strangers_cannot_have_a_patch_refused_that_names_a_security_fix(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "libssl"))
    sim.order("blog", ["dry-run"])
    sim.call(order_service.place, "patch", PatchRequest(agent_id="pve2", vmid=101, mode="apply", only=["libssl"]), "")
    sim.run(90)
    assert sim.pending()["blog"] == ["tool"]


@pytest.mark.parametrize(("state", "left"), [("ended", ["tool"]), ("unused", ["tool"]), ("fails", [])])
def test_a_downgraded_suspect_stays_held_unless_the_symptom_stays(sim: ObservedFleet, state: str, left: list) -> None:
    found = sim.symptom("shop", "tool")
    sim.sees("shop", found)
    sim.guests["shop"].has["tool"] = 1
    sim.sees("shop", replace(found, state=state, suspects=[replace(found.suspects[0], is_installed=False)]))
    sim.wait(10 * 24)
    sim.order("shop", ["dry-run"])
    assert left_by_patch(sim) == left


def test_the_hold_is_in_plan_and_list_and_stays_released(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool")
    sim.sees("shop", found)
    sim.order("blog", ["dry-run"])
    plan = sim.database.read_now(lambda tx: rollout_plan.make(tx, TEAM, request(), sim.now))
    assert [(one.name, held.name) for _, one in plan.entries for held in one.held_back] == [("blog", "tool")]
    assert [one.name for _, one in plan.entries if one.has_regression] == ["shop"]
    assert sim.call(hold_list.release, sim.suspects()["tool"].id).reason == "tool 2 caused a regression on shop."
    sim.sees("shop", found)
    assert left_by_patch(sim) == []


def test_a_schedule_patches_the_guest_and_its_partner_and_reports_a_hold_of_one_run(sim: ObservedFleet) -> None:
    for name in ("shop", "blog"):
        sim.report(name, tags="service-web")
    sim.sees("shop", sim.symptom("shop", "libssl"))
    sim.publish("shop-app")
    sim.schedule()
    report = sim.night()
    assert sim.pending() == {"blog": ["libssl"], "wiki": ["libssl"]}
    assert "skipped on blog, wiki Cause: this update caused a regression on shop (held for one run only)" in report
    assert "the job export.service fails." in report
    sim.night()
    assert sim.pending() == {}


def test_a_later_ring_leaves_the_suspect_that_the_check_after_a_bake_time_finds(
    database: Database, now: datetime
) -> None:
    sim = ObservedFleet(database, now)
    key = sim.start(rings=[{"names": ["shop"], "bake_seconds": 3600}])
    sim.run(1800)
    sim.finds("shop", sim.symptom("shop", "tool"))
    sim.run(3600)
    sim.wait(0)
    assert sim.get(key).state == "completed"
    assert sim.pending() == {"blog": ["tool"], "wiki": ["tool"]}
    assert [mail["type"] for mail in sim.mails()].count("regression.found") == 1


@pytest.mark.safeguard
def test_a_fix_that_has_waited_for_a_suspect_is_not_delayed_again_as_a_suspect(sim: ObservedFleet) -> None:
    sim.guests["blog"].needs["libssl"] = "tool"
    sim.sees("shop", sim.symptom("shop", "tool"))
    assert left_by_patch(sim) == ["libssl", "tool"]
    sim.sees("shop", sim.symptom("shop", "libssl", key="another request"))
    assert left_by_patch(sim) == []


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("package", "state", "runs"), [("libssl", "needs_repair", 1), ("libssl", "works", 2), ("tool", "needs_repair", 2)]
)
def test_after_a_failed_patch_only_a_rollback_keeps_a_fix_back_for_longer(
    sim: ObservedFleet, package: str, state: str, runs: int
) -> None:
    sim.next_state = state
    sim.publish(package, breaks=("shop",))
    sim.order("shop")
    sim.next_state = "works"
    assert [*left_by_patch(sim), *left_by_patch(sim)] == [package] * runs


def test_a_later_damage_takes_no_proof_from_an_earlier_suspect(sim: ObservedFleet) -> None:
    sim.publish("libssl", breaks=("shop",))
    sim.order("shop")
    sim.leave("shop", "needs_repair")
    assert [left_by_patch(sim), left_by_patch(sim)] == [["libssl"], ["libssl"]]
