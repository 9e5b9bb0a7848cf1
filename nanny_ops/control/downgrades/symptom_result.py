"""What one check says about a reported failure. After a downgrade, only what was observed since then counts."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import takewhile
from typing import Self

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.downgrade_run import DowngradeRequest, SymptomState
from nanny_ops.protocol.logic import silence
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.regression import COUNTED, FAILS, Regression, RegressionCheck
from nanny_ops.protocol.text.clock import EPOCH, parse_reported

#: The longest silence that can end a test; a search needs one more check within its 20 minutes of patience.
MAX_SILENCE = timedelta(minutes=18)


class _Placed(msgspec.Struct):
    orders: list[str] = []


@dataclass(frozen=True)
class SymptomCheck:
    """A check that has ended, with the earlier orders of its downgrade or search."""

    tx: Tx
    check: StoredOrder
    seen: RegressionCheck
    earlier: list[StoredOrder]
    is_of_search: bool
    #: The probes that the admin has given as the test.
    own_probes: list[Probe]

    @classmethod
    def read(cls, tx: Tx, check: StoredOrder) -> Self:
        """Read the report of a check, and the orders before it."""
        parent = order_store.find(tx, check.parent_id) if check.parent_id else None
        placed = takewhile(lambda one: one != check.id, parent.result_as(_Placed).orders if parent else [])
        earlier = [order for one in placed if (order := order_store.find(tx, one))]
        request = parent.request_as(DowngradeRequest) if parent else DowngradeRequest(agent_id=check.agent_id)
        return cls(tx, check, _seen_by(tx, check), earlier, request.search, request.probes)

    @property
    def is_first(self) -> bool:
        """Return whether it belongs to a search that has changed nothing yet."""
        return self.is_of_search and all(map(_is_check, self.earlier))

    def result(self, symptom: Regression, changed_at: datetime) -> SymptomState:
        """Return ``stays`` for a failure after a change, and ``ended`` for a success or a long silence after it."""
        if self.is_first:
            return self._before_any_change(symptom)
        since = changed_at.replace(microsecond=0)
        failed_at = self._time(symptom.last_at)
        if symptom.state == FAILS and failed_at >= since:
            return "stays"
        if not self._has_observed(symptom):
            return "unknown"
        if symptom.signal in silence.SIGNALS:
            return "ended" if self._has_fallen_silent(symptom, max(changed_at, failed_at)) else "unknown"
        if symptom.is_open:
            return "unknown"
        if symptom.signal not in COUNTED:
            return "ended"
        return "ended" if self._time(symptom.worked_at) >= since else "unknown"

    def is_too_rare(self, symptom: Regression) -> bool:
        """Return whether a crash or an error line is so rare that no silence during a search can show its end."""
        interval = silence.mean_interval(symptom) if symptom.signal in silence.SIGNALS else None
        return interval is not None and silence.required(interval) > MAX_SILENCE

    def _before_any_change(self, symptom: Regression) -> SymptomState:
        if not self._has_observed(symptom):
            return "unknown"
        if symptom.state != FAILS:
            return "unknown" if symptom.is_open else "ended"
        if symptom.signal not in silence.SIGNALS:
            return "stays"
        # A failure that is overdue already must show again, or its silence after a downgrade would prove nothing.
        if (interval := silence.mean_interval(symptom)) is None or self.is_too_rare(symptom):
            return "unknown"
        gap = [*self.earlier, self.check][0].created_at - self._time(symptom.last_at)
        return "stays" if silence.required(gap) <= silence.required(interval) else "unknown"

    def _has_observed(self, symptom: Regression) -> bool:
        return symptom.key in (self.seen.tested or ())

    def _has_fallen_silent(self, symptom: Regression, changed_at: datetime) -> bool:
        """Return whether a failure is long overdue, by its rate before the first step; later steps dilute that rate."""
        before = list(takewhile(_is_check, self.earlier))
        first = _find(_seen_by(self.tx, before[-1]), symptom.key) if before else None
        if first is None:
            first, waited = symptom, changed_at - self._time(symptom.last_at)
        else:  # failures may come in bursts; the first test has then waited longer than their mean interval
            waited = before[-2:][0].created_at - before[0].created_at
        if (interval := silence.mean_interval(first)) is None:
            return False
        required = silence.required(max(interval, waited))
        return required <= self.check.created_at - changed_at and (required <= MAX_SILENCE or not self.is_of_search)

    def _time(self, text: str) -> datetime:
        """Return a time of the target by the clock of its node, which also dates the steps."""
        found = parse_reported(text)
        return found - timedelta(seconds=self.seen.clock_ahead) if found else EPOCH


def _is_check(order: StoredOrder) -> bool:
    return order.request_as(PatchSpec).mode == "dry-run"


def _seen_by(tx: Tx, check: StoredOrder) -> RegressionCheck:
    return patch_store.read_report(tx, check.id).regression_check or RegressionCheck()


def _find(seen: RegressionCheck, key: str) -> Regression | None:
    return next((one for one in seen.regressions if one.key == key), None)
