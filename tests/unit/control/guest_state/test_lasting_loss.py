"""A target whose loss has outlasted its rollback is ``succeeded`` for programs, but not for people."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.rollouts import rollout
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.protocol.verdict import CODES
from tests.unit.control.activity.test_repairs import said
from tests.unit.control.notifications.test_report_ends import ALL, KeepsItsLoss
from tests.unit.control.schedules.site import HOUR


@pytest.mark.usefixtures("order_command")
def test_its_rollout_shows_it_as_broken(console: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rollout, "connect", order.connect)
    database = console.app.state.control.database
    database.write_now(lambda tx: tx.connection.execute(guests.delete()))  # their ids are needed
    sim = KeepsItsLoss(database, now, {"shop": ALL})
    sim.publish(*ALL)
    sim.guests["shop"].broken_by = {("shop", 2)}
    sim.schedule()
    sim.run(6 * HOUR)
    key = sim.runs()[-1].rollout_id
    assert sim.targets(key)["shop"].state == "succeeded"
    page = console.get(f"/console/rollouts/{key}").text
    assert (">left broken<" in page, ">succeeded<" in page) == (True, False)
    assert CODES["loss_stays"].fact in said(f"rollout show {key}")
    assert "shop is still broken." in said(f"rollout show {key} --watch")
    (guest,) = console.get("/api/proxmox/guests").json()["items"]
    assert "--accept-failure" in guest["story"]["next_step"]
    assert 'name="accept_loss"' in console.get(f"/console/guests/{guest['id']}/patch").text
