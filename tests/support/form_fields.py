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
        self.text_areas: set[str] = set()
        self.fields: dict[str, Any] = {}

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        if tag == "form":
            self.inside = given["action"] == self.action
        elif not self.inside or given.get("type") == "hidden":
            return
        elif tag == "textarea":
            self.text_areas.add(given["name"])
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


def question_of(answer: Any) -> str:
    """Return the text of the confirmation that a form was answered with; empty for any other answer."""
    card = re.search(r'(?s)id="confirmation".*?<form', answer.text)
    return html.unescape(" ".join(re.findall(r"(?s)<p>(.*?)</p>", card[0]))) if card else ""


def confirmed(console: Any, answer: Any, label: str = "Confirm") -> Any:
    """Press a button of the confirmation that a form was answered with; return any other answer as it is."""
    if not question_of(answer):
        return answer
    markup = answer.text.partition('id="confirmation"')[2]
    sent: dict[str, list[str]] = {}
    pressed = re.search(rf'name="([^"]+)" value="([^"]*)">{label}</button>', markup).groups()
    for name, value in [*re.findall(r'type="hidden" name="([^"]+)" value="([^"]*)"', markup), pressed]:
        sent.setdefault(html.unescape(name), []).append(html.unescape(value))
    return console.post(html.unescape(re.search(r'action="([^"]+)"', markup)[1]), data=sent)


def press(console: TestClient, page: str, label: str, /, **entered: Any) -> Any:
    """Press the only button of a page with this label, after entering values into its fields, and confirm."""
    button = re.compile(rf"<button([^>]*)>{re.escape(label)}</button>")
    (markup,) = filter(button.search, re.findall(r"(?s)<form method=\"post\".*?</form>", page))
    form = _Form(re.search(r'action="([^"]+)"', markup)[1])
    form.feed(markup)
    sent = re.findall(r'type="hidden" name="([^"]+)" value="([^"]*)"', markup)
    sent += re.findall(r'name="([^"]+)" value="([^"]*)"', button.search(markup)[1])
    assert entered.keys() <= form.fields.keys() | form.text_areas, list(form.fields)
    answer = console.post(
        form.action, data={name: html.unescape(value) for name, value in sent} | form.fields | entered
    )
    answer = confirmed(console, answer)
    assert answer.status_code == 200, answer.text
    return answer
