"""How long the fixes of vulnerabilities took, as the CVE report gives it."""

from datetime import timedelta

from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.target_filter import Arguments, Days
from nanny_ops.control.assistant.tool import Tool, count, insufficient
from nanny_ops.control.assistant.tools.cves import has_advisories
from nanny_ops.control.reports import cve_report, period
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.text.clock import stamp

SOURCE = "/api/cve-report"


class LastDays(Arguments):
    """Selects the period."""

    days: Days = 30


def time_to_fix(view: FleetView, args: LastDays) -> ToolResult:
    """Show how long the fixes of CVEs took in the whole fleet, by severity, and how many met their deadline."""
    if not has_advisories(view):
        return insufficient(advisory_query.NO_ADVISORIES.replace("There", "there", 1), SOURCE)
    days = period.parse(stamp(view.now - timedelta(days=args.days)), "", view.now)
    summary = cve_report.build(view.tx, view.person, view.settings, days, view.now).summary
    last_days = f"the last {count(args.days, 'day')}"
    if not summary.time_to_fix:
        return insufficient(f"no vulnerability in scope was open or fixed in {last_days}.", SOURCE)
    rows = [
        {"class": row.name, "fixed": row.fixed, "median": row.median, "longest": row.longest}
        | {"still_open": row.open, "met_deadline": row.share}
        for row in summary.time_to_fix
    ]
    lead = f"Time to fix in the whole fleet in {last_days}, from the first known fix until the fix was effective."
    sentences = (lead, f"{summary.time_to_fix[-1].describe()}.", *summary.warnings)
    return ToolResult(summary=" ".join(sentences), rows=rows, sources=[SOURCE])


TOOLS = (Tool(time_to_fix, "security", cost="medium"),)
