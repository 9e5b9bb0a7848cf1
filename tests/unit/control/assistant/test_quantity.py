import pytest

from nanny_ops.control.assistant.quantity import quantities


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("at most 512 mb", {"at_most": 0.5, "memory_gib": 0.5, "metric": "memory_size"}),
        ("use at least 80 percent of their memory", {"at_least": 80, "metric": "memory"}),
        ("up for over 2 weeks", {"above": 14, "days": 14}),
        ("cpu over 7 days", {"days": 7}),
    ],
)
def test_the_unit_decides_what_a_number_bounds(text: str, expected: dict[str, object]) -> None:
    assert quantities(text) == expected
