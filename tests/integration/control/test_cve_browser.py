"""The pages of CVEs in Chromium, with a control plane that matches by itself."""

from pathlib import Path

from playwright.sync_api import expect

from nanny_ops.protocol.text.clock import now
from tests.fakes import advisory_feeds as feeds
from tests.fakes.advisory_feeds import fixed, unfixed
from tests.support.console import PHONE, OpenConsole, check_page
from tests.support.served_app import serve_app
from tests.support.waiting import until
from tests.unit.control.advisories.site import A, B, C, CveSite, D, package, put_packages

HOLES = {
    "openssl": {A: fixed("3.0.15-1~deb12u1"), B: unfixed(nodsa="Minor issue")},
    "curl": {C: fixed("7.88.1-10+deb12u15", "high"), D: fixed("7.88.1-10+deb12u9")},
}
OLD = [package("libssl3", "3.0.11-1~deb12u2", "openssl"), package("curl", "7.88.1-10+deb12u5")]


def test_cve_risk_can_be_accepted_from_the_list(tmp_path: Path, open_console: OpenConsole) -> None:
    with serve_app(tmp_path / "data", NANNY_SURVEY_HOURS="0") as plane:
        database, admin = plane.control.database, plane.account("admin").headers
        site = CveSite(database, now(), tmp_path)
        docker = package("docker-ce", "5:27.1.1-1", origin="Docker")
        database.write_now(lambda tx: put_packages(tx, "g100", [*OLD, docker], now()))
        for name, content in (("debian", feeds.debian(HOLES)), ("kev", feeds.kev(A)), ("epss", feeds.epss({A: 0.42}))):
            plane.http.put(f"/api/advisory-feeds/{name}", content=content, headers=admin).raise_for_status()
        page = open_console(plane.url)
        page.goto("/console/cves")
        check_page(page, "cves")
        page.set_viewport_size(PHONE)
        expect(page.get_by_role("row", name=A).get_by_text("fix available")).to_be_in_viewport(ratio=0.99)
        page.get_by_role("link", name=A).click()
        expect(page.get_by_role("row", name="g100")).to_contain_text("fix available")
        page.get_by_label("Reason").fill("<img src=x> is firewalled")
        page.get_by_role("button", name="Accept the risk").click()
        expect(page.get_by_role("row", name="g100")).to_contain_text("<img src=x> is firewalled")
        check_page(page, "cve")
        page.goto(f"/console/guests/{site.ids['g100']}")
        expect(page.locator("#cves")).to_contain_text(C)
        check_page(page, "guest-with-cves")
        page.goto("/console/cve-report")
        expect(page.get_by_role("row", name=A)).to_contain_text("<img src=x> is firewalled")
        check_page(page, "cve-report")
        page.get_by_role("link", name="Printable page").click()
        expect(page.get_by_role("row", name=A)).to_contain_text("<img src=x> is firewalled")
        expect(page.locator("table").first).to_have_css("border-collapse", "collapse")  # its policy allows its styles

        database.write_now(lambda tx: put_packages(tx, "g101", OLD, now()))
        plane.control.bus.wake()
        until(lambda: plane.http.get(f"/api/cves/{C}", headers=admin).json()["targets"]["fix_available"] == 2)
