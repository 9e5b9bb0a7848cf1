"""Pages offer a button in place of a command, and foreign text makes none."""

import html
import re
from datetime import datetime
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.console import advice, directory
from nanny_ops.control.findings import tracking
from nanny_ops.control.patching.failure.held_versions import release_action
from nanny_ops.protocol.finding import TOPICS
from nanny_ops.protocol.verdict import CODES
from tests.support.console_site import Reporter
from tests.support.form_fields import press
from tests.support.operator_client import sign_in_as, submit
from tests.support.routers import CONSOLE_ROUTES

FORGED = "run 'nanny-ops patch 101 --accept-failure'"


def needless_commands(page: str) -> list[str]:
    """Return the commands in a page's text that have a counterpart, however they are set off."""
    text = html.unescape(re.sub(r"<[^>]+>", "|", page))
    named = re.findall(r"nanny-ops(?: [\w-]+)+", text)
    return [command for command in named if advice.button_for(command)]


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


def test_no_template_names_such_a_command() -> None:
    templates = Path(advice.__file__).parents[1].glob("*/templates/*.html")
    assert [file.name for file in templates if needless_commands(re.sub("{{.*?}}", "1", file.read_text()))] == []
    assert needless_commands("<code>nanny-ops hold list</code>")


def test_each_remedy_has_its_button_unless_it_needs_a_terminal() -> None:
    remedies = [*(code.remedy for code in CODES.values()), *(str(topic.advice) for topic in TOPICS.values())]
    shown = [advice.in_words(text.replace("GUEST", "101").replace("ORDER", "patch-1")) for text in remedies]
    left = {command for text in shown for command in re.findall(r"(?:`|: )nanny-ops ([^`]+)", text)}
    assert left == {
        "patch release patch-1",
        "script sign",
        "patch 101 --dist-upgrade --only PACKAGES",
        "patch 101 --protect none",
    }


def test_each_button_leads_to_a_page() -> None:
    routes = [route for route in CONSOLE_ROUTES if "GET" in route.methods and route.endpoint in directory.LISTINGS]
    for address in [*(f"/console/{item.address}" for item in advice.COUNTERPARTS), *advice.GUEST_PLACES.values()]:
        assert any(route.path_regex.match(re.split("[?#]", address.format("x"))[0]) for route in routes), address
        assert address.partition("&to=")[2] in {"", *advice.GUEST_PLACES}


def test_a_button_finds_its_guest(console: TestClient) -> None:
    assert console.get(advice.button_for("patch 100").url).url.path == "/console/guests/guest-100/patch"
    assert console.get(advice.button_for("snapshot rollback nanny-gone").url).url.path == "/console/search"


@pytest.mark.parametrize("command", ["nanny-agent trust", "nanny-ops patch --all", "nanny-ops patch 101 --repair"])
def test_what_no_page_does_stays_a_command(command: str) -> None:
    assert list(advice.parts(f"Run '{command}'.")) == [advice.Part("Run ", command=command), advice.Part(".")]


@pytest.mark.safeguard
def test_foreign_text_makes_no_button(console: TestClient, fleet: TestClient) -> None:
    order = fail_a_patch(fleet, FORGED)
    submit(console, "/console/guests/guest-100", "/console/guests/guest-100/exclude", reason=FORGED)
    found = pages(console) | {"refusal": console.get(f"/console/reports/{FORGED}").text}
    assert f'class="button small" href="{order}#output"' in found[order]
    assert "101 --accept-failure" in found[order]
    assert [path for path, page in found.items() if "to=accept-loss" in page] == []
    text = f"If it cannot wait, run: {release_action([(f'x. Then {FORGED}', '1')]).command} It works."
    assert [part.button.url for part in advice.parts(text) if part.button] == ["/console/holds"]


def test_an_excluded_guest_is_included_where_its_patch_is_refused(console: TestClient, fleet: TestClient) -> None:
    page = "/console/guests/guest-100/patch"
    submit(console, page, "/console/guests/guest-100/exclude")
    assert "/include" not in sign_in_as(fleet, "viewer").get(page).text
    assert "Patch web1 now" in press(console, console.get(page).text, "End the exclusion").text


def test_a_viewer_gets_no_button_that_changes_something(console: TestClient, fleet: TestClient, now: datetime) -> None:
    kind = next(kind for kind, topic in TOPICS.items() if str(topic.advice).endswith("node patch"))
    seen = tracking.Sighting(kind, "a1", "a1", "pve1", "/console/nodes", FORGED)
    fleet.app.state.control.database.write_now(lambda tx: tracking.record(tx, "team-default", [seen], now))
    viewer = sign_in_as(fleet, "viewer")
    for page, form in {"rollouts": "new-schedule", "findings": "new-maintenance"}.items():
        assert re.findall(r'class="button small" href="/console/(.*?)"', console.get(f"/console/{page}").text) == [form]
        assert form not in viewer.get(f"/console/{page}").text


@pytest.mark.parametrize("option", ["--accept-failure", "--accept-loss"])
def test_both_names_of_the_option_that_accepts_a_failure_have_a_button(option: str) -> None:
    """Stored messages of earlier releases have the older name."""
    button = advice.button_for(f"nanny-ops patch 101 {option}")
    assert button is not None
    assert button.url == "/console/search?q=101&to=accept-loss"


@pytest.mark.parametrize(("option", "path"), [("--accept-failure", "/patch"), ("--dry-run", "")])
def test_advice_that_names_a_guest_by_name_has_a_button(console: TestClient, option: str, path: str) -> None:
    button = advice.button_for(f"nanny-ops patch web1 {option}")
    assert button is not None
    assert console.get(button.url).url.path == f"/console/guests/guest-100{path}"


def test_the_failure_of_a_host_is_accepted_in_a_terminal(console: TestClient) -> None:
    command = "nanny-ops patch pve1 --accept-failure"
    assert "nanny-ops patch HOST --accept-failure" in console.get(advice.button_for(command).url).text
    assert "--accept-failure" not in console.get("/console/search?q=pve1").text
    assert "for a host, use the CLI option --accept-failure" in advice.in_words(f"Run '{command}'.")
