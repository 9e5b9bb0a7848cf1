"""A patch without the protection that it asked for succeeds, and no summary hides that."""

from collections.abc import Iterator
from datetime import datetime

import pytest

from nanny_ops.cli.operator.patching import rollout_view
from nanny_ops.control.db.database import Database
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.patch_report import Protection
from tests.fakes.receiver import serve_hook
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.schedules.site import DAY, ScheduledFleet

PREFER = {"mode": "apply", "protect": "prefer-snapshot"}
BARE = Protection(why_not="Bind mounts prevent it: mp0.")


@pytest.fixture
def site(database: Database, now: datetime) -> Iterator[Site]:
    with serve_hook() as hook:
        yield Site(database, now, hook)


def test_rollout_reports_an_unprotected_patch_even_after_the_reboot(
    night: ScheduledFleet, capsys: pytest.CaptureFixture[str]
) -> None:
    night.machines["web2"].protection = BARE
    key = night.start(policy=PREFER, reboot="always")
    night.run()
    rollout, targets = night.get(key), night.targets(key)
    assert (rollout.outcome, rollout.unprotected) == ("ok", 1)
    assert rollout.reason == "3 succeeded. Patched without a snapshot or backup: web2."
    assert [target.unprotected for target in targets.values()] == ["", BARE.why_not, ""]
    rollout_view.show_targets(rollout, [targets["web2"]])
    assert "succeeded, patched without a snapshot" in capsys.readouterr().out


def test_unprotected_patch_makes_all_notifications_warnings(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["failures", "digest"])
    night.machines["web2"].protection = BARE
    night.add(policy=PREFER)
    night.run(DAY)
    patch, rollout, digest = site.queued()
    assert {item["severity"] for item in (patch, rollout, digest)} == {"warning"}
    assert patch["title"] == "web2 on pve1: 1 update installed; no snapshot or backup was taken"
    assert rollout["title"] == "web: rollout succeeded; 1 warning"
    assert digest["data"]["counts"] == {"succeeded": 1, "patched without protection": 1}
    assert BARE.why_not.removesuffix(".") in digest["body"]
    assert night.runs()[0].result == "ok, 1 patched without a snapshot"


def test_patch_without_changes_is_not_counted_as_unprotected(night: ScheduledFleet) -> None:
    machine = night.machines["web2"]
    machine.protection, machine.outcome, machine.packages = BARE, "nothing_to_do", {}
    key = night.start(policy=PREFER)
    night.run()
    assert (night.get(key).unprotected, night.get(key).reason) == (0, "3 succeeded.")


def test_join_names_truncates_a_long_list_with_a_count() -> None:
    assert join_names("abcdefg") == "a, b, c, d, e and 2 more"
