"""Machines of a lab are told apart by their addresses, and nothing is told where to connect to them."""

import pytest

from nanny_ops.control.fleet.reach import Places, Reach, reach, summary

PLACES = Places(
    nodes={("c", "pve1"): "192.0.2.11", ("c", "real"): "10.0.0.2"},
    homes={"agent-1": ("c", "pve1"), "agent-2": ("c", "real")},
)


def test_a_real_address_is_taken() -> None:
    assert reach(["127.0.0.1", "10.0.0.1", "192.0.2.1"]) == Reach("10.0.0.1")
    assert reach(["10.0.0.1"]).reachable is True
    assert reach([]).reachable is None


def test_documentation_address_makes_a_machine_unreachable() -> None:
    found = reach(["::1", "198.51.100.20", "172.17.0.1"])
    assert (found.address, found.reachable) == ("198.51.100.20", False)
    assert found.reason.startswith("Its address 198.51.100.20 is reserved for documentation")


@pytest.mark.parametrize(("agent", "reachable"), [("agent-1", False), ("agent-2", True), ("new", True)])
def test_an_agent_of_a_lab_does_not_lead_to_the_machine_that_it_runs_on(agent: str, reachable: bool) -> None:
    assert PLACES.of_agent(agent, ["10.0.0.9"]).reachable is reachable


def test_a_summary_is_short() -> None:
    assert summary({}) == ""
    assert summary({"a": "Its address is X."}) == "a was skipped: its address is reserved for documentation."
    said = summary({f"g{number}": "Why." for number in range(7)})
    assert said.startswith("7 hosts were skipped")
    assert said.endswith("(g0, g1, g2, g3, g4 and 2 more).")
