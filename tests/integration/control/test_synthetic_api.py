"""Synthetic telemetry over HTTP and the WebSocket."""

import json
from pathlib import Path
from statistics import fmean
from typing import Any

import httpx
import pytest
from websockets.sync.client import connect

from nanny_ops.control.documents.synthetic import NOMINAL_RATE
from nanny_ops.protocol.documents.synthetic import SyntheticStarted
from tests.integration.control.conftest import Server, make_server, sign_in
from tests.integration.control.test_generation_api import ended
from tests.support.waiting import until


def order(client: httpx.Client, traces: int, **more: Any) -> httpx.Response:
    body = {"domain_focus": "incident", "workload_distribution": {"web": 0.7, "batch": 0.3}, **more}
    return client.post("/api/synthetic/generate", json={**body, "scale_parameters": {"num_traces": traces}})


@pytest.mark.rows("Y-01", "Y-02")
def test_equal_requests_give_equal_files(operator: httpx.Client, admin: httpx.Client) -> None:
    same = {"seed": 7, "end_time": "2026-01-31T00:00:00Z", "corpus_id": "runbooks"}
    jobs = [SyntheticStarted(**order(operator, 700, **same).json()) for _ in range(2)]
    assert jobs[0].table_name != jobs[1].table_name
    assert jobs[0].estimated_duration_seconds == 700 / NOMINAL_RATE
    states = [ended(operator, f"/api/synthetic/status/{job.job_id}") for job in jobs]
    first, second = (operator.get(state["download_url"]).text.splitlines() for state in states)
    assert first == second
    assert len(first) == states[0]["records_ingested"] == 700
    assert json.loads(first[0])["issue"]
    assert admin.get(f"/api/synthetic/status/{jobs[0].job_id}").status_code == 403


@pytest.mark.rows("Y-01")
def test_progress_arrives_on_the_owners_websocket(server: Server, operator: httpx.Client, admin: httpx.Client) -> None:
    with connect(
        f"ws://127.0.0.1:{server.port}/ws?token={operator.headers['Authorization'][7:]}", proxy=None
    ) as socket:
        socket.recv(60)
        order(admin, 1000)
        job, seen = order(operator, 2000).json(), []
        while 100 not in seen:
            if (frame := json.loads(socket.recv(60)))["type"] == "generation:progress":
                assert frame["payload"]["channel"] == job["websocket_channel"]
                seen += [frame["payload"]["progress_percentage"]] * (frame["payload"]["job_id"] == job["job_id"])
    assert seen == [25, 50, 75, 100]


@pytest.mark.rows("Y-02")
def test_a_job_survives_a_kill_and_can_be_cancelled(tmp_path: Path) -> None:
    server = make_server(tmp_path / "data")
    server.start()
    try:
        with sign_in(server, "operator") as client:
            job_id = order(client, 1_000_000).json()["job_id"]
            folder = server.data_dir / "results" / job_id
            until((folder / "1.part").exists)
            server.kill()
            server.start()
            until((folder / "2.part").exists)
            assert client.post(f"/api/synthetic/cancel/{job_id}").json()["status"] == "cancelled"
            until(lambda: not list(folder.iterdir()))
    finally:
        server.stop()


@pytest.mark.rows("Y-01")
def test_invalid_synthetic_requests_are_rejected(operator: httpx.Client, viewer: httpx.Client) -> None:
    backwards = {"tool_catalog": [{"name": "x", "latency_ms_range": [2, 1]}]}
    for wrong in ({"workload_distribution": {"web": 0.9}}, {"corpus_id": "x"}, {"end_time": "0001-01-01"}, backwards):
        assert order(operator, 1, **wrong).status_code == 400
    assert (order(operator, 10**12).status_code, order(viewer, 1).status_code) == (400, 403)


@pytest.mark.rows("Y-03")
def test_a_preview_describes_its_samples(viewer: httpx.Client) -> None:
    found = viewer.get("/api/synthetic/preview?workload_type=inference").json()
    assert [sample["type"] for sample in found["samples"]] == ["inference"] * 10
    assert found["estimated_characteristics"] == {
        "avg_latency_ms": pytest.approx(fmean(sample["metrics"]["total_latency_ms"] for sample in found["samples"])),
        "tool_diversity": len({name for sample in found["samples"] for name in sample["tool_invocations"]}),
        "sample_count": 10,
    }
