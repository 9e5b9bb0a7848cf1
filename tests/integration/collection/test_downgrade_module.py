"""The module ``downgrade`` in a real play, with an agent that answers at once."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from nanny_ops.protocol.text.clock import now
from tests.integration.collection.conftest import Ansible, task
from tests.integration.collection.test_orders import Worker
from tests.integration.control.conftest import Agent, Server
from tests.support.console_site import Reporter
from tests.unit.control.downgrades.site import Node


class Downgrader(Worker):
    """An agent on whose guest the update of OpenSSL makes a probe fail."""

    def __init__(self, agent: Agent) -> None:
        super().__init__(agent)
        self.node = Node(agent.client, now(), guilty="openssl", signal="")

    def _do(self, topic: str, record: dict[str, Any]) -> None:
        del topic
        self.node.begin(record).raise_for_status()
        Reporter(self.agent.client).finish(record["id"], claim="c", **self.node.result(record))


@pytest.fixture
def downgrader(enrol: Callable[..., Agent], server: Server) -> Iterator[Downgrader]:
    agent = enrol(platform="debian", platform_family="debian")
    Reporter(agent.client, cluster="downgrades").report(now(), 1)
    running = Downgrader(agent)
    running.start()
    yield running
    running.stop()


def test_check_mode_only_plans_and_a_second_downgrade_changes_nothing(ansible: Ansible, downgrader: Downgrader) -> None:
    by_id, by_name = {"agent_id": downgrader.agent.id, "vmid": 1000}, {"guest": "app-1000", "cluster": "downgrades"}
    run = ansible.play(
        [
            task("patched", "order", **by_id, mode="apply"),
            task("listed", "downgrade", **by_name),
            task("typo", "downgrade", **by_id, packages=["ngnix"]) | {"ignore_errors": True},
            task("old", "downgrade", **by_id, packages=["acl=1"]) | {"ignore_errors": True},
            task("planned", "downgrade", check=True, **by_name, packages=["acl"]),
            task("downgraded", "downgrade", **by_name, packages=["acl"]),
            task("again", "downgrade", **by_name, packages=["acl=2"]),
            task("searched", "downgrade", **by_id, search=True, probes=[{"kind": "tcp", "port": 80}]),
            task("no symptom", "downgrade", **by_id, search=True),
        ]
    )
    assert run.changes() == ["patched", "planned", "downgraded", "searched"], run.said[-3000:]
    assert [update["source"] for update in run["listed"].result["updates"]] == ["nginx", "openssl", "acl"]
    assert "Did you mean nginx?" in run["typo"].result["msg"]
    assert "write acl=2" in run["old"].result["msg"]
    searched = run["searched"].result
    assert searched["msg"].startswith(f"app-1000: {searched['record']['headline']}\n  Status: ")
    assert not run["no symptom"].result.get("failed")
    assert downgrader.node.has == {"acl": 1, "nginx": 2, "openssl": 1}
