"""What the admin has said of a guest holds for that guest and for no other, over several simulated nights.

``./run bench nights`` plays many more series. A test that fails prints its story.
"""

import re
from dataclasses import replace

import pytest

from tests.fakes.night.acts import Act, Day, Verb
from tests.fakes.night.guest import LIBRARY, Harm
from tests.fakes.night.judge import Verdict
from tests.fakes.night.scenario import Scenario, draw_series
from tests.integration.test_nights import played, verdicts


def series(guests: tuple[str, ...], *days: list[Act]) -> Scenario:
    return Scenario(guests=guests, offered=(LIBRARY,), days=tuple(Day(tuple(acts)) for acts in days))


def displaced(guest: str, word: Verb) -> Scenario:
    """Between two readings a new guest gets the VMID, and the old one is restored elsewhere with a new MAC address."""
    acts = [Act(word, guest), Act(Verb.BACK_UP, guest), Act(Verb.DESTROY, guest)]
    acts += [Act(Verb.CREATE, guest, "blog", place=guest), Act(Verb.RESTORE, guest, is_unique=True)]
    return series((guest, "git") if word is Verb.UNTICK else (guest,), acts)  # a schedule needs a guest


COPIED = series(
    ("wiki",),
    [
        Act(Verb.EXCLUDE, "wiki"),
        Act(Verb.BACK_UP, "wiki"),
        Act(Verb.RESTORE, "wiki", "copy"),
        Act(Verb.CLONE, "wiki", "blog"),
    ],
)
SET_BACK = series(
    ("wiki", "erp"),
    [Act(Verb.BACK_UP, "erp")],
    [Act(Verb.ROLL_BACK, "wiki"), Act(Verb.RESTORE, "erp", place="erp")],
)
#: The name server is never the canary, so the other guest breaks first.
LEFT_BROKEN = replace(
    series(("wiki", "dns"), [], [Act(Verb.PATCH, "wiki"), Act(Verb.RENEW_SCHEDULE)]),
    offers_services=False,
    harms={"wiki": Harm.LIBRARY_BREAKS, "dns": Harm.LIBRARY_BREAKS},
    without_snapshots=("wiki",),
)


@pytest.mark.parametrize("seed", [2, *(pytest.param(seed, marks=pytest.mark.repeat) for seed in (7, 8, 11))])
def test_the_series_of_a_seed_keeps_all_promises(seed: int) -> None:
    assert played(draw_series(seed)).broken == []


@pytest.mark.parametrize(
    ("guest", "word"), [("wiki", Verb.EXCLUDE), ("erp", Verb.HOLD), ("wiki", Verb.UNTICK), ("erp", Verb.SELECT)]
)
def test_the_word_follows_a_restored_guest_and_spares_its_successor(guest: str, word: Verb) -> None:
    assert played(displaced(guest, word)).findings == []


def test_a_copy_keeps_the_exclusion_and_a_clone_is_patched() -> None:
    assert played(COPIED).findings == []


def test_versions_that_the_admin_has_gone_back_from_are_not_installed_again() -> None:
    assert verdicts(played(SET_BACK)) == {("wiki", Verdict.SPARED), ("erp", Verdict.SPARED)}


def test_a_restore_beside_the_original_is_a_way_back_too() -> None:
    replaced = [Act(Verb.RESTORE, "wiki", "copy"), Act(Verb.DESTROY, "wiki")]
    for acts in (replaced[:1], replaced):
        nights = played(series(("wiki",), [Act(Verb.BACK_UP, "wiki")], acts))
        assert verdicts(nights) == {("copy", Verdict.SPARED)}


def test_neither_an_empty_patch_nor_a_new_schedule_ends_a_failure() -> None:
    nights = played(LEFT_BROKEN)
    assert nights.damaged == {"wiki"}
    assert nights.broken == []


def test_a_suspect_that_a_sound_guest_leaves_is_told_only_by_the_report() -> None:
    story = played(replace(LEFT_BROKEN, offered=(LIBRARY, "tzdata"), harms={"wiki": Harm.LIBRARY_BREAKS})).story
    mails = [entry for entry in story if " MAIL " in entry and re.search("(held|skipped) on dns", entry)]
    assert mails
    assert [mail for mail in mails if 'Patch run "nightly"' not in mail.partition("\n")[0]] == []
