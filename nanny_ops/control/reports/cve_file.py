"""The CVE report as files: one printable page that loads nothing, and CSV."""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import fields
from functools import cache
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined, Template

from nanny_ops.control.reports import cve_chart
from nanny_ops.control.reports.period import Period
from nanny_ops.control.support import csv_table
from nanny_ops.protocol.cve_report import STATUS_WORDS, CveRecord, CveReport, CveReportSummary
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.plural import counted

#: Rows of a table in HTML; a browser cannot print many more.
MAX_ROWS = 1000
COLUMNS = [field.name for field in fields(CveRecord)]
SECTIONS = {
    "Overdue": ("overdue",),
    "Open": ("open",),
    "Accepted": ("accepted",),
    "Closed without a confirmed fix": ("not_covered", "gone", "withdrawn"),
    "Closed": ("late", "fixed", "removed"),
}
TONES = {"overdue": "bad", "open": "warn", "late": "warn", "fixed": "ok", "removed": "ok"}
COVERAGES = {"covered": "covered", "partial": "partly covered", "not_covered": "not covered", "unknown": "unknown"}


def days_of(summary: CveReportSummary) -> str:
    """Return the first and the last day of a report."""
    since, until = parse_stamp(summary.since), parse_stamp(summary.until)
    return Period(since, until).days if until > since else str(since.date())


def name_of(summary: CveReportSummary) -> str:
    """Return the name of a report's files, without an extension."""
    return f"cve-report-{days_of(summary).replace(' ', '-')}"


def tone_of(summary: CveReportSummary) -> str:
    """Return ``ok`` only if nothing is open and everything is known, apart from excluded guests."""
    counts = Counter(summary.counts) - Counter(summary.excluded_counts)
    if "overdue" in counts:
        return "bad"
    return "warn" if counts.keys() & {"open", "not_covered"} or summary.warnings or summary.unscheduled else "ok"


def as_html(report: CveReport) -> bytes:
    """Return the printable page."""
    sections = {name: [one for one in report.records if one.status in some] for name, some in SECTIONS.items()}
    values = {"days": days_of(report.summary), "tone": tone_of(report.summary), "sections": sections}
    chart = cve_chart.draw(report.summary.open_by_day)
    return _template().render(vars(report), chart=chart, **values).encode(errors="replace")


def as_csv(report: CveReport) -> bytes:
    """Return all records. Gaps, exclusions and warnings are rows without a CVE, so that the file is complete."""
    return csv_table.write(COLUMNS, ([row.get(name) for name in COLUMNS] for row in _rows(report)))


def _rows(report: CveReport) -> Iterator[Mapping[str, object]]:
    yield from map(vars, report.records)
    for gap in report.gaps:
        if gap.coverage != "covered":
            yield {**vars(gap), "status": f"target_{gap.coverage}", "note": gap.why}
        if not gap.scheduled:
            yield {**vars(gap), "status": "target_unscheduled", "note": "No schedule patches it."}
    for guest in report.excluded:
        yield {**vars(guest), "status": "target_excluded", "note": guest.describe(), "excluded": True}
    yield from ({"status": "warning", "note": warning} for warning in report.summary.warnings)


@cache
def _template() -> Template:
    loader = FileSystemLoader(Path(__file__).parent)
    environment = Environment(
        loader=loader, autoescape=True, undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters["plural"] = counted
    environment.globals.update(WORDS=STATUS_WORDS, TONES=TONES, COVERAGES=COVERAGES, MAX_ROWS=MAX_ROWS)
    return environment.get_template("cve_report.html.j2")
