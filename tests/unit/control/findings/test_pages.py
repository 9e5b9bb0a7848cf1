"""Findings over REST, on the overview and on their page."""

from fastapi.testclient import TestClient

from nanny_ops.control.accounts.store.team_store import DEFAULT as TEAM
from nanny_ops.control.findings import tracking
from nanny_ops.protocol.text.clock import now
from tests.support.operator_client import submit

PAGE = "/console/findings"


def test_an_empty_list_names_what_could_not_be_checked(console: TestClient, fleet: TestClient) -> None:
    def check(detail: str | None) -> str:
        seen = [tracking.Sighting("no_backup", "c", "guest-100", "<web> (100)", "/console/guests/guest-100", detail)]
        fleet.app.state.control.database.write_now(lambda tx: tracking.record(tx, TEAM, seen, now()))
        return console.get(PAGE).text

    page = check(None)
    assert "No open findings." not in page
    assert "Backups are not known for &lt;web&gt; (100)." in page
    assert [(gap["kind"], gap["total"]) for gap in fleet.get("/api/findings/unknown").json()["items"]] == [
        ("no_backup", 1)
    ]
    assert "No open findings." in check("")


def test_a_finding_needs_attention_until_it_is_muted(console: TestClient, fleet: TestClient) -> None:
    seen = [tracking.Sighting("no_backup", "c", "guest-100", "<web> (100)", "/console/guests/guest-100", "None yet.")]
    fleet.app.state.control.database.write_now(lambda tx: tracking.record(tx, TEAM, seen, now()))
    title = "No current backup: &lt;web&gt; (100)"
    assert title in console.get("/console").text
    (finding,) = fleet.get("/api/findings", params={"kind": "no_backup"}).json()["items"]
    assert fleet.put(f"/api/findings/{finding['id']}/mute", json={"days": 0}).is_client_error
    assert "is muted" in submit(console, PAGE, f"{PAGE}/{finding['id']}/mute", reason="No data", days="30").text
    assert title not in console.get("/console").text
    assert "No data" in console.get(PAGE, params={"state": "muted"}).text
    assert fleet.delete(f"/api/findings/{finding['id']}/mute").json() == finding
