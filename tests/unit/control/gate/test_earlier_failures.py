"""The damage of a target, or of any of its partners, speaks against its patch."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from nanny_ops.control.failures.failure_history import MAX_FAILURES, FailureHistory
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.gate import earlier_failures
from nanny_ops.control.gate.rules import Rule
from nanny_ops.protocol.text.clock import EPOCH

DAY = timedelta(days=1)
ORDERED_AT = EPOCH + DAY
OLD, NEW = (FailureHistory(damage=Damage(order_id="p0", text="Down."), broken_at=at) for at in (EPOCH, EPOCH + 2 * DAY))
OWN, *PARTNERS = (SimpleNamespace(name=name, place=name, guest=None) for name in ("own", "first", "second"))


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("histories", "rules"),
    [
        ({"stranger": NEW}, []),
        ({"own": OLD}, [Rule.NEEDS_REPAIR]),
        ({"own": FailureHistory(in_a_row=MAX_FAILURES)}, []),
        ({"own": FailureHistory(in_a_row=MAX_FAILURES + 1)}, [Rule.NEEDS_REPAIR]),
        ({"second": NEW}, [Rule.PARTNER_JUST_BROKE]),
        ({"first": FailureHistory(in_a_row=1), "second": OLD}, [Rule.PARTNER_NEEDS_REPAIR]),
        ({"first": OLD, "second": NEW}, [Rule.PARTNER_NEEDS_REPAIR, Rule.PARTNER_JUST_BROKE]),
        ({"own": OLD, "first": NEW}, [Rule.NEEDS_REPAIR, Rule.PARTNER_NEEDS_REPAIR]),
    ],
)
def test_each_damaged_member_of_a_service_raises_an_objection(
    histories: dict[str, FailureHistory], rules: list[Rule]
) -> None:
    fleet = SimpleNamespace(partners=lambda _machine: [("service-web", one) for one in PARTNERS])
    assert [one.rule for one in earlier_failures.objections(fleet, histories, OWN, ORDERED_AT)] == rules
