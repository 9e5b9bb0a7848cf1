"""CVEs, as the advisories of distributions describe them."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from pydantic import Field

from nanny_ops.control.advisories import deadline
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.store import exposure_store, feed_store
from nanny_ops.control.advisories.store.exposure_store import TotalFilter
from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.target_filter import Check, Name
from nanny_ops.control.assistant.tool import MAX_NAMED, Tool, Verdict, count, extend, insufficient, join_first
from nanny_ops.control.assistant.tools.patched_only import tally_patched
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.cve import STATE_WORDS, CveFinding, normalize
from nanny_ops.protocol.text import phrases

SOURCE = "/api/cves"
#: CVEs of one call; each is looked up for the whole fleet.
MAX_CVES = 10
DOUBTFUL = frozenset({"unknown", "not_covered"})
NO_DATA = "no current check or feed describes what is installed"


class CveCheck(Check):
    """Selects targets, and optionally CVEs."""

    cves: list[Name] = Field(default=[], max_length=MAX_CVES, description="Ids such as CVE-2024-6387; default: any")
    exploited: bool = Field(default=False, description="Without ids: only CVEs that CISA lists as exploited")


def has_advisories(view: FleetView) -> bool:
    """Return whether any feed is loaded."""
    return any(row.digest for row in feed_store.every(view.tx).values())


def cve_exposure(view: FleetView, args: CveCheck) -> ToolResult:
    """List hosts and guests that have the named CVEs, or any CVE that can be fixed or is exploited."""
    targets, names = args.machines(view), list(dict.fromkeys(map(normalize, args.cves)))
    if not has_advisories(view):
        return insufficient(advisory_query.NO_ADVISORIES.replace("There", "there", 1), SOURCE)
    return _named(view, args, targets, names) if names else _any(view, args, targets)


def _named(view: FleetView, args: CveCheck, targets: Sequence[Target], names: Sequence[str]) -> ToolResult:
    shown = [advisory_query.show(view.tx, view.person, name, view.now) for name in names]
    by_target = [{one.target_id: one for one in findings} for _, findings in shown]
    verdicts: list[Verdict] = []
    for target in targets:
        found = [one for findings in by_target if (one := findings.get(target.patch_id))]
        vulns = [one for one in found if one.state not in {*DOUBTFUL, "not_affected"}]
        is_known = len(found) == len(names) and not any(one.state in DOUBTFUL for one in found)
        verdicts.append((target, True if vulns else False if is_known else None, _values(vulns or found)))
    subject = " or ".join(names)
    result = tally_patched(view, verdicts, args, f"have {subject}", f"do not have {subject}", NO_DATA, SOURCE)
    keys = {target.patch_id for target in targets}
    for cve, findings in shown:
        rating = f"{cve.severity} and exploited" if cve.exploited else cve.severity
        about = f"{cve.cve} is {rating}."
        if cve.targets.keys() & {"fix_available", "not_running"}:
            about += f" 'nanny-ops patch --all --cve {cve.cve}' closes it on guests."
        if cve.advice:
            about += f" In the kernel of a node and its containers, only a maintenance closes it. {cve.advice}"
        if fixed := [
            f"{one.name} (until {one.fixed_at[:10]})" for one in findings if one.fixed_at and one.target_id in keys
        ]:
            about += f" Exposed earlier and fixed since: {join_names(fixed)}."
        result = extend(result, about if cve.listed else f"No feed lists {cve.cve}; it may be too new, or mistyped.")
    return result


def _any(view: FleetView, args: CveCheck, targets: Sequence[Target]) -> ToolResult:
    matched = exposure_store.targets(view.tx, view.person.teams)
    problem = advisory_query.exploited_problem(view.tx, view.now) if args.exploited else ""
    if problem and not any(row.exploited for row in matched.values()):
        return insufficient(f"{phrases.value(problem)}.", SOURCE)
    verdicts: list[Verdict] = []
    for target in targets:
        row = matched.get(target.patch_id)
        number = row and (row.exploited if args.exploited else row.open)
        holds = True if number else False if row and row.coverage == "covered" and not problem else None
        verdicts.append((target, holds, {"open": row.open, "exploited": row.exploited} if row else {}))
    verdicts.sort(key=lambda verdict: (-verdict[2].get("exploited", 0), -verdict[2].get("open", 0)))
    subject = "exploited CVEs" if args.exploited else "CVEs that can be fixed or are exploited"
    result = tally_patched(
        view, verdicts, args, f"have {subject}", f"have no {subject}", f"{NO_DATA}, or only a part of it", SOURCE
    )
    if args.invert or not result.subjects:
        return result
    if len(targets) == 1:
        found = advisory_query.of_target(view.tx, view.person, targets[0].patch_id, view.now)[1]
        return replace(result, rows=[_values([one]) for one in found if one.exploited or not args.exploited])
    rows, _ = advisory_query.page(view.tx, view.person, TotalFilter(exploited=args.exploited), MAX_NAMED + 1, 0)
    overdue = len(deadline.overdue(view.tx, view.person, view.settings, view.now))
    urgent = f"Most urgent in the whole fleet: {join_first([row.cve for row in rows])}."
    return extend(result, f"{urgent} Overdue there: {count(overdue, 'CVE')}.", overdue=overdue)


def _values(findings: Sequence[CveFinding]) -> dict[str, Any]:
    return {
        "cve": join_first([one.cve for one in findings]),
        "state": join_first([STATE_WORDS.get(one.shown_state, one.shown_state) for one in findings]),
        "package": join_first([f"{one.package} {one.version}" for one in findings if one.package]),
        "fixed_in": join_first([one.fixed_version for one in findings if one.fixed_version]),
        "note": " ".join(one.note for one in findings).strip(),
    }


TOOLS = (Tool(cve_exposure, "security"),)
