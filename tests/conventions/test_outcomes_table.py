"""Every outcome is explained, and the page is what the generator prints."""

import pytest

from nanny_ops.protocol.operation import Outcome
from tools.outcomes_table import main


def test_the_page_is_up_to_date() -> None:
    assert main(["--check"]) == 0, "type ./run docs"


@pytest.mark.parametrize("outcome", Outcome)
def test_every_outcome_says_what_it_means_and_what_to_do(outcome: Outcome) -> None:
    for text in (outcome.meaning, outcome.remedy):
        assert text.endswith(".")
        assert "|" not in text
