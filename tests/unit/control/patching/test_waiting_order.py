"""A patch that waits for its agent obeys the tags, holds and suspects that have come since it was placed."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import leases, order_service
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.patch import PatchRequest
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support import careful
from tests.unit.control.cluster_site import TEAM

pytestmark = pytest.mark.safeguard


@pytest.fixture
def site(database: Database, now: datetime) -> PackagedFleet:
    """Return shop on pve1, which the new libssl breaks, and wiki (101) on pve2."""
    made = PackagedFleet(database, now, {"shop": ["libssl"], "wiki": ["libssl", "curl"]})
    made.publish("libssl", breaks=("shop",))
    made.publish("curl")
    return made


def order_for_wiki(site: PackagedFleet, mode: str = "apply", **terms: Any) -> str:
    order, _ = site.call(
        order_service.place, "patch", PatchRequest(agent_id="pve2", vmid="101", mode=mode, **terms), ""
    )
    return order.id


def excluded_at_start(site: PackagedFleet, key: str) -> list[str]:
    agent, ack = HostAgent("pve2", TEAM, "pve2"), Ack(state="running", claim="c", amends=True)
    answer = site.database.write_now(lambda tx: leases.acknowledge(tx, agent, key, ack, site.now)).answer
    assert answer.proceed
    return answer.exclude


@pytest.mark.parametrize(
    ("tags", "terms", "begins"),
    [
        ("prod", {}, True),
        ("prod;no-patch", {}, False),
        ("no-patch", {"ignore_exclusion": True}, True),
        ("no-patch", {"mode": "dry-run"}, True),
    ],
)
def test_a_waiting_patch_obeys_a_new_no_patch_tag(site: PackagedFleet, tags: str, terms: dict, begins: bool) -> None:
    order_for_wiki(site, **terms)
    site.report("wiki", tags=tags)
    site.run(1)
    assert bool(site.jobs) is begins


@pytest.mark.parametrize(("included", "excluded"), [([], ["libssl"]), (["libssl"], [])])
def test_a_waiting_patch_leaves_a_new_suspect(site: PackagedFleet, included: list[str], excluded: list[str]) -> None:
    site.schedule()
    site.check()
    key = order_for_wiki(site, include_held=included)
    site.silent.add("pve2")
    site.start(**careful.terms({"select": {"names": ["shop"]}}))
    site.run(200)
    assert site.guests["shop"].rollbacks
    assert excluded_at_start(site, key) == excluded


def test_a_waiting_patch_that_names_a_new_suspect_does_not_begin(site: PackagedFleet) -> None:
    site.schedule()
    site.check()
    order_for_wiki(site, only=["libssl"])
    site.silent.add("pve2")
    site.start(**careful.terms({"select": {"names": ["shop"]}}))
    site.run(200)
    site.silent.clear()
    site.run(1)
    assert site.begun() == ["shop"]


def test_a_waiting_patch_does_not_begin_on_a_node_that_its_guest_has_left(site: PackagedFleet) -> None:
    order_for_wiki(site)
    site.report("wiki", node="pve1", reported_by="pve1")
    site.run(200)
    assert [job.order.agent_id for job in site.jobs] == ["pve1"]
