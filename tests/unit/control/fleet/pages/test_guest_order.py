"""The order of the list of guests."""

import html
import re
from datetime import datetime

from fastapi.testclient import TestClient

from tests.fakes.troubled_fleet import TroubledFleet


def test_a_column_sorts_and_then_reverses(fleet: TestClient, console: TestClient, now: datetime) -> None:
    def names(address: str) -> list[str]:
        rows = console.get(address.replace("?", "/list.csv?")).text.splitlines()[1:]
        listed = [row.split(",")[1] for row in rows]
        page = console.get(address).text
        assert listed == sorted(listed, key=lambda name: page.index(f"Select {name}"))
        return listed

    def link(address: str, label: str) -> str:
        return html.unescape(re.search(rf'href="([^"]+)">{label}</a>', console.get(address).text)[1])

    sim = TroubledFleet.behind(fleet, now, "a", "b", "c")
    sim.publish("libssl")
    sim.order("b")
    sim.order("a")
    first = link("/console/guests", "Last patch")
    assert names(first) == ["c", "b", "a"]
    second = link(first, "Last patch")
    assert names(second) == ["a", "b", "c"]
    assert link(second, "Last patch") == first
    assert 'aria-sort="descending"' in console.get(second).text
    assert names("/console/guests?q=&sort=&reverse=") == ["a", "b", "c"]  # as a form sends it without JavaScript
    assert names(link(link(second, "Name"), "Name")) == ["c", "b", "a"]
