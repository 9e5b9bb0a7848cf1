"""The control plane stores exactly what a step of a search has downgraded, and treats it as an experiment."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import DowngradeSpec, SearchProgress
from nanny_ops.control.downgrades.steps import Drafts
from nanny_ops.control.failures import failure_history
from nanny_ops.control.holds import unpin
from nanny_ops.control.orders import lifecycle, order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.operation import Status
from tests.support.console_site import Reporter
from tests.unit.control.downgrades.site import WEB1, Node, Record

pytestmark = pytest.mark.safeguard


class Search:
    """An open search on web1, whose steps the test places itself."""

    def __init__(self, node: Node) -> None:
        node.monday("nginx")
        self.node, self.id, self._steps = node, node.place(search=True).json()["id"], 0
        self._updates = {one.source: one for one in self.machine().updates}

    def machine(self) -> Machine:
        return self.node.write(lambda tx: Machine.read(tx, agent_store.find(tx, "a1"), 100))

    def begin(self, downgrade: str = "", restore: str = "") -> Record:
        self._steps += 1
        machine, named = (
            self.machine(),
            [[self._updates[name] for name in part.split()] for part in (downgrade, restore)],
        )

        def place(tx: Any) -> Record:
            spec = order_store.find(tx, self.id).request_as(DowngradeSpec)
            draft = Drafts(tx, machine, spec, "admin", self.node.now).step(*named, SearchProgress())
            draft = replace(draft, parent_id=self.id)
            return order_kind.record_of(order_service.place_step(tx, draft, str(self._steps), self.node.now))

        record = self.node.write(place)
        assert self.node.begin(record).json()["proceed"]
        self.node.now += timedelta(seconds=5)
        return record

    def step(self, downgrade: str = "", restore: str = "", report: Record | None = None, **result: Any) -> Record:
        record = self.begin(downgrade, restore)
        fields = self.node.result(record) | result
        Reporter(self.node.http).finish(
            record["id"], claim="c", **fields | {"report": fields["report"] | (report or {})}
        )
        return record

    def state(self) -> tuple[list[str], list[str], list[str]]:
        """Return the installed updates, the downgraded updates, and the held packages."""
        machine = self.machine()
        own = self.node.write(lambda tx: failure_history.at(tx, machine.place))
        assert (own.damage, own.has_failed) == (None, False)
        assert all(own.versions.row(one).is_local for one in own.undone)
        sources = [sorted(one.source for one in part) for part in (machine.updates, machine.downgraded)]
        return sources[0], sources[1], sorted(name for name, _ in own.held)


@pytest.fixture
def search(node: Node) -> Search:
    return Search(node)


def test_only_the_downgraded_updates_are_held_and_only_on_their_guest(search: Search) -> None:
    assert search.step("acl nginx")["downgrade"]["search_id"] == search.id
    assert search.state() == (["openssl"], ["acl", "nginx"], ["acl", "nginx"])
    search.step("openssl", "acl")
    assert search.state() == (["acl"], ["nginx", "openssl"], ["libssl3", "nginx", "openssl"])
    assert search.step(restore="nginx openssl")["protect"] == "none"
    assert search.state() == (["acl", "nginx", "openssl"], [], [])


def test_a_refused_step_changes_nothing(search: Search) -> None:
    search.step("acl")
    search.node.declined = "nginx"
    search.step("nginx", "acl", {"recent_updates": None, "end": "failed_unchanged"})
    assert search.state() == (["nginx", "openssl"], ["acl"], ["acl"])


def test_all_updates_of_a_step_with_an_unknown_end_count_as_downgraded(search: Search) -> None:
    search.step("acl")
    search.step("nginx", "acl", {"recent_updates": None, "downgraded": []}, success=False, outcome="timed_out")
    assert search.state() == (["openssl"], ["acl", "nginx"], ["acl", "nginx"])
    search.step(restore="acl nginx")
    assert search.state() == (["acl", "nginx", "openssl"], [], [])


def test_the_updates_of_a_step_without_a_result_count_as_downgraded(search: Search) -> None:
    node, step_id = search.node, search.begin("nginx")["id"]
    node.write(lambda tx: lifecycle.move(tx, order_store.find(tx, step_id), Status.FAILED, node.now, outcome="unknown"))
    assert search.state() == (["acl", "openssl"], ["nginx"], ["nginx"])


def test_another_patch_and_the_removal_of_pins_wait_for_the_end_of_a_search(search: Search) -> None:
    node = search.node
    search.step("acl", report={"pins": ["acl=2"]})
    machine = search.machine()
    node.write(lambda tx: failure_history.put(tx, machine.status, None))  # an admin releases the hold
    patch = node.http.post("/api/patches", json=WEB1 | {"mode": "apply"}).json()
    assert "A search for a faulty update is running" in node.begin(patch).text
    assert node.write(lambda tx: unpin.remove_ended_pins(tx, DEFAULT, [machine.place], node.now)) == ""
    node.write(lambda tx: lifecycle.move(tx, order_store.find(tx, search.id), Status.CANCELLED, node.now))
    assert node.begin(patch).json()["proceed"]
    assert node.write(lambda tx: unpin.remove_ended_pins(tx, DEFAULT, [machine.place], node.now))
