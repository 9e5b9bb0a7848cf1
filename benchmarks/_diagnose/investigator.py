"""The ways to investigate a scenario; each prepares the node and yields the call that is timed."""

import asyncio
import contextlib
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
import msgspec
from mcp import StdioServerParameters

from benchmarks._diagnose.assistant import converse
from benchmarks._diagnose.recording import Recording
from benchmarks._diagnose.relay import ANSWER_DEADLINE, Conversation, relay
from benchmarks._diagnose.scenario import Scenario
from benchmarks._diagnose.site import VMID, Node, scope_of
from benchmarks._plane import BIN, EMAIL, START, control_plane, enrol
from benchmarks.agent_footprint import token_text
from nanny_ops.control.investigations.transcripts import RULES
from nanny_ops.diagnosis import engine
from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.errors import MachineError
from nanny_ops.protocol.diagnosis import CommandResult, Diagnosis, StepResults
from nanny_ops.protocol.investigation import DEFAULT_TIMEOUT, MAX_TIMEOUT, InvestigationStep
from tests.support.machines.machine_power import CODE
from tests.support.machines.tls_proxy import TlsProxy

Investigator = Callable[[Node, Scenario], contextlib.AbstractContextManager[Callable[[], Recording]]]
AGENT = str(BIN / "nanny-agent")


def keep_profile(node: Node, scenario: Scenario) -> None:
    """Keep the target's present state on the node, as a check for updates does."""
    page = ["--page", scenario.page] if scenario.page else []
    node.must(AGENT, "profile", *_guest(scenario), *page, timeout=DEFAULT_TIMEOUT)


def _guest(scenario: Scenario) -> list[str]:
    return ["--guest", str(VMID)] if scenario.target == "container" else []


@contextlib.contextmanager
def by_rules(node: Node, scenario: Scenario) -> Iterator[Callable[[], Recording]]:
    """Use ``nanny-agent diagnose`` on the node."""
    command = [AGENT, "diagnose", scenario.question, *_guest(scenario), "--json"]
    yield lambda: Recording(msgspec.json.decode(node.must(*command, timeout=DEFAULT_TIMEOUT), type=Diagnosis))


@contextlib.contextmanager
def by_recorded_rules(node: Node, scenario: Scenario) -> Iterator[Callable[[], Recording]]:
    """Do the same, and keep the results of the commands."""
    program = ["env", f"PYTHONPATH={CODE}", sys.executable, "-m", Recording.__module__]
    command = [*program, scenario.question, *_guest(scenario)[1:]]
    yield lambda: msgspec.json.decode(node.must(*command, timeout=DEFAULT_TIMEOUT), type=Recording)


@contextlib.contextmanager
def by_control_plane(
    node: Node, scenario: Scenario, settings: Mapping[str, str] | None = None
) -> Iterator[Callable[[], Recording]]:
    """Use an agent on the node and a new control plane, which takes its model from the environment."""
    with _fleet(node, scenario, settings) as (client, agent_id):
        yield lambda: _investigate(client, agent_id, scenario)


@contextlib.contextmanager
def by_relay(folder: Path, node: Node, scenario: Scenario) -> Iterator[Callable[[], Recording]]:
    """Do the same with a model that answers in files."""
    conversation = Conversation(folder)
    with relay(conversation) as url:
        settings = {
            "NANNY_LLM_PROVIDER": "openai",
            "NANNY_LLM_BASE_URL": url,
            "NANNY_LLM_MODEL": "relay",
            "NANNY_LLM_TIMEOUT_SECONDS": str(ANSWER_DEADLINE),
            "NANNY_INVESTIGATION_TIMEOUT_SECONDS": str(MAX_TIMEOUT),
        }
        with by_control_plane(node, scenario, settings) as investigate:
            yield lambda: replace(investigate(), exchanges=conversation.exchanges)


@contextlib.contextmanager
def by_assistant(folder: Path, node: Node, scenario: Scenario) -> Iterator[Callable[[], Recording]]:
    """Use a control plane without a model, and through MCP an assistant that answers in files."""
    conversation = Conversation(folder)
    settings = {"NANNY_LLM_PROVIDER": "rules", "NANNY_INVESTIGATION_TIMEOUT_SECONDS": str(MAX_TIMEOUT)}
    with _fleet(node, scenario, settings) as (client, _):
        target = str(VMID) if scenario.target == "container" else "pve1"
        server = _mcp_server(client)
        yield lambda: Recording(
            asyncio.run(converse(server, target, scenario.question, conversation)), exchanges=conversation.exchanges
        )


