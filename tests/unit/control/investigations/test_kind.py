"""Investigations as orders: their targets, who is sent them, and their expiry."""

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.events.store import event_store
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.orders import lifecycle
from nanny_ops.errors import Conflict, Forbidden, ValidationFailed
from nanny_ops.protocol.diagnosis import Scope
from nanny_ops.protocol.investigation import InvestigationReport, InvestigationRequest
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.investigations.site import AGENT, Site

OWN = InvestigationRequest(agent_id=AGENT.id, issue="It is slow\0 today")


def test_agent_created_investigation_is_not_dispatched(site: Site) -> None:
    own, placed = site.write(lambda tx: investigation_kind.create_own(tx, AGENT, OWN, site.now)), site.place()
    assert [event.payload["record"]["id"] for event in site.write(lambda tx: event_store.after(tx, 0, 10))] == [placed]
    assert [item.record["id"] for item in site.write(lambda tx: lifecycle.open_for(tx, [AGENT.id])[0])] == [placed]
    assert "\0" not in site.get(own.id).issue


def test_agent_cannot_create_an_investigation_for_another(site: Site) -> None:
    with pytest.raises(Forbidden):
        site.write(lambda tx: investigation_kind.create_own(tx, HostAgent("a2", TEAM, "pve2"), OWN, site.now))


def test_the_target_fixes_the_scope(site: Site) -> None:
    records = [
        investigation_kind.KIND.to_record(site.transcript(site.place(vmid=vmid)).order) for vmid in ("", 100, 106)
    ]
    assert [record.scope for record in records] == [
        Scope(),
        Scope(type="container", vmid=100),
        Scope(type="vm", vmid=106),
    ]


def test_impossible_requests_reach_no_machine(site: Site) -> None:
    site.write(lambda tx: agent_store.change(tx, "a2", version="0.9.0"))
    cases = {
        "is stopped": {"vmid": 102}, "no longer exists": {"vmid": 103}, "template": {"vmid": 104},
        "runs on pve3": {"vmid": 105}, "pve2 is outdated": {"vmid": 101, "agent_id": "a2"},
        "describe the problem": {"issue": " " * 20},
    }  # fmt: skip
    for message, fields in cases.items():
        with pytest.raises((Conflict, ValidationFailed), match=message):
            site.place(**fields)
    assert site.orders() == []


async def test_investigation_expires_if_not_started_in_time(site: Site) -> None:
    key = site.place()
    site.now += investigation_kind.KIND.lifetime
    with pytest.raises(Conflict, match="expired"):
        await site.turn(key)
    late, new = site.write(lambda tx: investigation_kind.report(tx, AGENT, key, InvestigationReport(), site.now))
    assert (late.status, new) == ("expired", False)
