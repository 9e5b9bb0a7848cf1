"""The symptoms on the overview for which no update is blamed."""

from datetime import datetime

from fastapi.testclient import TestClient

from nanny_ops.control.db.database import Tx
from nanny_ops.control.observation import regressions
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.regression import Regression, RegressionCheck
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch


def test_a_guests_words_stay_text(console: TestClient, fleet: TestClient, now: datetime) -> None:
    order_id = place_patch(fleet)
    Reporter(fleet).finish(order_id, "nginx")
    symptom = Regression(key="k", signal="check", subject="own", text="Its queue is <zz>\x1b[2J\u202efull.")

    def store(tx: Tx) -> None:
        regressions.record(tx, order_store.find(tx, order_id), RegressionCheck(regressions=[symptom]), now)

    fleet.app.state.control.database.write_now(store)
    page = console.get("/console").text
    assert "its queue is &lt;zz&gt;" in page.lower()
    assert not {"\x1b", "\u202e"}.intersection(page)
