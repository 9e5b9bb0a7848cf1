"""CVEs of hosts and guests: list, show, accept."""

from dataclasses import dataclass, replace
from typing import Annotated, Any, ClassVar, Literal

from fastapi import Body, Path, Query

from nanny_ops.control.advisories import acceptance, totals
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.store import acceptance_store
from nanny_ops.control.advisories.store.exposure_store import TotalFilter
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.cve import (
    Coverage,
    Cve,
    CveAcceptance,
    CveAcceptanceRequest,
    CveCoverage,
    CveFinding,
    CveRow,
    CveState,
    CveTarget,
    Severity,
    normalize,
)

router = Router(prefix="/api", tags=["cves"])
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such acceptance, guest or agent"},
}
EXAMPLES: dict[str, Any] = {
    "the whole team": {"value": {"cve": "CVE-2024-6387", "reason": "No sshd is reachable", "until": "2027-03-01"}}
}
CveId = Annotated[str, Path(max_length=64, examples=["CVE-2024-6387"])]
Everything = Annotated[bool, Query(alias="all", description="Also holes without a fix, negligible and accepted ones.")]
CountedState = Literal["fix_available", "held", "not_running", "needs_subscription", "no_fix", "unknown", "accepted"]


class CveList(Listed[CveRow]):
    """A page of CVEs, and what it cannot tell."""

    coverage: CveCoverage


class TargetFindings(Listed[CveFinding]):
    """A page of the findings of a host or guest, and how far the advisories cover it."""

    target: CveTarget


@dataclass(frozen=True, kw_only=True)
class NewCveAcceptance(CveAcceptanceRequest):
    """A risk to accept; unknown fields are refused, since one without its target would apply to the whole team."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.get("/cves")
async def list_cves(
    person: AsPerson,
    control: Control,
    paging: Paging,
    everything: Everything = False,
    state: Annotated[CountedState | None, Query(description="All that have this state on some target.")] = None,
    package: Annotated[str, Query(max_length=255, description="A part of a source package, or of a CVE ID.")] = "",
    exploited: Annotated[bool, Query(description="Only those that CISA lists as exploited.")] = False,
    severity: Annotated[Severity, Query(description="Only those of at least this severity.")] = "negligible",
) -> CveList:
    """List the CVEs that can be fixed or are exploited, the most urgent first."""
    wanted = TotalFilter(
        everything=everything,
        state=state or "",
        package=package.strip(),
        exploited=exploited,
        severity=totals.RANKS[severity],
    )
    found, coverage = await control.database.read(
        lambda tx: (
            advisory_query.page(tx, person, wanted, paging.limit, paging.offset),
            replace(advisory_query.coverage(tx, person, control.clock()), updating=control.matcher.is_behind(tx)),
        )
    )
    return CveList(**dict(paging.of(*found)), coverage=coverage)


@router.get("/cves/{cve_id}")
async def get_cve(cve_id: CveId, person: AsPerson, control: Control) -> Cve:
    """Show a CVE and count its states; for one that no feed lists, all hosts and guests are unknown."""
    cve = normalize(cve_id)
    return (await control.database.read(lambda tx: advisory_query.show(tx, person, cve, control.clock())))[0]


@router.get("/cves/{cve_id}/targets")
async def list_cve_findings(
    cve_id: CveId,
    person: AsPerson,
    control: Control,
    paging: Paging,
    state: Annotated[CveState | None, Query(description="Only those in this state.")] = None,
) -> Listed[CveFinding]:
    """List the state of a CVE on every host and guest, the most urgent first."""
    cve = normalize(cve_id)
    _, found = await control.database.read(lambda tx: advisory_query.show(tx, person, cve, control.clock()))
    found = [one for one in found if state in (None, one.state)]
    return paging.of(found[paging.offset :][: paging.limit], len(found))


@router.get("/cve-targets")
async def list_cve_targets(
    person: AsPerson,
    control: Control,
    paging: Paging,
    coverage: Annotated[Coverage | None, Query(description="Only those with this coverage.")] = None,
) -> Listed[CveTarget]:
    """List hosts and guests with their numbers of open CVEs, and how far the advisories cover them."""
    found = await control.database.read(lambda tx: advisory_query.targets(tx, person, coverage))
    return paging.of(
        [advisory_query.describe_target(row) for row in found[paging.offset :][: paging.limit]], len(found)
    )


@router.get("/cve-targets/{target_id}", responses=MISSING)
async def get_cve_target(
    target_id: str, person: AsPerson, control: Control, paging: Paging, everything: Everything = False
) -> TargetFindings:
    """List the CVEs of a guest, or of an agent's host, that can be fixed or are exploited, the most urgent first."""
    target, found = await control.database.read(
        lambda tx: advisory_query.of_target(tx, person, target_id, control.clock(), everything=everything)
    )
    return TargetFindings(**dict(paging.of(found[paging.offset :][: paging.limit], len(found))), target=target)


@router.post("/cve-acceptances", status_code=201, responses=MISSING)
async def create_cve_acceptance(
    body: Annotated[NewCveAcceptance, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control
) -> CveAcceptance:
    """Accept the risk of a CVE for at most a year; tasks still install its fix. Needs the role operator."""
    added = await control.database.write(lambda tx: acceptance.add(tx, person, body, control.clock()))
    await control.matcher.run()
    return added


@router.get("/cve-acceptances")
async def list_cve_acceptances(
    person: AsPerson,
    control: Control,
    paging: Paging,
    active: Annotated[bool, Query(description="Only those that count now.")] = False,
    id_prefix: IdPrefix = "",
) -> Listed[CveAcceptance]:
    """List accepted risks, newest first, including ended ones."""
    now, starts = control.clock(), (id_prefix.lower(), f"acceptance-{id_prefix.lower()}")
    rows = await control.database.read(lambda tx: acceptance_store.of_teams(tx, person.teams, now if active else None))
    rows = [row for row in rows if row.id.startswith(starts)]
    return paging.of([acceptance.to_response(row, now) for row in rows[paging.offset :][: paging.limit]], len(rows))


@router.delete("/cve-acceptances/{acceptance_id}", responses=MISSING)
async def delete_cve_acceptance(acceptance_id: str, person: AsPerson, control: Control) -> CveAcceptance:
    """End an acceptance, so that its CVE is open again. Needs the role operator."""
    removed = await control.database.write(lambda tx: acceptance.remove(tx, person, acceptance_id, control.clock()))
    await control.matcher.run()
    return removed
