"""What a browser would send for a form of the console as it is shown."""

import html
import re
from html.parser import HTMLParser
from typing import Any

from fastapi.testclient import TestClient


class _Form(HTMLParser):
    def __init__(self, action: str) -> None:
        super().__init__()
        self.action, self.inside, self.select = action, False, ""
        self.fields: dict[str, Any] = {}

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        if tag == "form":
            self.inside = given["action"] == self.action
        elif not self.inside or given.get("type") == "hidden":
            return
        elif tag == "select":
            self.select = given["name"]
        elif tag == "option" and ("selected" in given or self.select not in self.fields):
            self.fields[self.select] = given["value"]
        elif tag == "input" and given["type"] != "checkbox":
            self.fields[given["name"]] = given.get("value", "")
        elif tag == "input" and "checked" in given:
            self.fields.setdefault(given["name"], []).append(given["value"])

    def handle_endtag(self, tag: str) -> None:
        self.inside &= tag != "form"


def fields_of(page: str, action: str) -> dict[str, Any]:
    """Return the visible fields of the form with this action."""
    form = _Form(action)
    form.feed(page)
    assert form.fields, f"no form for {action}"
    return form.fields


def press(console: TestClient, page: str, label: str, /, **entered: Any) -> Any:
    """Press the only button of a page with this label, after entering values into fields that its form has."""
    button = re.compile(rf"<button([^>]*)>{re.escape(label)}</button>")
    (markup,) = filter(button.search, re.findall(r"(?s)<form method=\"post\".*?</form>", page))
    form = _Form(re.search(r'action="([^"]+)"', markup)[1])
    form.feed(markup)
    sent = re.findall(r'type="hidden" name="([^"]+)" value="([^"]*)"', markup)
    sent += re.findall(r'name="([^"]+)" value="([^"]*)"', button.search(markup)[1])
    assert entered.keys() <= form.fields.keys(), list(form.fields)
    answer = console.post(
        form.action, data={name: html.unescape(value) for name, value in sent} | form.fields | entered
    )
    assert answer.status_code == 200, answer.text
    return answer
