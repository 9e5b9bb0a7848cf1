"""One bad package among many, and nobody at the console: the first mail names it, and only it stays pending."""

from typing import Any

import pytest

from tests.machines.conftest import need_machines
from tests.support.verdict_scenarios import play_nights

pytestmark = pytest.mark.machine


@pytest.fixture(scope="module")
def nights() -> list[dict[str, Any]]:
    need_machines()
    return play_nights("tests.machines.two_nights")


def test_each_mail_of_the_first_night_has_the_line_the_package_and_the_next_step(nights: list[dict[str, Any]]) -> None:
    mails = [" ".join(mail.split()) for mail in nights[0]["mails"] if "rolled back" in mail]
    assert any("weekly" in mail[:40] for mail in mails), nights[0]
    for mail in mails:
        assert "Bad directive" in mail
        assert "Suspect: cache-tuning 1.1 (likely" in mail
        assert "Next: the next run holds back cache-tuning 1.1, and installs the 21 other updates." in mail


def test_after_the_second_night_only_the_bad_package_is_pending(nights: list[dict[str, Any]]) -> None:
    assert nights[1]["pending"] == [["cache-tuning"], []], nights[1]
    assert not any("rolled back" in mail for mail in nights[1]["mails"])


def test_both_guests_serve_after_each_night(nights: list[dict[str, Any]]) -> None:
    assert [night["serves"] for night in nights] == [[True, True]] * 2
