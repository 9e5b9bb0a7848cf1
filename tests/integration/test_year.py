"""``./run bench year`` reduced to ten nodes and two months."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.control.app import prepare
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.reboots.store import reboot_store
from nanny_ops.control.rollouts import ring as rollout_ring
from tests.fakes.simulated_year import HOUR, Year


@pytest.fixture
def year(tmp_path: Path) -> Iterator[Year]:
    database = Database(sqlite_url(tmp_path))
    prepare(database)
    yield Year(database, sites=1, clusters=2, months=2, seed=3)
    database.close()


def test_simulated_year_violates_no_invariant(year: Year) -> None:
    year.play()
    assert not any(year.violations.values()), year.violations
    assert year.counts["targets: succeeded"] > 40, year.counts
    assert year.counts["containers restarted"], year.counts
    assert any(number for name, number in year.counts.items() if name.startswith("faults")), year.counts


def test_invariant_checks_fire_when_safeguards_are_disabled(year: Year, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Availability, "objections", lambda *_: iter(()))
    monkeypatch.setattr(reboot_store, "rebooting_node", lambda *_: None)
    monkeypatch.setattr(rollout_ring, "failure_reason", lambda *_, **__: "")
    monkeypatch.setattr(Year, "_draw_fate", lambda *_: None)
    year.machines["s0c0g10"].outcome = "script_failed"
    year.start(
        select={"kinds": ["host", "lxc"], "names": ["s0c0n?", "s0c0g10"]}, rings=[{"tags": ["canary"]}], reboot="always"
    )
    year.run(HOUR)
    assert {rule for rule, found in year.violations.items() if not found} == {"not accounted for"}
