"""How a regression is told, and how it ends."""

from dataclasses import replace

import pytest

from nanny_ops.control.failures import failure_history
from nanny_ops.protocol.regression import RegressionCheck, SuspectedUpdate
from tests.fakes.troubled_fleet import LOG_LINE
from tests.unit.control.observation.conftest import SHOP, ObservedFleet


def test_the_mail_on_a_regression_has_the_failure_the_cause_and_the_hold(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool")
    library = SuspectedUpdate(name="libssl", version="2", why="library")
    sim.sees("shop", replace(found, suspects=[*found.suspects, library]))
    (mail,) = sim.mails()
    parts = ["the job export.service fails", "succeeded 7 times", LOG_LINE, "Cause:      tool 2 (", "skip tool 2"]
    assert [part for part in parts if part not in mail["body"]] == []
    assert "libssl" not in mail["title"] + mail["body"]
    assert max(line.count("'nanny-ops ") for line in mail["body"].splitlines()) == 1


def test_a_symptom_that_comes_and_goes_or_spreads_is_mailed_once(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool")
    states = []
    for symptoms in ([found], [replace(found, state="ended")], [found, replace(found, key="process export")]):
        sim.finds("shop", *symptoms)
        sim.wait(5)
        states.append(sim.shop.condition.state)
    assert states == ["regressed", "works", "regressed"]
    assert len(sim.mails()) == 1


def test_a_symptom_that_a_newer_version_brings_back_is_mailed_again(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool"))
    sim.sees("shop", sim.symptom("shop", "tool", state="ended"))
    sim.publish("tool")
    sim.order("shop", ["apply"])
    sim.sees("shop", sim.symptom("shop", "tool"))
    assert len(sim.mails()) == 2


def test_further_guests_with_the_same_cause_share_one_later_mail(sim: ObservedFleet) -> None:
    sim.order("blog", ["apply"])
    sim.order("wiki", ["apply"])
    for name in sim.guests:
        sim.sees(name, sim.symptom(name, "tool"))
    assert len(sim.mails()) == 1
    sim.wait(4)
    sim.wait(5)
    assert [mail["data"]["detail"]["names"] for mail in sim.mails()] == [["shop"], ["blog", "wiki"]]


def test_a_story_does_not_repeat_what_its_symptoms_share(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool")
    crash = replace(found, key="process", text="It crashes.", before="")
    sim.sees("shop", found, crash, replace(found, key="error", signal="error_line"))
    assert sim.shop.story.notes == ["Another symptom: it crashes.", "nanny-ops cannot downgrade this update."]


def test_a_failure_without_a_cause_holds_nothing_and_is_in_the_report(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool", "libssl")
    sim.sees("shop", found)
    assert [mail["type"] for mail in sim.mails()] == ["failure.found"]
    assert (sim.shop.condition.state, sim.shop.needs_attention) == ("works", False)
    sim.schedule()
    assert "Failure on shop: the job export.service fails" in " ".join(sim.night().split())
    assert sim.pending() == {}


@pytest.mark.parametrize("state", ["ended", "unused"])
def test_a_symptom_that_a_reinstalled_version_brings_back_is_mailed_again(sim: ObservedFleet, state: str) -> None:
    found = sim.symptom("shop", "tool")
    sim.sees("shop", found)
    sim.sees("shop", replace(found, state=state, suspects=[replace(found.suspects[0], is_installed=False)]))
    sim.sees("shop", found)
    assert len(sim.mails()) == 2


def test_a_guest_that_needs_repair_is_watched_and_only_another_fault_is_mailed(sim: ObservedFleet) -> None:
    sim.leave("blog", "needs_repair")
    sim.sees("blog", sim.symptom("blog", "blog-app"), sim.symptom("blog", "tool", key="another"))
    (mail,) = [mail for mail in sim.mails() if mail["type"] == "regression.found"]
    assert mail["title"] == "blog: job export.service fails; regression, likely caused by the update of tool"
    assert "nothing is downgraded automatically" in mail["body"]


def test_a_standing_limit_is_in_the_next_report_and_needs_no_attention(sim: ObservedFleet) -> None:
    sim.found["shop"] = RegressionCheck(patch_ids=["patch"], unwatched=["Its cron jobs are not watched."])
    sim.order("shop", ["dry-run"])
    assert sim.shop.story is None
    sim.publish("tool")
    sim.schedule()
    assert "Its cron jobs are not watched." in sim.night()


def test_neither_a_later_patch_nor_a_failed_reading_ends_a_regression(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool"))
    sim.publish("tool", "libssl")
    sim.order("shop", ["apply"])
    assert "shop" not in sim.pending()
    sim.found["shop"] = RegressionCheck(unread=["The journal could not be read."])
    sim.leave("shop", "works")  # by a rollback
    assert sim.shop.condition.state == "regressed"
    assert "journal" in " ".join(sim.shop.story.notes)


def test_a_regression_that_its_node_has_forgotten_lapses_after_a_week(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool"))
    sim.sees("shop")
    assert "no longer monitors" in sim.shop.story.outlook
    sim.wait(8 * 24)
    assert not sim.history("shop").is_open


def test_an_accepted_regression_stays_accepted_and_another_one_is_told(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool", since="not a time")
    sim.sees("shop", found)
    sim.database.write_now(lambda tx: failure_history.accept_failure(tx, SHOP, sim.now))
    sim.sees("shop", found)
    assert sim.shop.story is None
    sim.sees("shop", found, sim.symptom("shop", "libssl", key="port 443"))
    assert sim.shop.condition.state == "regressed"
    assert len(sim.mails()) == 2


@pytest.mark.parametrize("traits", [{}, {"signal": "check", "how_ended": ""}], ids=["regression", "check"])
def test_a_guest_with_a_symptom_since_its_tries_is_not_said_to_run_as_before(
    sim: ObservedFleet, traits: dict[str, str]
) -> None:
    sim.publish("tool")
    sim.publish("libssl", breaks=("shop",))
    sim.schedule()
    sim.check()
    sim.run(6 * 3600)
    assert "rolled back, then updated without libssl Status: healthy" in sim.morning_report()
    sim.sees("shop", sim.symptom("shop", "tool", **traits))
    assert sim.shop.needs_attention
    assert "Status: healthy" not in sim.morning_report()