def _mcp_server(client: httpx.Client) -> StdioServerParameters:
    """Set the server up as the manual says."""
    issued = client.post("/api/tokens", json={"name": "assistant", "scopes": ["read", "investigate"]})
    environ = {"NANNY_URL": str(client.base_url), "NANNY_TOKEN": issued.raise_for_status().json()["token"]}
    return StdioServerParameters(command=str(BIN / "nanny-ops"), args=["mcp", "--compact"], env=environ)


@contextlib.contextmanager
def _fleet(node: Node, scenario: Scenario, settings: Mapping[str, str] | None) -> Iterator[tuple[httpx.Client, str]]:
    """Yield an admin's client of a new control plane, and the ID of the node's agent."""
    with (
        control_plane(settings=settings) as plane,
        httpx.Client(base_url=plane.url, timeout=START) as client,
        TlsProxy(node.host_address, lambda: client.base_url.port) as proxy,
    ):
        login = client.post("/api/auth/login", json={"email": EMAIL, "password": plane.password}).raise_for_status()
        client.headers["Authorization"] = f"Bearer {login.json()['access_token']}"
        agent = enrol(plane, 1)[0]
        _start_agent(node, proxy, token_text(agent))
        _poll(client, f"/api/agent/{agent.agent_id}", "last_seen", START)
        if scenario.target == "container":
            _poll(client, "/api/proxmox/guests", "items", START)
        yield client, agent.agent_id


def _start_agent(node: Node, proxy: TlsProxy, token: str) -> None:
    settings = [f"--setenv=NANNYAPI_URL={proxy.url}"]
    files = {"TOKEN_PATH": token.encode(), "CA_FILE": proxy.ca_pem, "PVE_TOKEN_FILE": node.pve_token.encode()}
    for name, content in files.items():
        path = f"/root/{name.lower()}"
        node.run(["install", "-m", "600", "/dev/stdin", path], stdin=content)
        settings.append(f"--setenv=NANNY_AGENT_{name}={path}")
    node.must("systemd-run", "--unit=nanny-agent", *settings, AGENT, "run")


def _investigate(client: httpx.Client, agent_id: str, scenario: Scenario) -> Recording:
    scope = scope_of(scenario)
    request = {"agent_id": agent_id, "issue": scenario.question, "vmid": scope.vmid or ""}
    created = client.post("/api/investigations", json=request)
    if created.is_error:
        raise MachineError(f"The investigation was refused: {created.text[:300]}")
    record = _poll(client, f"/api/investigations/{created.json()['id']}", "finished_at", MAX_TIMEOUT)
    if record["diagnosis"] is None:
        raise MachineError(f"The investigation is {record['status']}: {record['reason']}")
    listed = client.get(f"/api/investigations/{record['id']}/steps").raise_for_status().json()
    steps = msgspec.convert(listed["items"], list[InvestigationStep])
    of_rules = [step.results for step in steps if step.results and step.provider == RULES]
    of_model = [step.results for step in steps if step.results and step.provider != RULES]
    verdict = engine.next_step(scenario.question, scope, of_rules, load_rules())
    if not isinstance(verdict, Diagnosis):
        raise MachineError(f"The rules had not finished: {record['reason']}")
    diagnosis = msgspec.convert(record["diagnosis"], Diagnosis)
    return Recording(diagnosis, _commands(of_rules), verdict, _commands(of_model))


def _commands(steps: list[StepResults]) -> list[CommandResult]:
    return [result for step in steps for result in step.command_results]


def _poll(client: httpx.Client, path: str, field: str, seconds: float) -> dict[str, Any]:
    deadline = time.monotonic() + seconds
    while not (record := client.get(path).raise_for_status().json())[field]:
        if time.monotonic() > deadline:
            raise MachineError(f"{path} has no {field} after {seconds} s.")
        time.sleep(1)
    return record
