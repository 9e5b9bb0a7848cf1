"""A search that release 0.8.0 left open installs its update again after the upgrade, and ends."""

from typing import Any

import msgspec
import pytest

from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Conflict
from tests.unit.control.downgrades.site import Node
from tests.unit.control.downgrades.test_advance import ALL_NEW
from tests.unit.control.downgrades.test_search import show, start
from tests.unit.control.migrations.site import upgrade_from

pytestmark = pytest.mark.safeguard


def store(node: Node, key: str, patch: str, **fields: Any) -> None:
    stored = msgspec.to_builtins(Progress(orders=[patch], step="downgrade", waiting=["nginx", "acl"]))
    del stored["search"]
    stored |= {"skipped": [], "is_worse": False, **fields}
    node.write(lambda tx: lifecycle.change(tx, order_store.find(tx, key), result=stored))


def upgrade(node: Node) -> None:
    upgrade_from(node.http.app.state.control.database, "0066")


def result_of(node: Node, key: str) -> Any:
    return node.write(lambda tx: order_store.find(tx, key).result)


@pytest.mark.parametrize(
    ("is_cancelled", "outcome", "why"),
    [(False, "unknown", "the control plane was upgraded"), (True, "cancelled", "it was cancelled")],
)
def test_the_update_on_trial_is_installed_again(node: Node, is_cancelled: bool, outcome: str, why: str) -> None:
    node.monday("openssl")
    patch, _ = node.downgrade("nginx")["orders"]
    key = start(node)
    store(node, key, patch, is_cancelled=is_cancelled)
    upgrade(node)
    run = show(node, key)
    assert (run["outcome"], node.has) == (outcome, ALL_NEW)
    assert f"because {why}" in run["reason"]


@pytest.mark.parametrize("is_away", [False, True])
def test_a_step_that_ends_after_the_upgrade_is_undone(
    node: Node, monkeypatch: pytest.MonkeyPatch, is_away: bool
) -> None:
    def refuse(*_: Any) -> None:
        raise Conflict("The guest is on no node.")

    node.monday("openssl")
    key = node.place("nginx").json()["id"]
    (patch,) = node.advance()
    store(node, key, patch["id"])
    request = node.write(lambda tx: order_store.find(tx, key).request) | {"search": True, "packages": []}
    node.write(lambda tx: lifecycle.change(tx, order_store.find(tx, key), request=request))
    with monkeypatch.context() as during:
        if is_away:
            during.setattr(Machine, "read", refuse)
        upgrade(node)
    count = len(node.records)
    assert (show(node, key)["outcome"], node.has) == ("unknown", ALL_NEW)
    assert [bool(one["downgrade"]["restore"]) for one in node.records[count:]] == [False, True]


@pytest.mark.parametrize("change", [{}, {"search": None, "waiting": 7}], ids=["current", "odd"])
def test_another_search_stays_as_it_is(node: Node, change: dict[str, Any]) -> None:
    node.monday("openssl")
    key = start(node)
    stored = msgspec.json.decode(msgspec.json.encode(result_of(node, key) | change))
    node.write(lambda tx: lifecycle.change(tx, order_store.find(tx, key), result=stored))
    upgrade(node)
    assert result_of(node, key) == stored
