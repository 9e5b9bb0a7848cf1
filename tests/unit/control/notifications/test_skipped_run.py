"""The message about a scheduled run that the pause of all changes has skipped."""

from datetime import datetime, timedelta

from nanny_ops.control.db.database import Database
from nanny_ops.control.pause import switch
from nanny_ops.protocol.pause import PauseRequest
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.observation.conftest import ObservedFleet


def test_a_run_that_a_pause_has_skipped_needs_attention(database: Database, now: datetime) -> None:
    sim = ObservedFleet(database, now)
    sim.call(switch.pause, PauseRequest(reason="outage", until=stamp(sim.now + timedelta(hours=2))))
    sim.schedule()
    sim.run(6 * 3600)
    (mail,) = sim.mails()
    assert (sim.begun(), mail["type"], mail["severity"]) == ([], "digest", "warning")
    assert mail["title"] == 'Patch run "web" skipped: nothing was patched'
    assert "outage" in mail["body"]
    assert "nanny-ops schedule run web" in mail["body"]
