"""How a regression is told, and how it ends."""

from dataclasses import replace

from nanny_ops.control.patching.failure import failure_history
from nanny_ops.protocol.regression import LaterChange, RegressionCheck, SuspectedUpdate
from tests.fakes.troubled_fleet import LOG_LINE
from tests.unit.control.patching.observation.conftest import SHOP, ObservedFleet


def test_the_mail_has_the_whole_story(sim: ObservedFleet) -> None:
    found = sim.symptom("shop", "tool", later_changes=[LaterChange(kind="configuration", name="/etc/export.conf")])
    library = SuspectedUpdate(name="libssl", version="2", why="library")
    sim.sees("shop", replace(found, suspects=[*found.suspects, library]))
    (mail,) = sim.mails()
    assert mail["title"] == "shop has a regression, likely from tool"
    parts = [found.text, found.before, LOG_LINE, "is tool 2", "uses: libssl 2", "/etc/export.conf", "get tool 2"]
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
    sim.sees("shop", found, crash, replace(found, key="error", is_weak=True))
    (note,) = sim.shop.story.notes
    assert note.endswith("It crashes.")


def test_a_weak_symptom_is_only_shown(sim: ObservedFleet) -> None:
    sim.sees("shop", sim.symptom("shop", "tool", signal="error_line", is_weak=True))
    sim.order("blog")
    assert sim.shop.condition.state == "works"
    assert LOG_LINE in sim.shop.story.notes[0]
    assert sim.mails() == []
    assert "blog" not in sim.pending()
    assert "updated tool. If that does harm, see 'nanny-ops patch downgrade 100'" in sim.shop.weak_symptom
    sim.schedule()
    assert "Perhaps harmless, on shop" in sim.night()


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
