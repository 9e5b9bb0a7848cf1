"""What an agent told minutes ago does not keep an order from being placed: a real agent is asked whether it holds."""

import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from tests.integration.control.conftest import Agent, Server
from tests.integration.control.test_token_api import own
from tests.support import forked_program
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

Enrol = Callable[..., Agent]
#: Seconds to wait for what the next reading of Proxmox VE, after five minutes, would bring anyway.
BEFORE_NEXT_READING = 120


@dataclass
class Node:
    """A machine whose agent runs, and its owner's policy."""

    id: str
    env: dict[str, str]
    policy: Path
    log: Path
    operator: httpx.Client
    child: forked_program.Process | None = None

    def start(self) -> None:
        begun = self.log.stat().st_size if self.log.exists() else 0
        self.child = forked_program.start(["nanny-agent", "run"], self.env, self.log)
        until(lambda: b"event=link_up" in self.log.read_bytes()[begun:])

    def stop(self) -> None:
        if self.child is not None:
            self.child.terminate()
            self.child.wait(TIME_LIMIT)

    def order(self, **asked: object) -> httpx.Response:
        return self.operator.post("/api/patches", json={"agent_id": self.id, "mode": "apply", "vmid": "4711", **asked})

    def told(self) -> dict[str, object] | None:
        policy: dict[str, object] | None = self.operator.get(f"/api/agents/{self.id}").json()["policy"]
        return policy

    def unread(self) -> list[dict[str, str]]:
        found: list[dict[str, str]] = self.operator.get(f"/api/agents/{self.id}").json()["proxmox_unread"]
        return found


@pytest.fixture
def node(server: Server, operator: httpx.Client, enrol: Enrol, tmp_path: Path) -> Iterator[Node]:
    agent, policy = enrol(platform="debian"), tmp_path / "policy.toml"
    (tmp_path / "token").write_text(own(operator, kind="agent", agent_id=agent.id)["token"])
    policy.write_text('modes = ["dry-run"]\n')
    env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY")}
    env |= {"NANNYAPI_URL": server.url, "NANNY_AGENT_STATE_DIR": str(tmp_path / "state")}
    env |= {"NANNY_AGENT_TOKEN_FILE": str(tmp_path / "token"), "NANNY_AGENT_POLICY_FILE": str(policy)}
    made = Node(agent.id, env, policy, tmp_path / "log", operator)
    made.start()
    yield made
    made.stop()


def test_a_policy_that_was_changed_counts_for_the_next_order(node: Node) -> None:
    until(node.told)
    refused = node.order()
    assert refused.status_code == 409
    assert "does not allow the mode apply" in refused.text
    node.policy.write_text("")
    placed = node.order()
    assert placed.status_code == 201, placed.text
    node.policy.write_text('modes = ["dry-run"]\n')  # nobody need order for it to be told
    until(lambda: (node.told() or {})["modes"] == ["dry-run"], seconds=BEFORE_NEXT_READING)
    refused = node.order()
    assert refused.status_code == 409


def test_a_rollout_is_planned_by_the_policy_as_it_is_now(node: Node) -> None:
    until(node.told)
    asked = {"policy": {"mode": "apply"}, "select": {"agents": [node.id]}}
    refused = node.operator.post("/api/rollouts/plan", json=asked)
    assert (refused.status_code, '"refused"' in refused.text) == (422, True), refused.text
    node.policy.write_text("")
    shown = node.operator.post("/api/rollouts/plan", json=asked).json()
    assert ([len(ring["targets"]) for ring in shown["rings"]], shown["skipped"]) == ([1], [])


def test_order_uses_the_stored_policy_when_the_agent_does_not_answer(node: Node) -> None:
    until(node.told)
    node.stop()
    node.policy.write_text("")
    assert node.order().status_code == 409  # within the client's timeout
    node.start()
    assert node.order().status_code == 201


def test_restored_privilege_is_detected_when_an_order_is_placed(node: Node, tmp_path: Path) -> None:
    """The next reading of Proxmox VE is five minutes away, and privileges are asked for once an hour."""
    until(node.told)
    node.stop()
    with Lab(LabPlan(version="9.2", real=0), tmp_path / "lab", cache=tmp_path / "cache") as lab:
        granted = lab.access.grants.copy()
        lab.access.grants.clear()
        node.env |= {"NANNY_AGENT_PVE_URL": lab.nodes[0].url, "NANNY_AGENT_PVE_CA_FILE": str(lab.ca_file)}
        node.env["NANNY_AGENT_PVE_TOKEN"] = f"{lab.token_id}={lab.token_secret}"
        node.start()
        until(node.unread)
        lab.access.grants.extend(granted)
        assert node.order(mode="dry-run").status_code == 201
        until(lambda: not node.unread(), seconds=BEFORE_NEXT_READING)
        node.stop()
