"""Scheduled investigations; those after a patch are tested with a running control plane."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.investigations import trigger
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Conflict
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.investigations.site import AGENT, Site


def test_tagged_targets_are_investigated_in_turn_once_per_interval(site: Site) -> None:
    site.configure(investigation_schedule_hours=6, investigation_schedule_tag="prod")

    def tick() -> list[str]:
        site.write(lambda tx: agent_store.change(tx, AGENT.id, tags=["prod"], last_seen=site.now))
        site.write(
            lambda tx: trigger.place(tx, list(trigger.scheduled(tx, site.settings, site.now)), site.settings, site.now)
        )
        started = site.write(lambda tx: trigger.open_investigations(tx, AGENT.id))
        site.write(lambda tx: [order_service.cancel(tx, PERSON, operation.id, site.now) for operation in started])
        return [operation.target for operation in started]

    for _ in range(2):
        assert [tick(), tick(), tick()] == [["host"], ["lxc:100"], []]
        site.now += timedelta(hours=6)


def place_automatic(site: Site) -> str:
    request = trigger.request_for(AGENT.id, "lxc:100", "Uploads are failing")
    due = [trigger.Trigger(trigger.FAILED_PATCH, TEAM, "patch-1", request)]
    site.write(lambda tx: trigger.place(tx, due, site.settings, site.now))
    return site.orders("investigation")[0].id


def add_task(site: Site, kind: str, *, ended: int | None = None, **fields: object) -> None:
    """Store a task on the investigation's guest that began an hour ago; ``ended`` is in seconds from now."""
    order = replace(site.orders("investigation")[0], id=f"{kind}-1", kind=kind, status="running", **fields)
    order = replace(order, request_key=None, started_at=site.now - timedelta(hours=1))
    if ended is not None:
        order = replace(order, status="completed", finished_at=site.now + timedelta(seconds=ended))
    site.write(lambda tx: order_store.add(tx, order))


@pytest.mark.parametrize(("kind", "ended"), [("rollback", None), ("reboot", 1)])
async def test_an_automatic_investigation_names_no_cause_after_a_shutdown(
    site: Site, kind: str, ended: int | None
) -> None:
    key = place_automatic(site)
    add_task(site, kind, ended=ended)
    with pytest.raises(Conflict):
        await site.run(key)
    assert (site.get(key).status, site.get(key).diagnosis) == ("cancelled", None)


@pytest.mark.parametrize("fields", [{"ended": -1}, {"target": "lxc:101", "vmid": 101}])
async def test_an_earlier_rollback_or_that_of_another_guest_does_not_matter(site: Site, fields: dict) -> None:
    key = place_automatic(site)
    add_task(site, "rollback", **fields)
    assert (await site.run(key)).status == "completed"


async def test_a_requested_investigation_names_the_shutdown(site: Site) -> None:
    key = site.place(vmid=100)
    add_task(site, "rollback")
    done = await site.run(key)
    assert (done.outcome, "rollback-1" in done.diagnosis.partial) == ("partial", True)
