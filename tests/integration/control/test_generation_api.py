"""Generated documents and logs over HTTP."""

import hashlib
import json
from collections import Counter
from typing import Any, get_args

import httpx
import pytest

from nanny_ops.protocol.documents.generation import ContentType
from tests.integration.control.conftest import Server
from tests.support.waiting import until


def ended(client: httpx.Client, path: str) -> dict[str, Any]:
    until(lambda: client.get(path).json()["completed_at"])
    return client.get(path).json()


def generate(client: httpx.Client, what: str, **body: Any) -> dict[str, Any]:
    answer = client.post(f"/api/generation/{what}", json=body)
    assert answer.status_code == 202, answer.text
    return ended(client, f"/api/generation/jobs/{answer.json()['job_id']}")


@pytest.mark.rows("C-01", "C-03")
@pytest.mark.parametrize("kind", get_args(ContentType))
def test_each_content_type_is_generated(server: Server, operator: httpx.Client, kind: str) -> None:
    job = generate(operator, "content", topic="Full disk", content_type=kind, parameters={"length": "detailed"})
    assert (job["job_id"][:4], job["error"], job["progress"]) == ("gen-", None, 100)
    content = operator.get(job["result"]["download_url"]).content
    assert b"Full disk" in content
    assert content == (server.data_dir / job["result"]["output_path"]).read_bytes()
    assert hashlib.sha256(content).hexdigest() == job["result"]["metadata"]["sha256"]


@pytest.mark.rows("C-02")
def test_the_analyzer_finds_the_templates_of_a_log(operator: httpx.Client) -> None:
    types = ["performance", "error", "access"]
    job = generate(operator, "logs", num_logs=1200, time_range="24h", log_types=types)
    text = operator.get(job["result"]["download_url"]).text
    assert job["job_id"].startswith("log-")
    assert Counter(json.loads(line)["type"] for line in text.splitlines()) == dict.fromkeys(types, 400)
    rows = operator.post("/api/tools/log_analyzer", json={"text": text}).json()["rows"]
    assert {row["template"]: row["count"] for row in rows} == job["result"]["metadata"]["templates"]


@pytest.mark.rows("C-03", "C-04", "ER-22", "ER-23")
def test_generated_file_is_private_to_its_owner_until_deleted(
    server: Server, operator: httpx.Client, admin: httpx.Client
) -> None:
    job = generate(operator, "logs", num_logs=1)
    path, result = f"/api/generation/jobs/{job['job_id']}", job["result"]
    assert (admin.get(path).status_code, operator.get(f"{path}x").status_code) == (403, 404)
    assert admin.get(result["download_url"]).json()["error"]["code"] == "FILE_ACCESS_DENIED"
    assert operator.get("/api/generation/content").json()[0]["path"] == result["output_path"]
    operator.delete(path).raise_for_status()
    assert job["job_id"] not in operator.get("/api/generation/content").text
    assert operator.get(result["download_url"]).json()["error"]["code"] == "FILE_NOT_FOUND"
    assert not (server.data_dir / result["output_path"]).exists()


@pytest.mark.rows("C-01", "C-02")
def test_invalid_generation_requests_are_rejected(operator: httpx.Client) -> None:
    for wrong in ({"num_logs": 100_001}, {"time_range": "0h"}, {"time_range": "24h\n"}, {"log_types": ["x"]}):
        assert operator.post("/api/generation/logs", json={"num_logs": 1, **wrong}).status_code == 400
    good = {"topic": "x", "content_type": "runbook"}
    for wrong in ({"topic": " "}, {"content_type": "poem"}):
        assert operator.post("/api/generation/content", json=good | wrong).status_code == 400
    assert "'nowhere'" in generate(operator, "content", **good, parameters={"scope": "nowhere"})["error"]
