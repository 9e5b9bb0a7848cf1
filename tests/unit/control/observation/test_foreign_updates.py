"""The story and the holds of an update that somebody else has installed."""

from dataclasses import replace

import pytest

from nanny_ops.protocol.regression import UNATTENDED, ForeignUpdate
from tests.unit.control.observation.conftest import ObservedFleet
from tests.unit.control.observation.test_holds import left_by_patch


def see(sim: ObservedFleet, old_versions: list[str] | None = None) -> None:
    found = sim.symptom("shop", "tool")
    origin = ForeignUpdate(installer=UNATTENDED, at=found.since, old_versions=old_versions)
    sim.sees("shop", replace(found, suspects=[replace(found.suspects[0], patch_id="foreign-1", foreign=origin)]))


@pytest.mark.parametrize(
    ("old_versions", "words"),
    [
        (["tool=1"], "--no-remove tool=1 && apt-mark hold tool'"),
        (["/var/cache/apt/archives/tool_1_all.deb"], "/tool_1_all.deb && apt-mark hold tool'"),
        ([], "Nor can apt"),
        (None, "It is not known"),
        (["tool=1'; reboot"], "It is not known"),
    ],
)
def test_the_story_offers_only_the_way_back_that_exists(sim: ObservedFleet, old_versions: list, words: str) -> None:
    see(sim, old_versions)
    story = sim.shop.story
    assert "unattended-upgrades installed tool" in " ".join(story.notes)
    assert words in story.next_step
    assert "patch downgrade" not in story.next_step
    assert (story.way_back, story.order_id) == ("", "")


@pytest.mark.safeguard
def test_other_guests_skip_it_for_one_run_only(sim: ObservedFleet) -> None:
    see(sim)
    assert [left_by_patch(sim), left_by_patch(sim)] == [["tool"], []]
