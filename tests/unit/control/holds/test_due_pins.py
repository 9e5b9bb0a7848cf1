"""When the pins of a target are written without a patch."""

from dataclasses import replace
from datetime import datetime
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.failures import searches
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.holds import hold_pins, pinning, unpin
from nanny_ops.control.holds.pinning import Pins
from nanny_ops.control.holds.store import hold_store, pin_store
from nanny_ops.control.orders.store import open_order_store
from nanny_ops.control.orders.store.open_order_store import OpenOrder
from nanny_ops.errors import Conflict
from tests.unit.control.cluster_site import TEAM, guest

pytestmark = pytest.mark.safeguard
ENDED = Pins(["app=2", "vim=2"])


@pytest.mark.parametrize(
    ("pins", "circumstances", "is_due"),
    [
        (Pins(["app=2"]), {}, False),
        (ENDED, {}, True),
        (Pins(lost=["vim=2"]), {}, False),
        (Pins(lost=["vim=2", "app=2"]), {}, True),
        (ENDED, {"open": [("a1", "lxc:100")]}, False),
        (ENDED, {"open": [("far", "lxc:100"), ("a1", "lxc:101")]}, True),
        (ENDED, {"searched": [("c1", "lxc:100")]}, False),
        (ENDED, {"searched": [("far", "lxc:100")]}, True),
        (ENDED, {"status": "stopped"}, False),
        (ENDED, {"is_unknown": True}, False),
        (ENDED, {"is_silent": True}, False),
        (ENDED, {"is_forbidden": True}, False),
        (ENDED, {"has_no_agent": True}, False),
    ],
)
def test_ended_and_lost_pins_are_updated_only_on_a_running_target_that_nothing_else_changes(
    now: datetime, monkeypatch: pytest.MonkeyPatch, pins: Pins, circumstances: dict[str, Any], is_due: bool
) -> None:
    def require_allowed(*_: object) -> None:
        if given("is_forbidden"):
            raise Conflict("The policy allows no patch.")

    given = circumstances.get
    agent = None if given("has_no_agent") else SimpleNamespace(id="a1", version="1")
    row = guest(100, "shop", "pve1", now, status=given("status", "running"))
    row = replace(row, unknown_since=now) if given("is_unknown") else row
    shop = Candidate("lxc", "lxc:100", "shop", "pve1", (), agent, None, row)
    busy = [OpenOrder(TEAM, *place, "admin", "apply") for place in given("open", ())]
    for module, name, answer in (
        (pin_store, "teams", [TEAM]),
        (hold_store, "teams_with_admins_holds", []),
        (hold_pins, "subjects", [hold_pins.Subject(shop, pins, "debian", {})]),
        (hold_pins, "wanted", []),
        (pinning, "held", ["app=2"]),
        (searches, "running", given("searched", ())),
        (open_order_store, "open_orders", busy),
        (unpin, "is_silent", given("is_silent")),
    ):
        monkeypatch.setattr(module, name, lambda *_, answer=answer: answer)
    monkeypatch.setattr(unpin, "_require_allowed", require_allowed)
    assert unpin.find_due(None, now) == ([shop] if is_due else [])


def test_a_pin_counts_as_lost_until_it_is_seen_again() -> None:
    first = Pins(["b=2"]).after(Pins(["a=2", "b=2"]))
    second = Pins().after(first)
    assert (first.lost, second.lost, Pins(["a=2"]).after(second).lost) == (["a=2"], ["a=2", "b=2"], ["b=2"])
