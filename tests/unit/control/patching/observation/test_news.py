"""How a regression is told, and how it ends."""

from dataclasses import replace

import pytest

from nanny_ops.control.patching.failure import failure_history
from nanny_ops.protocol.regression import LaterChange, RegressionCheck, SuspectedUpdate
from tests.fakes.troubled_fleet import LOG_LINE
from tests.unit.control.patching.observation.conftest import SHOP, ObservedFleet


def test_the_mail_has_the_whole_story(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool", later_changes=[LaterChange(kind="configuration", name="/etc/export.conf")])
    library = SuspectedUpdate(name="libssl", version="2", why="library", has_worked=True)
    sim.sees("shop", replace(found, suspects=[*found.suspects, library]))
    (mail,) = sim.mails()
    assert mail["title"] == "shop has a regression, likely from tool"
    parts = [
        found.text,
        found.before,
        LOG_LINE,
        "The likely cause is tool 2.",
        sim.shop.story.cause,
        "/etc/export.conf",
        "get tool 2",
    ]
    assert [part for part in parts if part not in mail["body"]] == []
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
    (note,) = sim.shop.story.notes
    assert note.endswith("It crashes.")


def test_a_note_is_shown_with_its_cause_and_without_a_package(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool", other_cause="The disk is full."))
    sim.order("blog")
    assert not sim.shop.needs_attention
    assert sim.mails() == []
    assert "blog" not in sim.pending()
    for line in (*sim.shop.story.lines(), sim.shop.note):
        assert "The disk is full." in line
        assert "tool" not in line
    sim.schedule()
    assert "Not put down to an update, on shop" in sim.night()


def test_without_a_likely_update_each_suspect_is_named_and_held_once(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool", "libssl"))
    (mail,) = sim.mails()
    assert mail["title"] == "shop has a regression"
    assert "It is one of these: tool 2, libssl 2. " in mail["body"]
    sim.order("blog")
    assert sim.pending()["blog"] == ["libssl", "tool"]
    sim.order("blog")
    assert "blog" not in sim.pending()


def test_a_suspicion_is_told_and_holds_nothing(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool", signal="error_line"))
    (mail,) = sim.mails()
    assert (mail["title"], mail["data"]["detail"]["level"]) == ("shop may have a regression", "suspicion")
    assert sim.shop.story.cause.startswith("If an update is the cause, it is tool 2. ")
    assert sim.shop.condition.state == "works"
    sim.schedule()
    report = sim.night()
    assert "may have a regression" in report
    assert "Nothing needs attention" not in report
    assert sim.pending() == {}


def test_the_error_lines_of_one_run_share_one_mail(sim: ObservedFleet) -> None:
    sim.publish("tool")
    sim.start()
    sim.run(900)
    for name in ("shop", "blog"):
        sim.finds(name, sim.symptom(name, "tool", signal="error_line"))
    sim.wait(3)
    sim.wait(0.01)
    sim.sees("wiki", sim.symptom("wiki", "libssl", signal="error_line"))
    sim.wait(5)
    told = [mail["data"]["detail"]["names"] for mail in sim.mails() if mail["type"] == "regression.found"]
    assert told == [["shop", "blog"]]


@pytest.mark.parametrize("key", ["job export.service", "another"])
def test_a_suspicion_does_not_delay_the_mail_of_a_regression(sim: ObservedFleet, key: str) -> None:
    lesser = sim.symptom("shop", "tool", key=key, other_cause="A peer is away.", is_cause_certain=False)
    sim.sees("shop", lesser)
    sim.sees("shop", lesser, sim.symptom("shop", "tool"))
    assert [mail["data"]["detail"]["level"] for mail in sim.mails()] == ["suspicion", "regression"]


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
    assert mail["title"] == "blog has a regression, likely from tool"
    assert "Nothing is downgraded automatically." in mail["body"]
    assert "still gets its patches" not in mail["body"]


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
    assert "journal" in sim.shop.story.notes[-1]


def test_a_regression_that_its_node_has_forgotten_lapses_after_a_week(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool"))
    sim.sees("shop")
    assert "no longer knows" in sim.shop.story.outlook
    sim.wait(8 * 24)
    assert not sim.history("shop").is_open


def test_an_accepted_regression_stays_accepted_and_another_one_is_told(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool", since="not a time")
    sim.sees("shop", found)
    sim.database.write_now(lambda tx: failure_history.accept_loss(tx, SHOP, sim.now))
    sim.sees("shop", found)
    assert sim.shop.story is None
    sim.sees("shop", found, sim.symptom("shop", "libssl", key="port 443"))
    assert sim.shop.condition.state == "regressed"
    assert len(sim.mails()) == 2


@pytest.mark.parametrize("traits", [{}, {"signal": "error_line"}], ids=["regression", "suspicion"])
def test_a_guest_with_a_symptom_since_its_tries_is_not_said_to_run_as_before(
    sim: ObservedFleet, traits: dict[str, str]
) -> None:
    sim.publish("tool")
    sim.publish("libssl", breaks=("shop",))
    sim.schedule(searches=True)
    sim.check()
    sim.run(6 * 3600)
    assert "It runs as before. It got" in sim.morning_report()
    sim.sees("shop", sim.symptom("shop", "tool", **traits))
    assert sim.shop.needs_attention
    assert "runs as before" not in sim.morning_report()
