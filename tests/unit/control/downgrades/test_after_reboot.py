"""A rollout searches by downgrades if a guest without a snapshot is broken after its reboot."""

from datetime import timedelta

import pytest

from nanny_ops.control.orders.store import order_store
from tests.support.console_site import Reporter
from tests.unit.control.downgrades.site import Node, Record, _broken


def answer(node: Node, record: Record) -> None:
    assert node.begin(record).json()["proceed"]
    if record["kind"] == "reboot":
        result = {"outcome": "ok", "claim": "c", "before": "1", "after": "2"}
        node.http.post(f"/api/reboots/{record['id']}/result", json=result).raise_for_status()
        return
    result = node.result(record)
    if record["verifies"] and node.has["nginx"] == 2:
        result["report"] |= _broken("nginx")
    Reporter(node.http).finish(record["id"], claim="c", **result)


@pytest.mark.parametrize("is_allowed", [True, False])
def test_the_suspect_is_downgraded_before_the_rollout_ends(node: Node, is_allowed: bool) -> None:
    node.guilty, node.signal = "nginx", ""
    policy = {"protect": "none", "auto_downgrade": is_allowed}
    request = {"careful": True, "select": {"names": ["web1"]}, "reboot": "always", "policy": policy}
    key = node.http.post("/api/rollouts", json=request).raise_for_status().json()["id"]
    for _ in range(30):
        waiting = node.advance()
        if node.write(lambda tx: order_store.find(tx, key)).finished_at:
            break
        node.now += timedelta(seconds=5)
        for record in waiting:
            answer(node, record)
    else:
        pytest.fail(node.http.get(f"/api/rollouts/{key}").text)
    assert node.has == {"acl": 2, "nginx": 1 if is_allowed else 2, "openssl": 2}
    assert (node.story().summary == "Working again since the downgrade.") is is_allowed
