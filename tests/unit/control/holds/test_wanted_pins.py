"""Which holds the pin file of a guest gains, keeps and loses."""

from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.agents import policies
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.holds import hold_pins, skips
from tests.unit.control.cluster_site import guest
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
HOLDS = [
    SimpleNamespace(package="operators", scope="guest", by_admin=False),
    SimpleNamespace(package="image:db", scope="guest", by_admin=True),
    SimpleNamespace(package="shared", scope="group", by_admin=True),
    SimpleNamespace(package="own", scope="guest", by_admin=True),
    SimpleNamespace(package="written", scope="group", by_admin=True),
]


@pytest.mark.parametrize(
    ("system", "allowed_vmid", "exclusion", "pins"),
    [
        ("debian", 100, None, ["own", "shared", "written"]),
        ("debian", 100, "excluded", ["own", "written"]),
        ("debian", 101, None, ["written"]),
        ("debian", 101, "excluded", ["written"]),
        ("arch", 100, None, ["written"]),
    ],
)
def test_a_pin_stays_while_an_admin_holds_its_package_and_is_added_only_where_that_is_allowed(
    monkeypatch: pytest.MonkeyPatch, system: str, allowed_vmid: int, exclusion: Any, pins: list[str]
) -> None:
    shop = guest(100, "shop", "pve1", NOW)
    monkeypatch.setattr(skips, "of_machine", lambda _tx, own: SimpleNamespace(rows=lambda _now: HOLDS * (own is shop)))
    monkeypatch.setattr(policies, "allows_downgrades", lambda _tx, _agent, vmid: vmid == allowed_vmid)
    monkeypatch.setattr(left_alone, "exclusion_of", lambda *_: exclusion)
    assert hold_pins.wanted(None, object(), shop, ["released", "operators", "written"], system, NOW) == pins
