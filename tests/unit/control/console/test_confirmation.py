"""A confirmation comes before the action, and names what it will touch."""

import html
import re

from fastapi.testclient import TestClient

from nanny_ops.control.losses import forms as losing_forms
from tests.support import run_tasks
from tests.support.console_site import Reporter
from tests.support.form_fields import confirmed, fields_of, press, question_of
from tests.support.operator_client import click, place_patch, sign_in_as, submit
from tests.support.tree import PACKAGE

#: A question that points in place of naming, as in "Delete this user?".
POINTING = re.compile(r'"[A-Z][a-z]+ (?:[a-z]+ ){0,4}(?:this|these) [^"%?]*\?')


def questions(console: TestClient, page: str) -> list[str]:
    """Press each button of a page that is confirmed, and return the questions."""
    found = []
    for action, inner in re.findall(r'<form method="post" action="(.*?)".*?>(.*?)</form>', page, re.DOTALL):
        fields = {name: html.unescape(text) for name, text in re.findall(r'hidden" name="(.*?)" value="(.*?)"', inner)}
        if "_question.apply" in fields:
            fields["step"] = "apply"
        if losing_forms.find(action) or any(name.startswith("_question") for name in fields):
            found.append(question_of(console.post(action, data=fields)))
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


def test_a_dry_run_names_its_guests(console: TestClient, fleet: TestClient) -> None:
    page = submit(console, "/console/guests", "/console/dry-runs", guest="guest-100")
    assert questions(console, page.text) == ["The rollout web1 ends, and leaves 1 target (web1) unchecked."]
    run_tasks.advance(fleet)
    Reporter(fleet).finish(fleet.get("/api/patches").json()["items"][0]["id"], "zlib")
    run_tasks.advance(fleet)
    assert "1 package on web1" in questions(console, console.get(page.url).text)[0]


def test_a_red_button_asks_even_if_no_loss_is_known(console: TestClient, fleet: TestClient) -> None:
    schedule = fleet.post("/api/schedules", json={"name": "week", "time": "sat 02:00"}).json()["id"]
    page = f"/console/schedules/{schedule}"
    shown = console.get(page).text
    fleet.delete(f"/api/schedules/{schedule}").raise_for_status()
    assert "Nothing has been done yet." in questions(console, shown)


def test_the_question_of_a_form_comes_before_its_action(console: TestClient, fleet: TestClient) -> None:
    schedule = fleet.post("/api/schedules", json={"name": "week", "time": "tue 02:00"}).json()["id"]
    page = console.get(f"/console/schedules/{schedule}").text
    assert any(question.startswith("Run week now?") for question in questions(console, page))
    assert fleet.get("/api/schedules/week").json()["last_run"] is None
    press(console, page, "Run now")
    assert fleet.get("/api/schedules/week").json()["last_run"] is not None


def test_going_back_changes_nothing_and_keeps_the_input(console: TestClient, fleet: TestClient) -> None:
    added = fleet.post("/api/schedules", json={"name": "week", "time": "sat 02:00"}).json()
    page = f"/console/windows/{added['window_id']}"
    moved = fields_of(console.get(page).text, page) | {"step": "save", "days": ["wed", "thu"]}
    assert not question_of(click(console, page, page, **moved | {"step": "preview"}))
    asked = click(console, page, page, **moved)
    assert fields_of(confirmed(console, asked, "Go back").text, page)["days"] == ["wed", "thu"]
    assert fleet.get("/api/schedules/week").json()["time"] == "sat 02:00"
    confirmed(console, asked)
    assert fleet.get("/api/schedules/week").json()["time"] == "wed,thu 02:00"
