"""The notice of discarded data follows the kept states of its rollback."""

from dataclasses import replace
from datetime import datetime

import msgspec
import pytest

from nanny_ops.control.activity import overview
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import snapshot_update
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.search import SearchRecord, Try
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.verdict import TargetVerdict
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.fleet.snapshot_site import Site
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
FIRST, SECOND = (
    KeptState(name=name, method="snapshot", before="rollback", made_at=stamp(NOW))
    for name in ("nanny-kept-1", "nanny-kept-12")
)


def test_a_verdict_has_the_states_of_all_its_tries_once() -> None:
    tries = [Try(order_id=one.name, result="failed", kept_states=[one]) for one in (FIRST, SECOND)]
    verdict = TargetVerdict(level="failed", kept_states=[SECOND])
    assert verdict.all_kept_states() == [SECOND]
    assert replace(verdict, search=SearchRecord(tries=tries)).all_kept_states() == [FIRST, SECOND]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_the_notice_lasts_until_its_last_state_is_removed(database: Database, now: datetime) -> None:
    site = Site(database, now)
    result = {"kept_states": msgspec.to_builtins([FIRST, SECOND])}
    order = replace(site.operation(site.patch()), id="rollback-1", kind="rollback", request={}, result=result)
    site.write(lambda tx: order_store.add(tx, order))
    site.write(lambda tx: snapshot_update.remember_kept_states(tx, order, [FIRST, SECOND], now))

    def is_shown_without(kept: KeptState) -> bool:
        row = site.write(lambda tx: snapshot_store.named(tx, "c1", 100, "kept_state", kept.name))
        site.write(lambda tx: snapshot_store.put(tx, replace(row, state="removed"), known=True))
        shown = database.read_now(lambda tx: overview.load(tx, PERSON, Settings(), now)).states
        return any(one.record.values("kept_state") for one in shown)

    assert is_shown_without(FIRST)
    assert not is_shown_without(SECOND)
