"""The routes of rollouts."""

from fastapi.testclient import TestClient
from prometheus_client.parser import text_string_to_metric_families

REQUEST = {"policy": {"mode": "apply"}, "select": {"tags": ["web"]}}


def test_a_repeated_request_starts_one_rollout(fleet: TestClient) -> None:
    first, second = (fleet.post("/api/rollouts", json=REQUEST, headers={"Idempotency-Key": "k"}) for _ in range(2))
    assert (first.status_code, second.status_code, second.json()["id"]) == (201, 200, first.json()["id"])
    assert fleet.get(f"/api/orders/{first.json()['id']}").json()["kind"] == "rollout"
    assert fleet.post(f"{first.headers['Location']}/skip-ring?ring=1").status_code == 409


def test_bad_input_stores_nothing(fleet: TestClient) -> None:
    for field in (
        '"aprovers": 2',
        '"rings": [{"bake": 60}]',
        '"rings": [{"percent": 1e400}]',
        r'"service_tags": ["\ud800"]',
        r'"name": "\u0000"',
        r'"window": "\u0000"',
        '"until": "9999-12-31T23:59:59-23:00"',
        '"plan_hash": "ä"',
    ):
        body = f'{{"policy": {{"mode": "apply"}}, "all": true, {field}}}'
        answer = fleet.post("/api/rollouts", content=body, headers={"Content-Type": "application/json"})
        assert answer.status_code in {400, 404, 409, 422}, field
    assert fleet.get("/api/rollouts").json()["total"] == 0


def test_metrics_show_a_halted_rollout_and_the_next_window(fleet: TestClient) -> None:
    fleet.post("/api/windows", json={"name": "day", "cron": "0 12 * * *", "duration_seconds": 3600}).raise_for_status()
    fleet.post("/api/schedules", json={"name": "web", "window": "day", **REQUEST}).raise_for_status()
    fleet.post(fleet.post("/api/rollouts", json={"name": 'a"b', **REQUEST}).headers["Location"] + "/halt")
    families = text_string_to_metric_families(fleet.get("/api/rollouts/metrics").text)
    found = {sample.name: sample for family in families for sample in family.samples}
    assert (found["nanny_rollout_halted"].labels["name"], found["nanny_rollout_halted"].value) == ('a"b', 1)
    assert found["nanny_schedule_next_timestamp_seconds"].value == 1_769_860_800
    assert found["nanny_schedule_missed_total"].value == 0
    assert TestClient(fleet.app).get("/api/rollouts/metrics").status_code == 401
