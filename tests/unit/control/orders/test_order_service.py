"""What all orders have in common: who may give them, until when they wait, and that the first end stands."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import leases, order_service
from nanny_ops.control.orders.order_kind import Draft
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.order import OrderResult
from nanny_ops.protocol.reboot import RebootRequest, RebootResult
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.holds.test_hold import AGENT

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
VIEWER = replace(PERSON, roles={TEAM: "viewer"})
STRANGER = Person("user-9", "s@example.com", "s", False, {})
ASKED = {"reason": "r", "timeout_seconds": 60}


def test_place_get_and_cancel_check_permissions_and_state(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    agent = database.read_now(lambda tx: order_service.get_agent(tx, PERSON, "a1"))
    for who, wrong in ((VIEWER, Forbidden), (STRANGER, NotFound)):
        with pytest.raises(wrong):
            database.read_now(lambda tx, who=who: order_service.get_agent(tx, who, "a1"))
    request = RebootRequest(agent_id="a1")
    with pytest.raises(Conflict, match="revoked"):
        database.read_now(
            lambda tx: order_service.draft(tx, PERSON, "reboot", replace(agent, status="revoked"), request, now)
        )
    draft = Draft(target="host", spec=ASKED)
    made = order_service.build("reboot", agent, draft, PERSON.id, now + timedelta(hours=1), now)
    database.write_now(lambda tx: order_store.add(tx, made))
    with pytest.raises(NotFound, match="no update"):
        database.read_now(lambda tx: order_service.get(tx, PERSON, made.id, "update"))
    with pytest.raises(NotFound, match="no update"):
        database.read_now(lambda tx: order_service.get_own(tx, AGENT, made.id, "update"))
    begins = Ack(state="running", claim="c")
    database.write_now(lambda tx: leases.acknowledge(tx, AGENT, made.id, begins, now))
    with pytest.raises(Conflict, match="no longer be cancelled"):
        database.write_now(lambda tx: order_service.cancel(tx, PERSON, made.id, now))
    result = RebootResult(outcome="ok", reason="done", before="a", after="b", claim="c")
    ended, new = database.write_now(lambda tx: order_service.end(tx, AGENT, made.id, result, now))
    assert (new, ended.status, ended.result) == (True, "completed", {"before": "a", "after": "b"})
    late = replace(result, outcome="sulked")
    again, new = database.write_now(lambda tx: order_service.end(tx, AGENT, made.id, late, now))
    assert (new, again.outcome) == (False, "ok")
    with pytest.raises(NotFound, match="takes such a result"):
        database.write_now(lambda tx: order_service.end(tx, AGENT, made.id, OrderResult(outcome="ok"), now))


def test_expiry_is_limited_to_thirty_days(database: Database, now: datetime) -> None:
    assert order_service.parse_expiry("", now, timedelta(hours=2)) == now + timedelta(hours=2)
    assert order_service.parse_expiry(stamp(now + timedelta(days=30)), now, timedelta()) == now + timedelta(days=30)
    for wrong in (stamp(now), stamp(now + timedelta(days=31)), "soon"):
        with pytest.raises(ValidationFailed, match="expires_at"):
            order_service.parse_expiry(wrong, now, timedelta())
