"""A sentence begins with a capital letter, unless it begins with a name."""

import pytest

from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import CODES


@pytest.mark.parametrize("name", ["nginx", "cron", "redis:", "web1", "php8.2-fpm", "nanny-ops", "apt", "/etc/hosts"])
def test_a_name_keeps_its_case(name: str) -> None:
    assert phrases.sentence(f"{name} failed") == f"{name} failed."
    assert phrases.value(f"{name} failed.") == f"{name} failed"


def test_the_fact_of_each_reason_becomes_a_sentence() -> None:
    first_words = {phrases.sentence(code.fact).split()[0] for code in CODES.values()}
    assert {word for word in first_words if word.isalpha() and word.islower()} == set()
