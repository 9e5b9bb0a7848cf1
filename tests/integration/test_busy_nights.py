"""Ordinary disturbances meet a patch or its repair; ``./run bench nights --busy N`` plays many more."""

from dataclasses import replace

import pytest

from tests.fakes.night.busy import draw_busy
from tests.fakes.night.guest import LIBRARY, Harm, Phase, Trait
from tests.fakes.night.judge import PROMISE_4, PROMISE_5, PROMISE_6
from tests.fakes.night.scenario import Fault, Scenario, Trouble, alone
from tests.integration.test_nights import played

#: Its service fails with its own update.
HARMED = alone(Harm.SERVICE_FAILS, Trait.HAS_FILES, Trait.USES_DATABASE, Trait.STAYS_CONNECTED)
SOUND = replace(HARMED, harms={})


def disturbed(scenario: Scenario, trouble: Trouble, phase: Phase, delay: float, seconds: float = 0) -> Scenario:
    return replace(scenario, faults=(Fault(trouble, "wiki", delay, is_aimed=True, seconds=seconds, phase=phase),))


#: Each night, and a line of its story that shows that the disturbance has had its effect.
NIGHTS = {
    "a new file": (disturbed(HARMED, Trouble.FILE_CREATED, Phase.REPAIR, 5), "file_created /"),
    "an outage": (disturbed(SOUND, Trouble.DATABASE_DOWN, Phase.PATCH, 30, 400), "at wiki is over"),
    "a backup": (disturbed(HARMED, Trouble.BACKUP, Phase.BISECTION, 5, 120), "the backup of wiki ends: OK"),
    "a full disk": (disturbed(SOUND, Trouble.DISK_FULL, Phase.PATCH, 1, 300), "exits with 7"),
    "a pause": (disturbed(SOUND, Trouble.PAUSE, Phase.PATCH, 10, 300), "the admin allows changes again"),
    "hiccups": (disturbed(SOUND, Trouble.HICCUPS, Phase.PATCH, 150, 200), "at wiki is over"),
    "the window's end": (replace(HARMED, window_seconds=1800, patch_seconds=1770), "03:3"),
    "a new package": (alone(Harm.SERVICE_FAILS, Trait.ADDS_PACKAGE), "--downgrade=wiki-server"),
}


@pytest.mark.parametrize("name", NIGHTS)
def test_a_night_with_one_disturbance_keeps_all_promises(name: str) -> None:
    scenario, effect = NIGHTS[name]
    night = played(scenario)
    assert night.struck == len(scenario.faults)
    assert any(effect in line for line in night.story)
    assert night.broken == []


def test_a_rollback_by_the_admin_is_not_held_against_the_product() -> None:
    night = played(disturbed(SOUND, Trouble.ADMIN_ROLLS_BACK, Phase.PATCH, 170))
    assert any("is rolled back to" in line for line in night.story)
    assert night.pending["wiki"] == [LIBRARY, "wiki-server"]
    assert [one for one in night.broken if one.verdict in (*PROMISE_4, *PROMISE_5, *PROMISE_6)] == []


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.repeat) for seed in (2, 4, 5, 9, 11))])
def test_the_busy_night_of_a_seed_keeps_all_promises(seed: int) -> None:
    assert played(draw_busy(seed), next_night=True).broken == []


def test_a_pause_during_a_rollback_that_does_not_help_still_leaves_a_report() -> None:
    night = played(draw_busy(2701100081))
    assert any("MAIL" in line and 'Patch run "nightly"' in line for line in night.story)
    assert any("- erp (VM 201 on pve1): rolled back\n" in line for line in night.story)
