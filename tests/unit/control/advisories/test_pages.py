"""The pages of CVEs have buttons in place of commands."""

from datetime import datetime
from pathlib import Path

from fastapi.testclient import TestClient

from tests.fakes import advisory_feeds as feeds
from tests.unit.control.advisories.site import A, CveSite, package
from tests.unit.control.console.test_advice import needless_commands


def test_a_gap_in_the_coverage_has_a_button(
    fleet: TestClient, console: TestClient, now: datetime, tmp_path: Path
) -> None:
    site = CveSite(fleet.app.state.control.database, now, tmp_path)
    site.load("debian", feeds.debian({"nginx": {A: feeds.fixed("1.22.1-9")}}))
    site.check("g100", package("nginx", "1.20.0-1~bookworm", origin="nginx"))
    for path in ("/console/cves", "/console/cve-report"):
        page = console.get(path).text
        assert 'for the reason, see <a class="button small" href="/console/cve-targets">' in page
        assert "nanny-ops cve targets" not in needless_commands(page)
