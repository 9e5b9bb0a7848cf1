"""Events."""

from fastapi.testclient import TestClient

from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch


def test_the_end_of_an_order_leads_to_it(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(order := place_patch(fleet))
    assert f'href="/console/orders/{order}">Dry run ended' in console.get("/console/events").text
    assert order not in console.get("/console/events?kind=quorum").text


def test_an_order_that_ends_with_bad_news_is_not_green(console: TestClient, fleet: TestClient) -> None:
    lost = {"kind": "unit", "name": "shop", "lost": True, "text": "shop no longer runs"}
    Reporter(fleet).finish(place_patch(fleet, "apply"), "zlib", report={"service_changes": [lost]})
    page = console.get("/console/events").text
    assert "degraded by a failed service" in page
    assert "badge dot ok" not in page
