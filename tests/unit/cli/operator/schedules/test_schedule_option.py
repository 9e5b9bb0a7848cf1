"""``schedule change`` touches only the fields of the options that it is given."""

from nanny_ops.cli.operator.patching.run_options import NAMES, to_terms
from nanny_ops.cli.operator.schedules.schedule_option import apply_terms, can_unset

GIVEN = {"guest": ["100", "200-299"], "pre_hook": ["stop"], "post_hook": ["start"], "ring": ["50%"]}


def test_other_options_stay() -> None:
    request, typed = to_terms(GIVEN), {"guest": ["7"], "pre_hook": ["drain"]}
    apply_terms(request, typed, [])
    assert request == to_terms(GIVEN | typed)


def test_every_option_can_be_unset() -> None:
    request = to_terms(GIVEN)
    apply_terms(request, {}, filter(can_unset, NAMES))
    assert request == to_terms({})
