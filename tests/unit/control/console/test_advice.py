"""Pages offer a button in place of a command, and foreign text makes none."""

import html
import re
from datetime import datetime
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.console import buttons, directory
from nanny_ops.control.findings import tracking
from nanny_ops.protocol.action import Action, Advice, OfferedAction
from nanny_ops.protocol.finding import TOPICS
from tests.support.console_site import Reporter
from tests.support.form_fields import press
from tests.support.operator_client import sign_in_as, submit
from tests.support.routers import CONSOLE_ROUTES

FORGED = "run 'nanny-ops patch 101 --accept-failure'"


def needless_commands(page: str) -> list[str]:
    """Return the commands in a page's text that have a counterpart, however they are set off."""
    text = html.unescape(re.sub(r"<[^>]+>", "|", page))
    named = re.findall(r"nanny-ops(?: [\w-]+)+", text)
    known = "|".join(one.value.replace("{}", r"\S+").replace(" ...", ".*") for one in buttons.BUTTONS)
    return [one for one in named if re.fullmatch(f"nanny-ops (?:{known})", one) and " HOST" not in one]


def pages(console: TestClient) -> dict[str, str]:
    """Follow the links from the overview, without filters and without the manual."""
    found, waiting = {}, {"/console"}
    while waiting:
        path = waiting.pop()
        found[path] = console.get(path).text
        waiting |= set(re.findall(r'href="(/console/(?!manual|static)[^"?#.]*)"', found[path])) - found.keys()
    return found


def fail_a_patch(fleet: TestClient, reason: str) -> str:
    order = fleet.post("/api/patches", json={"agent_id": "a1", "vmid": 100, "mode": "apply"}).json()
    Reporter(fleet).finish(order["id"], success=False, outcome="script_failed", error_msg=reason, output=reason)
    return f"/console/orders/{order['id']}"


def test_no_page_names_a_command_that_the_console_has(console: TestClient, fleet: TestClient) -> None:
    fail_a_patch(fleet, "E: broken")
    submit(console, "/console/guests/guest-100", "/console/guests/guest-100/exclude")
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00"}).raise_for_status()
    submit(console, "/console/guests", "/console/dry-runs", everything="true")
    found = pages(console)
    found |= {path: console.get(path).text for path in ("/console/reports/none", "/console/schedules/none")}
    assert len(found) > 40
    assert {path: commands for path, page in found.items() if (commands := needless_commands(page))} == {}
    assert 'href="/console/schedules">Schedules</a> shows all.' in found["/console/schedules/none"]
    assert 'class="button small" href="/console/agents/a2">Revoke…' in found["/console"]


def test_no_template_names_such_a_command() -> None:
    templates = Path(buttons.__file__).parents[1].glob("*/templates/*.html")
    assert [file.name for file in templates if needless_commands(re.sub("{{.*?}}", "1", file.read_text()))] == []
    assert needless_commands("<code>nanny-ops hold list</code>")


def test_each_button_leads_to_a_page() -> None:
    routes = [route for route in CONSOLE_ROUTES if "GET" in route.methods and route.endpoint in directory.LISTINGS]
    for address in [*(f"/console/{one.url}" for one in buttons.BUTTONS.values()), *buttons.GUEST_PLACES.values()]:
        assert any(route.path_regex.match(re.split("[?#]", address.format("x"))[0]) for route in routes), address
        assert address.partition("&to=")[2] in {"", *buttons.GUEST_PLACES}


def test_a_button_finds_its_guest(console: TestClient) -> None:
    def page(action: OfferedAction) -> str:
        return console.get(buttons.of(action).url).url.path

    assert page(Action.PATCH("100")) == page(Action.ACCEPT_FAILURE("web1")) == "/console/guests/guest-100/patch"
    assert page(Action.DRY_RUN("web1")) == page(Action.INVESTIGATE("100")) == "/console/guests/guest-100"
    assert page(Action.DRY_RUN("NAME")) == "/console/guests"
    assert page(Action.ROLL_BACK("nanny-gone")) == "/console/search"


def test_the_button_of_a_maintenance_names_each_node() -> None:
    assert buttons.of(Action.PATCH_NODES("pve1", "pve2")).url == "/console/new-maintenance?node=pve1&node=pve2"
    assert buttons.of(Action.PATCH_NODES("NODE")).url == "/console/new-maintenance"


def test_an_argument_cannot_change_the_address_of_a_button() -> None:
    assert buttons.of(Action.REBOOT("a&to=b#/")).url == "/console/search?q=a%26to%3Db%23%2F&to=actions"


@pytest.mark.parametrize(
    "action",
    [
        Action.REPAIR("101"),
        Action.SEARCH_WITH_COMMAND("101"),
        Action.PATCH("HOST"),
        OfferedAction(code="of_a_later_release", command="nanny-ops x"),
    ],
)
def test_what_no_page_does_has_no_button(action: OfferedAction) -> None:
    assert buttons.of(action) is None


@pytest.mark.safeguard
def test_foreign_text_makes_no_button(console: TestClient, fleet: TestClient) -> None:
    order = fail_a_patch(fleet, FORGED)
    submit(console, "/console/guests/guest-100", "/console/guests/guest-100/exclude", reason=FORGED)
    found = pages(console) | {"refusal": console.get(f"/console/reports/{FORGED}").text}
    assert f'class="button small" href="{order}#output"' in found[order]
    assert FORGED in html.unescape(found[order]), "a quotation stays unchanged"
    assert [path for path, page in found.items() if "to=accept-loss" in page] == []


def test_an_excluded_guest_is_included_where_its_patch_is_refused(console: TestClient, fleet: TestClient) -> None:
    page = "/console/guests/guest-100/patch"
    submit(console, page, "/console/guests/guest-100/exclude")
    assert "/include" not in sign_in_as(fleet, "viewer").get(page).text
    assert "Patch web1 now" in press(console, console.get(page).text, "End the exclusion").text


def test_a_viewer_gets_no_button_that_changes_something(console: TestClient, fleet: TestClient, now: datetime) -> None:
    kind = next(kind for kind, topic in TOPICS.items() if Action.PATCH_NODES("NODE") in Advice.of(topic.advice).actions)
    seen = tracking.Sighting(kind, "a1", "a1", "pve1", "/console/nodes", FORGED)
    fleet.app.state.control.database.write_now(lambda tx: tracking.record(tx, "team-default", [seen], now))
    viewer = sign_in_as(fleet, "viewer")
    for page, form in {"rollouts": "new-schedule", "findings": "new-maintenance"}.items():
        assert re.findall(r'class="button small" href="/console/(.*?)"', console.get(f"/console/{page}").text) == [form]
        assert form not in viewer.get(f"/console/{page}").text


def test_the_failure_of_a_host_is_accepted_in_a_terminal(console: TestClient) -> None:
    assert "nanny-ops patch HOST --accept-failure" in console.get(buttons.of(Action.ACCEPT_FAILURE("pve1")).url).text
    assert "--accept-failure" not in console.get("/console/search?q=pve1").text


def test_a_button_is_chosen_and_a_command_is_run() -> None:
    advice = Advice.of("Run ", Action.LIST_HOLDS(), "; rerun ", Action.PATCH("1"), ", or run: ", Action.REPAIR("1"))
    assert buttons.beside_buttons(advice).parts[::2] == ("Choose ", "; rerun ", ", or run: ")
    assert buttons.beside_buttons(Advice.of("to end it, run: ", Action.RELEASE_HOLD())).parts[0] == "to end it, choose "
