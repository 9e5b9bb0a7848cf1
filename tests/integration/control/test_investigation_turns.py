"""Whole investigations over real HTTP, with a model on loopback: agents, the command line, triggers and crashes."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.main import app
from tests.fakes.model import EPISODE, ModelServer, resolution, serve_model, step
from tests.integration.control.conftest import Agent, Server, make_server, sign_in
from tests.integration.control.conversation import Conversation, investigating
from tests.integration.control.listener import deliver
from tests.integration.control.old_agent import OldStream, enrol_old
from tests.support.waiting import until

FUNCTION, KEY = "tensorzero::function_name::diagnose_and_heal", "key-of-the-gateway"
TRACE = {"name": "disk_trace", "type": "tracepoint", "target": "block:block_rq_complete", "duration": 15}


@pytest.fixture(scope="module")
def model() -> Iterator[ModelServer]:
    with serve_model() as running:
        yield running


@pytest.fixture(scope="module")
def server(model: ModelServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    llm = {"PROVIDER": "openai", "BASE_URL": model.url, "MODEL": FUNCTION, "API_KEY": KEY, "ON_FAILURE": "fail"}
    variables = {f"NANNY_LLM_{name}": value for name, value in llm.items()}
    running = make_server(tmp_path_factory.mktemp("turns") / "data", NANNY_INVESTIGATION_AFTER_PATCH="on", **variables)
    running.start()
    yield running
    running.stop()


@pytest.fixture(scope="module")
def operator(server: Server) -> Iterator[httpx.Client]:
    with sign_in(server, "operator") as client:
        yield client


@pytest.fixture
def agent(enrol: Callable[..., Agent]) -> Agent:
    return enrol(platform="debian", platform_family="debian")


def start(client: httpx.Client, agent_id: str) -> str:
    return client.post("/api/investigations", json={"agent_id": agent_id, "issue": "Uploads are failing"}).json()["id"]


def listed(operator: httpx.Client, agent_id: str, **filters: str) -> list[dict[str, Any]]:
    return operator.get("/api/investigations", params={"agent_id": agent_id, **filters}).json()["items"]


@pytest.mark.rows("G0-IV-02", "G0-IV-03", "G0-IV-04", "G0-IV-05")
def test_investigation_turns_follow_the_documented_flow(
    operator: httpx.Client, agent: Agent, model: ModelServer
) -> None:
    command = {"id": "disk_io", "command": "iostat -x 1 10", "description": "Monitor disk I/O"}
    model.replies = [step(command, ebpf_programs=[TRACE]), f"```json\n{resolution()}\n```"]
    conversation = Conversation(agent.client, start(agent.client, agent.id), FUNCTION)
    first = conversation.advance().json()
    assert (first["id"][:9], first["object"], first["model"]) == ("chatcmpl-", "chat.completion", FUNCTION)
    assert (first["choices"][0]["message"]["role"], first["choices"][0]["finish_reason"]) == ("assistant", "stop")
    assert [row["status"] for row in listed(operator, agent.id, status="in_progress")] == ["in_progress"]

    assert conversation.finish().json()["usage"] == {"prompt_tokens": 150, "completion_tokens": 20, "total_tokens": 170}
    *_, requested, answer = conversation.answers
    assert (requested["reasoning"], requested["commands"]) == ("More data.", [command])
    assert requested["ebpf_programs"][0].keys() == {*TRACE, "description"}
    assert "/srv/data" in answer["root_cause"].partition(" A model says: The log grows.")[0] != answer["root_cause"]
    assert model.requests[-1][2]["tensorzero::episode_id"] == EPISODE
    ended = agent.client.get(f"/api/investigations/{conversation.id}").json()
    assert (ended["status"], ended["resolution"], ended["tokens"]) == (
        "completed",
        "{root_cause}\n{resolution_plan}".format_map(answer),
        340,
    )
    assert conversation.send().status_code == 409


@pytest.mark.rows("G0-IV-05")
def test_older_agent_gets_only_validated_command_strings(
    server: Server, operator: httpx.Client, model: ModelServer
) -> None:
    model.replies = [step("uptime", "find /srv -delete", "ping -c 1 attacker.invalid"), resolution()]
    old = enrol_old(server, operator)
    try:
        start(operator, old.id)
        with OldStream(old) as stream:
            conversation = Conversation(old.client, stream.subscribe().created()["id"])
        conversation.finish()
    finally:
        old.client.close()
    assert conversation.answers[-2]["commands"] == ["uptime"]
    assert [cause["rule"] for cause in conversation.answers[-1]["causes"]] == ["disk-full", "model"]
    assert model.requests[-1][2]["messages"][-1]["content"].count('"refused"') == 2


def test_model_errors_map_to_http_status_and_investigation_state(
    server: Server, operator: httpx.Client, agent: Agent, model: ModelServer
) -> None:
    for reply, status, state in ((401, 500, "failed"), ("{not JSON", 502, "failed"), (429, 429, "in_progress")):
        model.replies, conversation = [reply], Conversation(agent.client, start(operator, agent.id))
        response = conversation.finish()
        assert (response.status_code, listed(operator, agent.id)[0]["status"]) == (status, state)
        assert KEY not in response.text + server.log()
        model.replies = [resolution()]
        assert conversation.finish().status_code == (409 if state == "failed" else 200)
    assert response.headers["retry-after"] == "42"


def test_bad_input_is_refused(operator: httpx.Client, agent: Agent) -> None:
    key = start(operator, agent.id)
    Conversation(agent.client, key).advance()
    creations = [{"issue": ""}, {"issue": "x" * 100_000}, {"issue": "\ud800" * 20}, {"vmid": "web"}, {"lxc_id": "100"}]
    messages = [[], "text", [{"role": "system", "content": ""}], [{"content": "\ud800"}], [{"content": "[]"}]]
    turns = [{"investigation_id": key, "turn": 1, "messages": value} for value in messages]
    for fields in (*creations, *turns):
        body = json.dumps({"agent_id": agent.id, "issue": "Uploads are failing", **fields})
        response = agent.client.post("/api/investigations", content=body, headers={"Content-Type": "application/json"})
        assert response.status_code == 400, body[:200]


def test_viewers_see_progress_but_no_output(server: Server, agent: Agent, model: ModelServer) -> None:
    model.replies, key = [resolution()], start(agent.client, agent.id)
    Conversation(agent.client, key).finish()
    with sign_in(server, "viewer") as viewer:
        stream = viewer.get(f"/api/orders/{key}/stream").text
        assert "commands ran" in stream
        assert "/dev/sda1" not in stream
        assert viewer.get(f"/api/investigations/{key}/steps").status_code == 403
        assert viewer.post("/api/alerts", json={"alerts": []}).status_code == 403


def test_each_state_survives_kill_9(server: Server, operator: httpx.Client, agent: Agent, model: ModelServer) -> None:
    model.replies = [resolution()]
    pending, running, answered, done = (Conversation(agent.client, start(operator, agent.id)) for _ in range(4))
    running.advance()
    answered.advance()
    lost = answered.send().json()["choices"]
    done.finish()
    server.kill()
    server.start()
    assert answered.send().json()["choices"] == lost
    for conversation in (pending, running, answered):
        conversation.finish()
        assert conversation.answers == done.answers


def test_from_question_to_reboot_on_the_command_line(
    server: Server, operator: httpx.Client, agent: Agent, model: ModelServer, tmp_path: Path
) -> None:
    token = operator.headers["Authorization"].removeprefix("Bearer ")
    runner = CliRunner(env={"NANNY_URL": server.url, "NANNY_TOKEN": token, "XDG_CONFIG_HOME": str(tmp_path)})

    def run(*words: str, code: int = 0, typed: str = "") -> str:
        result = runner.invoke(app, words, input=typed)
        assert result.exit_code == code, (result.output, result.exception)
        return result.output or str(result.exception)

    assert "Describe the problem" in run("investigate", agent.id, " ", code=1)
    assert "no guest or host" in run("investigate", "999", "slow", code=1)
    cancelled = run("investigate", agent.id, "slow").strip()
    assert "is cancelled" in run("task", "cancel", cancelled)
    assert "Cancelled by" in run("task", "watch", cancelled, code=1)
    model.replies = [resolution(actions=[{"action": "reboot"}])]
    with investigating(agent):
        output = run("investigate", agent.id, "Uploads are failing", "--watch")
        assert [text for text in ("step 1 ok", "The log grows.", "/srv/data", "1. reboot") if text not in output] == []
        key = listed(operator, agent.id)[0]["id"][:12]
        assert "reboot?" in run("investigation", "approve", key, "1", typed="n\n", code=1)
        assert len(listed(operator, agent.id)) == 2
        assert run("investigation", "approve", key, "1", "--yes", "--watch").endswith(": ok.\n")
    assert "started as reboot-" in run("investigation", "show", key)
    assert "/dev/sda1" in run("investigation", "log", key)
    assert "/srv/data" in run("investigation", "list", "--agent", agent.id, "--status", "completed", "--wide")


def test_an_alert_starts_one_investigation(operator: httpx.Client, enrol: Callable[..., Agent]) -> None:
    agent = enrol("alerted")
    labels = {"alertname": "DiskFull", "instance": "alerted:9100", "severity": "critical"}
    body = {"version": "4", "alerts": [{"status": "firing", "labels": labels, "annotations": {"summary": "98 % used"}}]}
    assert [operator.post("/api/alerts", json=body).json()["items"][0]["started"] for _ in range(2)] == [True, False]
    [started] = listed(operator, agent.id)
    assert (started["issue"], started["priority"]) == ("Alert DiskFull is firing. 98 % used", "high")


def test_a_failed_probe_starts_an_investigation(operator: httpx.Client, agent: Agent) -> None:
    patch = operator.post("/api/patches", json={"agent_id": agent.id, "mode": "apply"}).json()["id"]
    report = {"probes": [{"name": "http 80", "healthy": False}]}
    deliver(agent, patch, b"", success=False, outcome="unhealthy", report=report).raise_for_status()
    found = until(lambda: listed(operator, agent.id))
    assert [(row["created_by"], "http 80" in row["issue"]) for row in found] == [("failed-patch", True)]


def test_a_rollback_is_explained_without_an_investigation(
    server: Server, operator: httpx.Client, agent: Agent, model: ModelServer, tmp_path: Path
) -> None:
    line, asked = "ImportError: no module named basket", len(model.requests)
    model.replies = [resolution("The module is gone.", evidence=[line])]
    patch = operator.post("/api/patches", json={"agent_id": agent.id, "mode": "apply"}).json()["id"]
    report = {"probes": [{"name": "http 80", "healthy": False}], "evidence": [{"subject": "app.service", "text": line}]}
    deliver(agent, patch, b"", success=False, outcome="rolled_back", report=report).raise_for_status()
    until(lambda: operator.get(f"/api/patches/{patch}").json()["explanation"])
    token = operator.headers["Authorization"].removeprefix("Bearer ")
    runner = CliRunner(env={"NANNY_URL": server.url, "NANNY_TOKEN": token, "XDG_CONFIG_HOME": str(tmp_path)})
    shown = " ".join(runner.invoke(app, ["patch", "show", patch]).output.split())
    assert f'A model says (high confidence): The module is gone. The model quotes: "{line}"' in shown
    assert (sum(line in json.dumps(body) for *_, body in model.requests[asked:]), listed(operator, agent.id)) == (1, [])


@pytest.mark.rows("ER-16", "ER-17")
def test_operators_get_the_codes_of_a_failing_model(operator: httpx.Client, agent: Agent, model: ModelServer) -> None:
    for reply, status, code in (("{not JSON", 502, "LLM_REQUEST_FAILED"), (429, 429, "LLM_RATE_LIMIT_EXCEEDED")):
        model.replies = [reply]
        response = Conversation(operator, start(operator, agent.id)).finish()
        assert (response.status_code, response.json()["error"]["code"]) == (status, code)
