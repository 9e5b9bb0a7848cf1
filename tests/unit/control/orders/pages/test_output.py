"""Outputs on a page."""

from fastapi.testclient import TestClient

from nanny_ops.control.orders.pages.output import TAIL, to_plain_text
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as


def test_output_tail_is_shown_to_operators_but_not_viewers(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(order := place_patch(fleet), output="first line\n" + "x\n" * TAIL + "last line\n")
    page = console.get(f"/console/orders/{order}").text
    assert "first line" not in page
    assert "last line" in page
    assert "Only the end" in page
    page = sign_in_as(fleet, "viewer").get(f"/console/orders/{order}").text
    assert "last line" not in page
    assert "You need the operator role" in page


def test_colors_and_overwritten_text_are_dropped() -> None:
    assert to_plain_text("5%\r100%\r\n\x1b[1;31mred\x1b[0m") == "100%\nred"


def test_the_json_for_the_agent_is_only_in_the_download(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(order := place_patch(fleet), output='done\nnanny-note {"kind":"x"}\n[{"name":"zlib"}]\n')
    assert ">done\n</pre>" in console.get(f"/console/orders/{order}").text
    assert "nanny-note" in console.get(f"/api/patches/{order}/stdout").text
