"""CVEs of the fleet, one CVE, the CVEs of a host or guest, and accepting a risk."""

from datetime import timedelta
from typing import Annotated, Literal

from fastapi import Query, Response

from nanny_ops.control.advisories import changelog
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.api import cve as cve_api
from nanny_ops.control.advisories.api import feed as feed_api
from nanny_ops.control.advisories.api import report as cve_report_api
from nanny_ops.control.console import buttons, directory
from nanny_ops.control.console.page import AsVisit, make_router, parse
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.http.page import Paging
from nanny_ops.control.reports import cve_chart, cve_file
from nanny_ops.protocol.cve import ID as CVE_ID
from nanny_ops.protocol.cve import Coverage, CveState, normalize
from nanny_ops.protocol.cve_report import STATUS_WORDS, Status

router = make_router()
Text = Annotated[str, Query(max_length=255)]
Shown = Literal["", "exploited", "accepted", "all"]


@router.get("/cves")
@directory.page("CVEs", "cves", also="vulnerabilities security advisories feeds exploited")
async def list_cves(visit: AsVisit, paging: Paging, q: Text = "", show: Shown = "") -> Response:
    """Show the CVEs that can be fixed or are exploited; a search for an id leads to its page."""
    if q.strip().upper().startswith("CVE-") and CVE_ID.fullmatch(q.strip().upper()):
        return visit.redirect(f"/console/cves/{normalize(q)}")
    state: Literal["accepted"] | None = "accepted" if show == "accepted" else None
    listed = await cve_api.list_cves(visit.person, visit.control, paging, show == "all", state, q, show == "exploited")
    feeds = await visit.control.database.read(lambda tx: advisory_query.feeds(tx, visit.person, visit.now))
    is_on = visit.control.settings.advisory_feeds == "on"
    return visit.render("cve_list.html", listed=listed, q=q, show=show, feeds=feeds, is_on=is_on)


@router.get("/cves/{cve_id}")
@directory.page("CVE", "cves#find-vulnerabilities")
async def show_cve(
    visit: AsVisit, paging: Paging, cve_id: str, state: CveState | Literal["", "fixed"] = ""
) -> Response:
    """Show a CVE with its state on hosts and guests; by default without those that are not affected."""
    name = normalize(cve_id)
    cve, found = await visit.control.database.read(lambda tx: advisory_query.show(tx, visit.person, name, visit.now))
    can_patch = any(one.state in {"fix_available", "not_running"} and one.package != changelog.PACKAGE for one in found)
    maintenance = buttons.of(cve.actions[0]) if cve.actions else None
    fix = buttons.Button("Fix this CVE", f"/console/cves/{name}/fix") if can_patch else maintenance
    found = [one for one in found if one.shown_state == state or not (state or one.shown_state == "not_affected")]
    listed = paging.of(found[paging.offset :][: paging.limit], len(found))
    until = (visit.now + timedelta(days=30)).date().isoformat()
    return visit.render("cve.html", cve=cve, cve_id=name, listed=listed, state=state, until=until, fix=fix)


@router.get("/cve-targets")
@directory.page("CVEs by host and guest", "cves#limits", also="coverage unknown")
async def list_targets(visit: AsVisit, paging: Paging, coverage: Coverage | Literal[""] = "") -> Response:
    """Show how far the advisories cover each host and guest."""
    listed = await cve_api.list_cve_targets(visit.person, visit.control, paging, coverage or None)
    ids = [row.target_id for row in listed.items if row.coverage in advisory_query.WITHOUT_DATA]
    alone = await visit.control.database.read(lambda tx: left_alone.of_guests(tx, ids))
    return visit.render("cve_target_list.html", listed=listed, coverage=coverage, alone=alone)


@router.get("/cve-targets/{target_id}")
@directory.page("CVEs of a host or guest", "cves#find-vulnerabilities")
async def show_target(visit: AsVisit, paging: Paging, target_id: str, show: Shown = "") -> Response:
    """Show the CVEs of a host or guest."""
    listed = await cve_api.get_cve_target(target_id, visit.person, visit.control, paging, show == "all")
    return visit.render("cve_target.html", listed=listed, show=show)


@router.get("/cve-report")
@directory.page(
    "CVE report", "cves#create-a-compliance-report", also="audit proof evidence deadlines overdue history print csv"
)
async def show_cve_report(
    visit: AsVisit,
    paging: Paging,
    wanted: cve_report_api.Wanted,
    status: Status | Literal[""] = "",
    form: Annotated[Literal["", "html", "csv"], Query(alias="format")] = "",
) -> Response:
    """Show the vulnerabilities of a period, or return them as a file."""
    if form:
        file = await cve_report_api.get_cve_report(visit.person, visit.control, wanted, form)
        if form == "html":  # shown at once, to be printed
            del file.headers["Content-Disposition"]
        return file
    report = await cve_report_api.read(visit.person, visit.control, wanted)
    summary, found = report.summary, [one for one in report.records if status in ("", one.status)]
    tabs = [(name, f"{STATUS_WORDS[name].capitalize()} ({count:,})") for name, count in summary.counts.items()]
    return visit.render(
        "cve_report.html",
        summary=summary,
        chart=cve_chart.draw(summary.open_by_day),
        excluded=report.excluded,
        days=cve_file.days_of(summary),
        tone=cve_file.tone_of(summary),
        wanted=wanted,
        status=status,
        tabs=[("", "All"), *tabs],
        listed=paging.of(found[paging.offset :][: paging.limit], len(found)),
        words=STATUS_WORDS,
        tones=cve_file.TONES,
    )


@router.post("/cve-acceptances")
@directory.action("Accept the risk of a CVE", "/console/cves")
async def accept_cve(visit: AsVisit) -> Response:
    """Accept a CVE until a day."""
    sent = await visit.request.form()
    values = {name: str(sent.get(name, "")).strip() for name in ("cve", "reason", "until", "target_id")}
    team = "" if values["target_id"] else str(sent.get("team_id", ""))
    person = visit.person.within(team) if team else visit.person
    added = await cve_api.create_cve_acceptance(parse(cve_api.NewCveAcceptance, values), person, visit.control)
    return visit.back(f"{added.cve} is accepted until {added.until[:10]}. {added.hint}".strip())


@router.post("/cve-acceptances/{acceptance_id}/remove")
@directory.action("Reopen an accepted CVE", "/console/cves")
async def reopen_cve(visit: AsVisit, acceptance_id: str) -> Response:
    """End an acceptance."""
    removed = await cve_api.delete_cve_acceptance(acceptance_id, visit.person, visit.control)
    return visit.back(f"{removed.cve} is open again.")


@router.post("/advisory-feeds/refresh")
@directory.action("Fetch the advisories now", "/console/cves", role="admin")
async def refresh_feeds(visit: AsVisit) -> Response:
    """Fetch the feeds and match them."""
    feeds = await feed_api.refresh_advisory_feeds(visit.person, visit.control)
    failed = ", ".join(feed.name for feed in feeds if feed.error)
    return visit.back(f"These feeds could not be fetched: {failed}." if failed else "The feeds are fetched.")
