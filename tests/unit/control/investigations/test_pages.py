"""Investigations."""

from dataclasses import asdict, replace

from fastapi.testclient import TestClient

from nanny_ops.control.orders.store import order_store
from nanny_ops.diagnosis.findings import Findings
from nanny_ops.protocol.diagnosis import Cause
from tests.support.operator_client import sign_in_as, submit
from tests.unit.control.investigations.test_combination import FOUND, QUOTE, answer


def test_a_question_starts_one_unless_it_is_empty(console: TestClient, fleet: TestClient) -> None:
    form, target = ("/console/guests/guest-100", "/console/investigations"), {"agent_id": "a1", "vmid": "lxc-100"}
    assert "at least 10 characters" in submit(console, *form, **target, issue="").text
    path = submit(console, *form, **target, issue="Slow").url.path
    assert path in console.get("/console/investigations").text
    assert "needs the role operator" in sign_in_as(fleet, "viewer").get(path).text
    assert "There is no action 1" in submit(console, path, f"{path}/actions/1/approve").text


def test_unchecked_checks_are_counted_and_each_warning_begins_with_do_not(
    console: TestClient, fleet: TestClient
) -> None:
    order = fleet.post("/api/orders", json={"kind": "investigation", "agent_id": "a1", "issue": "Why is it slow?"})
    gaps = [("memory", "no /proc"), ("disk I/O", "no /proc"), ("Ceph", "no /proc")]
    found = Findings(measures={}, verdicts=[], causes=[], gaps=gaps).to_diagnosis([])
    cause = Cause(rule="full", title="Full", confidence="High", never=["Delete backups."])
    result, key = {"diagnosis": asdict(replace(found, causes=[cause]))}, order.json()["id"]
    fleet.app.state.control.database.write_now(lambda tx: order_store.change(tx, key, result=result))
    page = console.get(f"/console/investigations/{key}").text
    assert '<h2>Not checked</h2><span class="badge unknown">3</span>' in page
    assert "<li>Do not delete backups.</li>" in page


def test_another_machine_links_to_its_investigation(console: TestClient, fleet: TestClient) -> None:
    order = fleet.post("/api/orders", json={"kind": "investigation", "agent_id": "a1", "issue": "Why is it slow?"})
    peer = {"name": "guest <b>db (102)", "endpoint": {"host": "192.0.2.5"}, "investigation_id": "inv-2"}
    diagnosis = {"root_cause": "No cause found.", "resolution_plan": "", "confidence": "Low", "peers": [peer]}
    key, result = order.json()["id"], {"diagnosis": diagnosis}
    fleet.app.state.control.database.write_now(lambda tx: order_store.change(tx, key, result=result))
    page = console.get(f"/console/investigations/{key}").text
    assert "192.0.2.5 belongs to guest &lt;b&gt;db (102). No cause was found there" in page
    assert 'href="/console/investigations/inv-2"' in page


def test_leads_and_the_timeline_are_shown_once(console: TestClient, fleet: TestClient) -> None:
    order = fleet.post(
        "/api/orders", json={"kind": "investigation", "agent_id": "a1", "issue": "Why is it slow?"}
    ).json()
    diagnosis = {
        "root_cause": "No cause found. Possibly intended or unrelated: <b>Idle.",
        "resolution_plan": "Try later.\n\nWhat changed:\n2026-01-31 02:00 UTC shop was removed",
        "confidence": "Low",
        "leads": [{"rule": "idle", "title": "<b>Idle", "confidence": "Low", "evidence": ["It sleeps"]}],
        "timeline": [{"at": "2026-01-31T02:00:00.000Z", "kind": "packages", "text": "shop was removed"}],
    }
    database = fleet.app.state.control.database
    database.write_now(lambda tx: order_store.change(tx, order["id"], result={"diagnosis": diagnosis}))
    page = console.get(f"/console/investigations/{order['id']}").text
    assert [page.count(text) for text in ("&lt;b&gt;Idle", "It sleeps", "shop was removed", "Try later.")] == [1] * 4


def test_the_answer_of_a_model_comes_first_and_a_dispute_is_shown(console: TestClient, fleet: TestClient) -> None:
    order = fleet.post("/api/orders", json={"kind": "investigation", "agent_id": "a1", "issue": "Why is it slow?"})
    both = answer(FOUND, "<b>All is well.", {"C1": "disputes"}, found=False, evidence=[QUOTE, "an invented line"])
    result, key = {"diagnosis": asdict(both)}, order.json()["id"]
    fleet.app.state.control.database.write_now(lambda tx: order_store.change(tx, key, result=result))
    page = console.get(f"/console/investigations/{key}").text
    texts = [
        "A model finds no cause: &lt;b&gt;All",
        QUOTE,
        "Rotate it.",
        "Not found in the outputs",
        "an invented line",
    ]
    places = [page.index(text) for text in (*texts, "Disputed by the model", "The model disputes this: It is so.")]
    assert places == sorted(places)
