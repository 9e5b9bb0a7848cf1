"""The report in README.md is the beginning of what ``nanny-ops report`` prints after a run on two simulated guests.

With NANNY_GOLDEN=write, the test writes it into README.md.
"""

import os
import re
from contextlib import nullcontext
from datetime import datetime, timedelta
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.notifications import report as report_command
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.settings import Settings
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.patch_report import Protection, RemainingPackage, SavedEvidence, ServiceChange, Suspect, Watch
from nanny_ops.protocol.remedies import Remedies
from nanny_ops.protocol.report import WorkReport
from tests.fakes.simulated_fleet import PERSON, Job
from tests.support import careful
from tests.support.tree import ROOT
from tests.unit.control.schedules.site import HOUR, ScheduledFleet, window_request

README = ROOT / "README.md"
BLOCK = re.compile(r"(?<=```text\n).*?(?=```)", re.DOTALL)
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


class Fleet(ScheduledFleet):
    """A guest has no updates after a successful patch, and a downgrade repairs the guest that its patch breaks."""

    def finish(self, tx: Tx, job: Job) -> None:
        super().finish(tx, job)
        if job.kind == "apply":
            job.machine.packages = {"shop": "2.4.0"} if job.machine.name == "web1" else {}


def play(fleet: Fleet) -> WorkReport:
    fleet.add_cluster("home", ["pve1"], {"wiki": "", "web1": "prod"})
    wiki, shop = fleet.machines["wiki"], fleet.machines["web1"]
    wiki.packages = {"openssl": "3.0.17-1", "tzdata": "2025b-1"}
    wiki.reported = {"restarted": ["nginx.service"], "watch": Watch(result="healthy")}
    wiki.probed = {"watch": Watch(result="healthy")}
    shop.packages = wiki.packages | {"shop": "2.4.0"}
    shop.protection = Protection(kind="snapshot", name="nanny-5d1c07e2a94b", made_at="2026-01-31T02:01:10Z")
    lost = ServiceChange(kind="service", name="shop.service", how="failed", lost=True, text="shop.service has failed")
    package = {"name": "shop", "old_version": "2.3.1", "version": "2.4.0"}
    kept = {"name": "nanny-kept-20260131020158-4f0a", "made_at": "2026-01-31T02:01:58Z"}
    shop.probed = {"watch": Watch(result="healthy"), "pins": ["shop=2.4.0"]}
    shop.reported = shop.probed | {
        "end": "downgraded",
        "watch": Watch(result="healthy", lost=[lost]),
        "evidence": [SavedEvidence(subject="shop.service", line="ModuleNotFoundError: No module named 'cart'")],
        "suspects": [Suspect(name="shop", version="2.4.0", why="downgraded")],
        "left": [RemainingPackage(**package, why="downgraded", security=False)],
        "downgraded": [RecentUpdate(source="shop", packages=[ReplacedPackage(**package)])],
        "remedies": Remedies(tried=["downgrade_suspects"], last="none", reason="repaired", compared_files=12),
        "kept_states": [KeptState(**kept, method="snapshot", before="downgrade")],
    }
    fleet.call(window_service.create, window_request(cron="0 2 * * sat", duration_seconds=4 * HOUR))
    fleet.add(**careful.schedule({"name": "all-guests"}) | {"select": {}})
    fleet.start(policy={"mode": "dry-run"})
    fleet.run(6 * HOUR)
    fleet.run(0)  # the agents send a heartbeat
    key = fleet.runs("all-guests")[-1].id
    return fleet.database.read_now(
        lambda tx: report_service.build(tx, report_subject.get(tx, PERSON, key, fleet.now), Settings(), fleet.now)
    )


def test_the_readme_shows_the_report_as_the_command_prints_it(
    database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    report = play(Fleet(database, now - timedelta(hours=1)))
    assert {target.name: target.result for target in report.targets} == {"wiki": "patched", "web1": "patched"}
    client = SimpleNamespace(url="https://ops.example.com:8443", reports=lambda _: [report], report=lambda _: report)
    monkeypatch.setattr(report_command, "connect", lambda: nullcontext(client))
    printed = UUID.sub("...", CliRunner().invoke(report_command.app, [], catch_exceptions=False).stdout)
    printed, rest = printed.split("\nPATCHED\n")
    assert "wiki" in rest
    if os.environ.get("NANNY_GOLDEN") == "write":
        README.write_text(BLOCK.sub(lambda _: printed, README.read_text(), count=1))
    assert BLOCK.findall(README.read_text()) == [printed], "run this test with NANNY_GOLDEN=write"
