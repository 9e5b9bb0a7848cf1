"""The CVE report: which vulnerabilities hosts and guests had in a period, and what became of each."""

from dataclasses import dataclass
from typing import ClassVar, Literal

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.cve import Coverage, Severity

#: What had become of a vulnerability at the end of the period. Only the last three are proof that it is closed.
Status = Literal["overdue", "open", "accepted", "not_covered", "gone", "withdrawn", "late", "fixed", "removed"]
Format = Literal["json", "html", "csv"]
STATUS_WORDS: dict[Status, str] = {
    "overdue": "overdue",
    "open": "open",
    "accepted": "accepted",
    "not_covered": "no longer covered",
    "gone": "target gone",
    "withdrawn": "advisory withdrawn",
    "late": "closed late",
    "fixed": "fixed",
    "removed": "package removed",
}


@dataclass(frozen=True, kw_only=True)
class CveRecord:
    """One hole in one source package of a host or guest; times after the end of the period are left out."""

    cve: str
    status: Status
    severity: Severity
    exploited: bool
    name: str
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    package: str
    version: str
    fixed_version: str
    first_seen_at: str
    #: When a fix was first known, and the deadline that follows from it.
    fixable_at: str | None
    due_at: str | None
    #: When the fix was first found installed, and since when the new code runs.
    installed_at: str | None
    effective_at: str | None
    closed_at: str | None
    #: The order that installed the fix; with ``installed_outside``, the order that only found it installed.
    order_id: str
    installed_outside: bool
    #: Why it is still open, or who accepted it and why.
    note: str
    target_id: str
    team: str


@dataclass(frozen=True, kw_only=True)
class CveGap:
    """A host or guest that the advisories do not fully cover, or that no schedule patches."""

    name: str
    target: str
    coverage: Coverage
    why: str
    scheduled: bool
    target_id: str
    team: str


@dataclass(frozen=True, kw_only=True)
class CveReportSummary:
    """A period in numbers; ``until`` is the first instant after it. Coverage and schedules are those of ``made_at``."""

    since: str
    until: str
    made_at: str
    #: The teams, and the CVE or target that the report is limited to.
    scope: str
    #: One sentence with the numbers.
    verdict: str
    #: Vulnerabilities by status, without zeros; a vulnerability is a CVE in one source package of one host or guest.
    counts: dict[Status, int]
    #: Hosts and guests by coverage, and those that no active schedule patches.
    targets: dict[Coverage, int]
    unscheduled: int
    #: What the report cannot tell.
    warnings: list[str]
    #: Days by severity, and for ``exploited``; without those that have no deadline.
    deadlines: dict[str, int]
    #: Each feed with its source and age.
    feeds: list[str]
    #: Of the newest entry of these teams in the audit log.
    audit_hash: str


@dataclass(frozen=True, kw_only=True)
class CveReport:
    """All holes that were open at some time of a period, the most urgent first."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    summary: CveReportSummary
    records: list[CveRecord]
    gaps: list[CveGap]
