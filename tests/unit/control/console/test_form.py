"""Refused forms."""

import html
import re
from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from tests.support.form_fields import press
from tests.support.operator_client import submit


def test_the_input_is_kept_and_the_field_is_marked(console: TestClient) -> None:
    fields = {"guest_id": "guest-100", "package": "two words", "reason": 'a "long" story'}
    page = submit(console, "/console/guests/guest-100", "/console/holds", **fields)
    assert page.status_code == 422
    assert 'role="alert">Package: ' in page.text
    assert re.findall(r'name="(\w+)"[^>]*aria-invalid="true"[^>]*value="(.*?)"', page.text) == [
        ("package", "two words")
    ]
    assert 'value="a &#34;long&#34; story"' in page.text


def alert_of(page: str) -> str:
    return html.unescape(re.search(r'role="alert">(.*?)</p>', page)[1])


@pytest.mark.parametrize(
    ("address", "button", "entered", "message"),
    [
        ("holds", "Hold", {"package": "a", "reason": "b", "expires_at": "2020-01-01"}, "must be in the future."),
        ("holds", "Hold", {"package": "a", "reason": "b" * 5000}, "Reason: enter at most"),
        ("new-schedule", "Preview", {"name": "a", "dates.0.start": "soon"}, "Dates: 'soon' is not a date"),
        ("new-schedule", "Preview", {"name": "a", "start": "noon"}, "Start: enter a time such as 02:00."),
        ("new-window", "Preview", {"name": "a", "duration_seconds": ""}, "Length: a window needs a length"),
        (
            "tokens?kind=enrollment",
            "Create token",
            {"name": "a", "max_uses": "0"},
            "Number of agents: enter 1 or more.",
        ),
    ],
)
def test_a_refusal_uses_the_words_of_the_form(
    console: TestClient, address: str, button: str, entered: dict[str, str], message: str
) -> None:
    with pytest.raises(AssertionError) as refused:
        press(console, console.get(f"/console/{address}").text, button, **entered)
    assert message in alert_of(str(refused.value))
    assert not re.search(r"\w[_.]\w|should", alert_of(str(refused.value)))


def test_a_refusal_names_no_option_of_the_command_line(console: TestClient, fleet: TestClient, now: datetime) -> None:
    window = {"name": "night", "cron": "sun 05:00", "duration_seconds": 3600}
    fleet.post("/api/windows", json=window | {"blackouts": {"dates": [{"start": f"{now:%F}"}]}}).raise_for_status()
    fleet.post("/api/schedules", json={"name": "weekly", "window": "night", "all": True}).raise_for_status()
    alert = alert_of(submit(console, "/console/schedules/weekly", "/console/schedules/weekly/run").text)
    assert ("Force during a blackout" in alert, "--" in alert) == (True, False)
    assert "--force" in fleet.post("/api/schedules/weekly/run", json={}).text


def test_a_wrong_filter_keeps_its_form_and_its_input(console: TestClient) -> None:
    page = console.get("/console/cve-report?cve=heartbleed&since=2026-01-02")
    assert (page.status_code, "<h1>CVE report</h1>" in page.text) == (422, True)
    assert re.search(r'name="cve"[^>]*aria-invalid="true"[^>]*value="heartbleed"', page.text)
    assert re.search(r'name="since"[^>]*value="2026-01-02"', page.text)


def test_a_wrong_filter_delivers_no_download(console: TestClient) -> None:
    answer = console.get("/console/guests/list.csv?updates=some")
    assert (answer.status_code, answer.headers["content-type"].partition(";")[0]) == (422, "text/html")
