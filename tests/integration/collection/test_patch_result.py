"""The collection patches through the control plane, and says why a patch failed."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import httpx

from nanny_ops.control.db.transaction import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import explanation
from nanny_ops.protocol.explanation import Explanation
from nanny_ops.protocol.text.clock import now
from tests.integration.collection.conftest import PATIENCE, Ansible, Play, task
from tests.integration.control.conftest import Agent, Server
from tests.integration.control.listener import deliver
from tests.support.waiting import until

OPENSSL = {"name": "openssl", "version": "3.0.15-1", "old_version": "3.0.14-1", "action": "upgrade"}
REASON = "No room on /var."
FAILURE = {"success": False, "outcome": "disk_full", "reason": REASON}
OPINION = Explanation(model="scripted", found=True, cause="A log fills the disk.", confidence="High")


def take_order(agent: Agent, playing: Future[Play]) -> str:
    """Wait for the playbook's next order, begin it as its agent, and return its ID."""

    def open_orders() -> list[dict[str, Any]]:
        assert not playing.done(), playing.result().said
        return agent.client.get(f"/api/agent/{agent.id}/operations", params={"state": "open"}).json()["items"]

    (order,) = until(open_orders, seconds=PATIENCE, pause=0.2)
    order_id = order["record"]["id"]
    agent.client.post(f"/api/operations/{order_id}/ack", json={"state": "running", "claim": "mine"}).raise_for_status()
    return order_id


def end_order(agent: Agent, order_id: str, result: dict[str, Any]) -> None:
    deliver(agent, order_id, b"", claim="mine", **result).raise_for_status()


def add_opinion(server: Server, order_id: str) -> None:
    def settle(tx: Tx) -> None:
        explanation.settle(tx, order_store.find(tx, order_id), OPINION, now())

    server.in_store(settle)


def test_a_collection_patches_and_names_the_reason_of_a_failure(
    ansible: Ansible, server: Server, admin: httpx.Client, enrol: Callable[..., Agent]
) -> None:
    agent = enrol(platform="debian", platform_family="debian")
    tasks = [
        task(name, "order", agent_id=agent.id, mode="apply") | {"ignore_errors": True}
        for name in ("patched", "failed", "explained")
    ]

    with ThreadPoolExecutor() as pool:
        playing = pool.submit(ansible.play, tasks)
        end_order(agent, take_order(agent, playing), {"success": True, "package_list": [OPENSSL]})
        failed = take_order(agent, playing)
        end_order(agent, failed, FAILURE)
        explained = take_order(agent, playing)
        add_opinion(server, explained)  # before the end, so that the module's last look has it
        end_order(agent, explained, FAILURE)
        play = playing.result()

    assert play["patched"].changed
    assert play["patched"].result["order"]["outcome"] == "ok"
    assert play["explained"].result["order"]["explanation"]["cause"] == OPINION.cause
    for name in ("failed", "explained"):
        assert REASON.removesuffix(".").lower() in play[name].result["msg"].partition("Failure: ")[2].lower()
    assert play["failed"].result["order"]["explanation"] is None
    assert admin.get(f"/api/patches/{failed}").json() == play["failed"].result["order"]
