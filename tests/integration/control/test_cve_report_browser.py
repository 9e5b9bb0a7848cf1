"""The figures of the CVE report in Chromium: in the console, and on the printable page."""

import re
from dataclasses import replace
from pathlib import Path

from playwright.sync_api import expect

from nanny_ops.protocol.text.clock import now
from tests.support.console import PHONE, OpenConsole, check_page, fits
from tests.support.served_app import serve_app
from tests.unit.control.advisories.site import CveSite
from tests.unit.control.advisories.test_report_figures import CASE, exclude, exposure, noon, store


def test_the_report_shows_its_figures_chart_and_excluded_guests(tmp_path: Path, open_console: OpenConsole) -> None:
    with serve_app(tmp_path / "data", NANNY_SURVEY_HOURS="0") as plane:
        site = CveSite(plane.control.database, now(), tmp_path)
        shift = site.now - noon(31)
        vulns = [exposure(site, number, row) for number, row in enumerate(CASE)]
        note = "Restart required: nginx.service, postfix.service and ssh.service."
        vulns = [replace(one, installed_at=one.first_seen_at, version="3.0.11-1~deb12u2", note=note) for one in vulns]
        times = ("installed_at", "first_seen_at", "fixable_at", "closed_at")
        store(site, [replace(one, **{name: at + shift for name in times if (at := vars(one)[name])}) for one in vulns])
        exclude(site, "g101", "The vendor patches it", noon(10) + shift)
        exclude(site, "g200", "<img src=x> is patched by WSUS", noon(10) + shift)
        page = open_console(plane.url)
        page.goto("/console/cve-report")
        check_page(page, "cve-report-figures")
        page.set_viewport_size({"width": 1400, "height": 900})
        table = page.get_by_role("group", name="Vulnerabilities", exact=True)
        assert table.evaluate("table => table.scrollWidth <= table.clientWidth")
        assert table.get_by_role("columnheader", name="Status").evaluate("cell => cell.offsetWidth") >= 220
        for address in ("/console/cve-report", "/console/cve-report?format=html"):
            page.goto(address)
            expect(page.get_by_role("row", name="Exploited 2")).to_contain_text("5 d 12 h")
            expect(page.get_by_role("row", name="g200")).to_contain_text("<img src=x> is patched by WSUS")
            chart = page.get_by_role("img", name="Chart of open vulnerabilities")
            expect(chart).to_have_accessible_description(re.compile("peaks at 9"))
            expect(chart.locator(".line")).to_have_css("fill", "none")  # the page's policy allows its styles
        page.set_viewport_size(PHONE)
        assert fits(page)
