"""The CVE report: which vulnerabilities hosts and guests had in a period, and what became of each."""

from dataclasses import dataclass, field
from typing import ClassVar, Literal

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.cve import Coverage, Severity
from nanny_ops.protocol.exclusion import TAG, Exclusion
from nanny_ops.protocol.text import duration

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
#: The name of the time to fix of all classes together.
ALL = "all"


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
    #: Whether a fix was undone; why it is still open, or who accepted it and why.
    note: str
    target_id: str
    team: str
    #: From ``fixable_at`` until the fix was effective or the package was removed.
    seconds_to_fix: int | None = None
    #: None without a deadline or before it, and if an acceptance or the end of the advisory has set it aside.
    met_deadline: bool | None = None
    #: Whether the guest was excluded; the vulnerability then has no deadline, and is in no time to fix.
    excluded: bool = False
    #: When it last returned after a fix, such as by a rollback. The times of the fix are those of a later fix.
    undone_at: str | None = None


@dataclass(frozen=True, kw_only=True)
class CveGap:
    """A host or guest that is not excluded, and that the advisories do not fully cover or no schedule patches."""

    name: str
    target: str
    coverage: Coverage
    why: str
    scheduled: bool
    target_id: str
    team: str


@dataclass(frozen=True, kw_only=True)
class CveExcludedGuest:
    """A guest that an admin has excluded, and which is therefore out of the report's scope."""

    name: str
    target: str
    exclusion: Exclusion
    coverage: Coverage
    #: Its vulnerabilities that were open at the end of the period, as far as they are known.
    open: int
    target_id: str
    team: str

    @property
    def reason(self) -> str:
        """Return why, by whom and for how long it is excluded."""
        exclusion, sentences = self.exclusion, []
        if exclusion.created_at:
            end = f" until {exclusion.expires_at[:10]}" if exclusion.expires_at else ""
            reason = exclusion.reason.rstrip(".") or "no reason was given"
            sentences.append(f"Excluded by {exclusion.created_by} on {exclusion.created_at[:10]}{end}: {reason}.")
        if exclusion.has_tag:
            sentences.append(f"Excluded by the tag {TAG} in Proxmox VE.")
        return " ".join(sentences)

    @property
    def open_in_words(self) -> str:
        """Return the number of its open vulnerabilities, which is exact only if the advisories cover the guest."""
        if self.coverage == "covered":
            return f"{self.open:,}"
        return f"at least {self.open:,}" if self.open else "unknown"

    def describe(self) -> str:
        """Return the sentences that follow its name."""
        return f"{self.reason} Open vulnerabilities: {self.open_in_words}."


@dataclass(frozen=True, kw_only=True)
class TimeToFix:
    """How fast the vulnerabilities of one class were fixed; those of excluded guests do not count."""

    #: ``exploited``, the severity of vulnerabilities that are not exploited, or ``all``.
    name: str
    #: The vulnerabilities with ``seconds_to_fix``; without any, the two times are None.
    fixed: int
    median_seconds: int | None
    longest_seconds: int | None
    #: Open at the end of the period, and therefore in neither time.
    open: int
    #: The vulnerabilities that met their deadline, and those that missed it.
    met: int
    missed: int

    @property
    def median(self) -> str:
        """Return the median time in words, or nothing."""
        return _length(self.median_seconds)

    @property
    def longest(self) -> str:
        """Return the longest time in words, or nothing."""
        return _length(self.longest_seconds)

    @property
    def share(self) -> str:
        """Return the share that met its deadline, or nothing; it is rounded down, so that 100 % means all."""
        total = self.met + self.missed
        return f"{self.met:,} of {total:,} ({100 * self.met // total} %)" if total else ""

    def describe(self) -> str:
        """Return the figures as a line of text."""
        times = f" (median {self.median}, longest {self.longest})" if self.fixed else ""
        share = f"; {self.share} met the deadline" if self.share else ""
        return f"{self.name.capitalize()}: {self.fixed:,} fixed{times}, {self.open:,} still open{share}"


def _length(seconds: int | None) -> str:
    if seconds is None:
        return ""
    # Whole hours from a day on: the times come from checks, and are not more exact.
    unit = duration.UNITS["h" if seconds >= duration.UNITS["d"] else "m"]
    return duration.describe(seconds - seconds % unit) if seconds >= unit else "under 1 min"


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
    #: Hosts and guests by coverage, and those that no active schedule patches although they are not excluded.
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
    #: By class, the most urgent first, without empty classes; ``all`` follows if there are several.
    time_to_fix: list[TimeToFix] = field(default_factory=list)
    #: The vulnerabilities in scope that were open at the end of a day; a long period has only every nth day.
    open_by_day: dict[str, int] = field(default_factory=dict)
    #: The excluded guests, and the part of ``counts`` that is on them.
    excluded: int = 0
    excluded_counts: dict[Status, int] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class CveReport:
    """All holes that were open at some time of a period, the most urgent first."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    summary: CveReportSummary
    records: list[CveRecord]
    gaps: list[CveGap]
    excluded: list[CveExcludedGuest] = field(default_factory=list)
