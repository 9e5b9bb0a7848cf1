"""The module ``release_upgrade`` in a real play, with an agent that answers at once."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.integration.collection.conftest import Ansible, task
from tests.integration.collection.test_orders import OPENSSL, Worker
from tests.integration.control.conftest import Agent, Server
from tests.integration.control.listener import deliver
from tests.unit.control.release_upgrades.site import BLOCKED, CLUSTER


class Upgrader(Worker):
    """An agent whose guest lacks nesting, and has Debian 13 after its first upgrade."""

    def _do(self, topic: str, record: dict[str, Any]) -> None:
        del topic
        is_first = all(seen["kind"] != "patch" for seen in self.seen)
        self.seen.append(record)
        claim, http = {"claim": f"claim-{record['id']}"[:64]}, self.agent.client
        http.post(f"/api/operations/{record['id']}/ack", json={"state": "running", **claim}).raise_for_status()
        if record["kind"] == "readiness":
            result = {"outcome": "ok", "readiness": BLOCKED, **claim}
            http.post(f"/api/readiness-checks/{record['id']}/result", json=result).raise_for_status()
            return
        changes = {"package_list": [OPENSSL], "report": {"release_upgrade": {"to_do": [CLUSTER]}}} if is_first else {}
        deliver(self.agent, record["id"], b"done\n", success=True, **claim, **changes).raise_for_status()


@pytest.fixture
def upgrader(enrol: Callable[..., Agent], server: Server) -> Iterator[Upgrader]:
    agent = enrol(platform="debian", platform_family="debian")
    running = Upgrader(agent)
    running.start()
    yield running
    running.stop()


def test_check_mode_only_checks_and_a_second_upgrade_changes_nothing(ansible: Ansible, upgrader: Upgrader) -> None:
    guest = {"agent_id": upgrader.agent.id, "vmid": 100}
    allowed = {**guest, "overrides": ["nesting"]}
    run = ansible.play(
        [
            task("blocked", "release_upgrade", check=True, **guest) | {"ignore_errors": True},
            task("overridden", "release_upgrade", check=True, **allowed),
            task("upgraded", "release_upgrade", **allowed, probes=[{"kind": "tcp", "port": 80}]),
            task("again", "release_upgrade", **allowed),
        ]
    )
    assert run.changes() == ["overridden", "upgraded"], run.said[-3000:]
    assert "would be refused. nesting: It lacks" in run["blocked"].result["msg"]
    assert [item["name"] for item in run["upgraded"].result["to_do"]] == ["postgresql"]
    assert [record["kind"] for record in upgrader.seen] == ["readiness", "readiness", "patch", "patch"]
    assert (upgrader.seen[2]["release_upgrade"]["overrides"], upgrader.seen[2]["probes"][0]["port"]) == (
        ["nesting"],
        80,
    )
