"""The CVE report, and metrics of CVEs."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated, Any

import msgspec
from fastapi import Depends, Query, Response
from prometheus_client import CONTENT_TYPE_LATEST

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories import metrics as cve_metrics
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.known_filters import KNOWN_FILTERS
from nanny_ops.control.http.router import Router
from nanny_ops.control.reports import cve_file, cve_report, period
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.cve import normalize
from nanny_ops.protocol.cve_report import CveReport, Format

router = Router(prefix="/api", tags=["cves"])
_TEXT = {"schema": {"type": "string"}}
REPORT: dict[int | str, dict[str, Any]] = {
    200: {"content": {"text/html": _TEXT, "text/csv": _TEXT}},
    404: {"description": "No such guest or agent"},
}
METRICS: dict[int | str, dict[str, Any]] = {
    200: {"content": {"text/plain": _TEXT}, "description": "The text format of Prometheus"}
}
WRITERS: dict[Format, Callable[[CveReport], bytes]] = {
    "json": msgspec.json.encode,
    "html": cve_file.as_html,
    "csv": cve_file.as_csv,
}
#: The page has its styles inside, so that it can be saved and mailed; it loads and runs nothing.
POLICY = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"


@dataclass(frozen=True)
class ReportQuery:
    """The period of a report, and what it is limited to."""

    since: Annotated[str, Query(max_length=64, description="First day or time, in UTC; default: 30 days before.")] = ""
    until: Annotated[str, Query(max_length=64, description="Last day, or the time of the end; default: now.")] = ""
    cve: Annotated[str, Query(max_length=64, description="Only this CVE.")] = ""
    target_id: Annotated[str, Query(max_length=64, description="Only this guest, or this agent's host.")] = ""


Wanted = Annotated[ReportQuery, Depends()]
Form = Annotated[Format, Query(alias="format", description="The printable page and CSV are files for auditors.")]


@router.get("/cve-report", response_model=CveReport, responses=REPORT, dependencies=[KNOWN_FILTERS])
async def get_cve_report(person: AsPerson, control: Control, wanted: Wanted, form: Form = "json") -> Response:
    """Report the holes of a period: when each was seen, due, installed and effective, and what is not known."""
    report = await read(person, control, wanted)
    disposition = f'attachment; filename="{cve_file.name_of(report.summary)}.{form}"'
    headers = {"Content-Disposition": disposition, "Content-Security-Policy": POLICY}
    kind = "application/json" if form == "json" else f"text/{form}"
    return Response(await asyncio.to_thread(WRITERS[form], report), media_type=kind, headers=headers)


@router.get("/cve-metrics", response_class=Response, responses=METRICS)
async def export_cve_metrics(person: AsPerson, control: Control) -> Response:
    """Export open and overdue CVEs, coverage and the age of feeds for Prometheus. Needs a token with the scope read."""
    text = await control.database.read(lambda tx: cve_metrics.exposition(tx, person, control.settings, control.clock()))
    return Response(text, media_type=CONTENT_TYPE_LATEST)


async def read(person: Person, control: State, wanted: ReportQuery) -> CveReport:
    """Return a report. Raises ValidationFailed, NotFound."""
    now = control.clock()
    days, cve = period.parse(wanted.since, wanted.until, now), normalize(wanted.cve) if wanted.cve.strip() else ""
    return await control.database.read(
        lambda tx: cve_report.build(tx, person, control.settings, days, now, cve, wanted.target_id)
    )
