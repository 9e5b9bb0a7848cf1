"""Subscribers that are served together each get their own orders."""

from datetime import datetime

from sqlalchemy import event

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.order_kind import channel_of
from nanny_ops.control.orders.replay import Subscription, missed
from nanny_ops.protocol.patch import PatchRequest
from tests.unit.control import cluster_site


def test_many_subscribers_share_their_statements(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    request = PatchRequest(agent_id="a1", mode="dry-run")
    placed, _ = database.write_now(lambda tx: order_service.place(tx, cluster_site.PERSON, "patch", request, "", now))
    topics, statements = [channel_of(placed)], []
    own = [Subscription("a1", topics, last_seen) for last_seen in (None, 0, 10**9)]
    others = [Subscription("a1", [], None)]
    others += [Subscription(f"a{number}", topics, last_seen) for number in range(2, 99) for last_seen in (None, 0)]
    with database.engine.begin() as connection:
        event.listen(connection, "before_cursor_execute", lambda *call: statements.append(call[2]))
        replays = missed(Tx(connection), [*own, *others])
    sent = [[item.payload["record"]["id"] for item in replay.items] for replay in replays]
    assert sent == [[placed.id]] * len(own) + [[]] * len(others)
    assert [replay.items[0].seq > 0 for replay in replays[:3]] == [False, True, False]
    assert [replay.gap is not None for replay in replays[:3]] == [False, False, True]
    assert len(statements) == 4, "the log's bounds, who has missed something, one replay, and all open orders"
