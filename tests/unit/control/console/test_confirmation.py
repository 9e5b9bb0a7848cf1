"""A confirmation names what it will touch."""

import html
import re

from fastapi.testclient import TestClient

from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as, submit
from tests.support.tree import PACKAGE

#: A question that points in place of naming, as in "Delete this user?".
POINTING = re.compile(r'"[A-Z][a-z]+ (?:[a-z]+ ){0,4}(?:this|these) [^"%?]*\?')


def questions(console: TestClient, page: str) -> list[str]:
    """Return the questions of a page's own, and those that the browser would fetch for its forms."""
    found = list(map(html.unescape, re.findall(r'data-confirm="(.*?)"', page, re.DOTALL)))
    for action, attributes, inner in re.findall(
        r'<form method="post" action="(.*?)"(.*?)>(.*?)</form>', page, re.DOTALL
    ):
        if "data-losses" in attributes:
            fields = dict(re.findall(r'type="hidden" name="(.*?)" value="(.*?)"', inner))
            found.append(" ".join(console.post("/console/losses", data=fields | {"_action": action}).json()["lines"]))
    return list(filter(None, found))


def test_no_template_asks_about_this_or_these() -> None:
    assert POINTING.search('"Install these updates now?"')
    texts = {path.name: path.read_text() for path in PACKAGE.glob("control/*/templates/*.html")}
    found = [(name, question) for name, text in texts.items() for question in POINTING.findall(text)]
    assert [pair for pair in found if pair[1] != '"Why is this slow?'] == []


def test_questions_have_the_names(fleet: TestClient, plain_log: None) -> None:
    admin = sign_in_as(fleet, "admin")
    user = admin.get("/api/users", params={"email": "op@example.com"}).json()["items"][0]["id"]
    for path, name in {
        "guests/guest-100": "web1 (100 on pve1)",
        "guests/guest-102": "db1 (102 on pve1)",
        "agents/a1": "pve1 (a1)",
        f"users/{user}": "op@example.com",
        f"orders/{place_patch(fleet, 'apply')}": "patch task of web1",
    }.items():
        asked = questions(admin, admin.get(f"/console/{path}").text)
        assert asked, path
        assert [question for question in asked if name not in question] == []


def test_a_batch_names_its_guests(console: TestClient, fleet: TestClient) -> None:
    batch = submit(console, "/console/guests", "/console/batches", guest="guest-100")
    assert questions(console, batch.text) == ["The open tasks for 1 target (web1) are cancelled."]
    Reporter(fleet).finish(fleet.get("/api/patches").json()["items"][0]["id"], "zlib")
    assert "1 package on web1" in questions(console, console.get(batch.url).text)[0]
