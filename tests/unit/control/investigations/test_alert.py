"""From the labels of an alert to one investigation."""

from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.investigations import alert as investigation_alert
from nanny_ops.control.orders import order_service
from nanny_ops.protocol.views.alert import Alert, AlertResult
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.investigations.site import AGENT, Site


def fire(site: Site, labels: dict[str, str], **fields: Any) -> AlertResult:
    firing = Alert(labels={"alertname": "DiskFull", **labels}, **fields)
    return site.write(
        lambda tx: investigation_alert.receive(
            tx, PERSON, firing, investigation_alert.find_targets(tx, PERSON), site.settings, site.now
        )
    )


def test_labels_name_the_target(site: Site) -> None:
    site.write(lambda tx: agent_store.change(tx, AGENT.id, all_ips=["2001:db8::1"]))
    cases = [
        ({"id": "lxc/100", "instance": "pve1:9221"}, "lxc:100"),
        ({"instance": "WEB1.example.com:9100"}, "lxc:100"),
        ({"nanny_target": "vm1", "vmid": "100"}, "qemu:106"),
        ({"id": "/system.slice", "node": "rabbit@mq", "instance": "[2001:db8::1]:9100"}, "host"),
    ]
    assert [site.get(fire(site, labels).investigation_id).target for labels, _ in cases] == [case[1] for case in cases]
    assert len(site.orders()) == 3


@pytest.mark.parametrize("labels", [{"id": "storage/pve1/local"}, {"id": "sdn/pve1/zone"}, {"node": "pve1"}])
def test_the_address_of_the_exporter_is_not_what_an_alert_is_about(site: Site, labels: dict[str, str]) -> None:
    assert site.get(fire(site, {**labels, "instance": "web1:9221"}).investigation_id).target == "host"


def test_an_alert_about_a_cluster_selects_no_machine(site: Site) -> None:
    assert "whole cluster" in fire(site, {"id": "cluster/lab", "instance": "web1:9221"}).reason
    assert site.orders() == []


def test_a_repeated_alert_starts_nothing_but_a_new_one_does(site: Site) -> None:
    first = fire(site, {"vmid": "100"}, annotations={"summary": "97 %" * 1000}).investigation_id
    site.write(lambda tx: order_service.cancel(tx, PERSON, first, site.now))
    assert fire(site, {"vmid": "100"}, annotations={"summary": "98 %"}).investigation_id == first
    assert fire(site, {"vmid": "100"}, startsAt="2026-01-31T03:00:00Z").started


def test_each_skipped_alert_has_a_reason(site: Site) -> None:
    assert "not firing" in fire(site, {"vmid": "100"}, status="resolved").reason
    assert "none of the labels" in fire(site, {}).reason
    assert "No agent reaches" in fire(site, {"instance": "100.64.0.1:9100"}).reason
    assert "is stopped" in fire(site, {"guest": "db1"}).reason
    assert site.orders() == []
    for _ in range(investigation_alert.MAX_OPEN):
        site.place()
    assert "open investigations" in fire(site, {"vmid": "100"}).reason
