"""A playbook run is an order: listed, followed and audited with the others, and left alone by what concerns agents."""

import json
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.accounts.store import audit_store
from nanny_ops.control.activity import watch
from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.orders import lifecycle, order_kind, order_service
from nanny_ops.control.orders.store import order_store, retention_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict
from nanny_ops.protocol.playbook_run import PlaybookRunRequest
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.playbooks.test_runs import ADMIN, ENTRY, OK, end, place


def test_a_run_is_listed_and_followed_as_an_order(database: Database, now: datetime) -> None:
    run = end(database, place(database, now, check=True), OK, now)
    assert database.read_now(lambda tx: order_store.page(tx, None, ADMIN.teams, 9, 0, id=run.id[4:10].upper())) == (
        [run],
        1,
    )
    shown = order_kind.to_order(run)
    assert (shown.kind, shown.agent_id, shown.target, shown.expires_at) == ("playbook", "", "fleet", None)
    assert shown.spec["playbook"] == "touch"
    assert "host_keys" not in shown.spec
    events = database.read_now(lambda tx: watch.read(tx, ADMIN, "order", run.id, 0, now)).events
    assert [event.data.get("status") for event in events] == ["pending", "running", None, "completed"]
    assert database.read_now(lambda tx: watch.read(tx, ADMIN, "playbook", run.id, 0, now)).events == [events[2]]


def test_the_audit_log_keeps_its_actions(database: Database, now: datetime) -> None:
    run = place(database, now, check=True)
    ended = [database.write_now(lambda tx: order_service.cancel(tx, ADMIN, run.id, now))[1] for _ in range(2)]
    assert ended == [True, False]
    rows, _ = database.read_now(lambda tx: audit_store.page(tx, audit_store.Filter(teams=None, object=run.id), 10, 0))
    assert [row.action for row in rows] == ["playbook.end", "playbook.cancel", "playbook.run"]
    assert json.loads(rows[0].detail) == {"playbook": "touch", "outcome": "cancelled"}


def test_expiry_and_retention_of_other_orders_leave_runs_alone(database: Database, now: datetime) -> None:
    ended, running, _ = (place(database, now, check=True) for _ in range(3))
    end(database, ended, OK, now)
    database.write_now(lambda tx: playbook_run.begin(tx, running.id, now))
    later = now + timedelta(days=999)
    assert database.write_now(lambda tx: lifecycle.sweep(tx, later)) == []
    assert database.write_now(lambda tx: retention_store.old(tx, later, later, 9)) == []
    assert database.read_now(lambda tx: team_content_store.count(tx, ended.team_id, EPOCH)) == {"open playbook runs": 2}


def test_a_key_returns_the_same_run(database: Database, now: datetime) -> None:
    def submit(tx: Tx, note: str = "x") -> tuple[StoredOrder, bool]:
        request = PlaybookRunRequest(playbook="touch", check=True, vars={"note": note})
        return playbook_run.place(tx, ADMIN, request, ENTRY, "d1", "home-1", Settings(), now, "key")

    first, new = database.write_now(submit)
    assert (new, database.write_now(submit)) == (True, (first, False))
    with pytest.raises(Conflict, match="Idempotency-Key"):
        database.write_now(lambda tx: submit(tx, "y"))
