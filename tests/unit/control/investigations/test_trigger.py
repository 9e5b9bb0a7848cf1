"""Scheduled investigations; those after a patch are tested with a running control plane."""

from datetime import timedelta

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.investigations import trigger
from nanny_ops.control.orders import order_service
from tests.unit.control.cluster_site import PERSON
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
