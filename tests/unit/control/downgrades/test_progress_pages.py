"""What the console says while a downgrade runs, and how it names the steps of a search."""

import re

import pytest
from fastapi.testclient import TestClient

from tests.support.console_site import Reporter
from tests.unit.control.downgrades.site import Node


@pytest.mark.parametrize("guilty", ["nginx", ""])
def test_a_running_downgrade_has_no_result_yet(node: Node, console: TestClient, guilty: str) -> None:
    node.signal = node.signal if guilty else ""
    node.monday(guilty)
    if not guilty:
        node.downgrade("acl")
    node.place("nginx").raise_for_status()
    for _ in range(2):  # during its job, and before its last check
        (record,) = node.advance()
        page = console.get("/console/guests/guest-100").text
        assert "a downgrade is running" in page
        assert not re.search("No known fault|did not fix", page)
        node.begin(record)
        Reporter(node.http).finish(record["id"], claim="c", **node.result(record))
        if not guilty:
            break
    node.work()
    assert "downgrade is running" not in console.get("/console/guests/guest-100").text


def test_each_step_of_a_search_names_its_updates(node: Node, console: TestClient) -> None:
    node.monday("openssl")
    page = console.get(f"/console/downgrades/{node.downgrade(search=True)['id']}").text
    labels = re.findall(r'<th scope="row"><a href="/console/orders/[^"]+">(.*?)</a>', page)
    assert labels[:4] == ["Test", "Downgrade of nginx", "Test", "Downgrade of acl and openssl"]
    assert "Reinstallation of nginx" in labels
