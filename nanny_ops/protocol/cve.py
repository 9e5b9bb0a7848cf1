"""CVEs on hosts and guests, the feeds of advisories, and accepted risks."""

import re
from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import MaxLen, MinLen

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.action import OfferedAction

#: ``not_running``: the fix is installed, but the old code still runs. ``needs_subscription``: only a paid repository
#: has the fix. ``not_covered``: no feed describes what is installed. ``unknown``: the data is missing or stale.
CveState = Literal[
    "fix_available",
    "held",
    "not_running",
    "needs_subscription",
    "no_fix",
    "accepted",
    "unknown",
    "not_covered",
    "not_affected",
]
#: As the distribution rates it; Debian and Alpine leave most vulnerabilities unrated.
Severity = Literal["negligible", "unrated", "low", "medium", "high", "critical"]
#: ``partial``: some of its packages are not covered.
Coverage = Literal["covered", "partial", "not_covered", "unknown"]
#: What people see instead of ``not_affected`` for a target that was exposed. Released clients know no further state.
FIXED = "fixed"
#: What the lists and the report leave out.
KERNEL_SCOPE = (
    "A CVE in Proxmox's kernel is recorded only for the node, and only if it has a known fix and is exploited or rated "
    "high or critical."
)
#: States in words.
STATE_WORDS: dict[str, str] = {
    "fix_available": "fix available",
    "held": "held",
    "not_running": "installed, not yet running",
    "needs_subscription": "needs a subscription",
    "no_fix": "no fix",
    "accepted": "accepted",
    "unknown": "unknown",
    "not_covered": "not covered",
    "not_affected": "not affected",
}
#: A CVE, or the distribution's own id of a vulnerability that has none, such as ``TEMP-0841856-B18BAF`` or ``XSA-248``.
ID = re.compile(r"CVE-\d{4}-\d{4,12}|(?!CVE)[A-Z]{2,12}-[A-Z0-9][A-Z0-9:.-]{1,48}", re.ASCII)


def normalize(text: str) -> str:
    """Return an id as it is stored; case, blanks, typographic dashes and a missing ``CVE-`` are fixed.

    Raises ValidationFailed.
    """
    mended = re.sub(r"[\s_\u2010-\u2015-]+", "-", text.strip().upper())
    mended = f"CVE-{mended}" if mended[:1].isdigit() else mended
    if not ID.fullmatch(mended):
        raise ValidationFailed(f"{text[:64]!r} is not the id of a CVE; give one such as CVE-2024-6387.", field="cve")
    return mended


@dataclass(frozen=True, kw_only=True)
class CveRow:
    """A CVE in the fleet."""

    cve: str
    summary: str
    severity: Severity
    #: Whether CISA lists it as exploited.
    exploited: bool
    #: EPSS: the probability that it is exploited within 30 days.
    epss: float | None
    #: Source packages.
    packages: list[str]
    #: Hosts and guests by state, without zeros.
    targets: dict[CveState, int]


@dataclass(frozen=True, kw_only=True)
class CveFinding:
    """The state of a CVE on one host or guest."""

    cve: str
    state: CveState
    note: str = ""
    #: Our id of the guest, or the id of the host's agent.
    target_id: str
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    name: str
    #: The source package and its version; for a kernel the version that runs.
    package: str = ""
    version: str = ""
    fixed_version: str = ""
    severity: Severity = "unrated"
    exploited: bool = False
    epss: float | None = None
    #: Recorded for vulnerabilities that have a fix or are exploited.
    first_seen_at: str | None = None
    #: Set if it is ``not_affected`` now, but was exposed from ``first_seen_at`` until this time.
    fixed_at: str | None = None

    @property
    def shown_state(self) -> str:
        """Return the state as people see it: ``fixed`` if the target was exposed before, or is known to run the fix."""
        return FIXED if self.fixed_at or (self.state == "not_affected" and self.fixed_version) else self.state


@dataclass(frozen=True, kw_only=True)
class CveTarget:
    """How far the advisories cover a host or guest."""

    target_id: str
    target: str
    name: str
    node: str
    system: str
    coverage: Coverage
    why: str
    #: Source packages that no feed describes.
    not_covered: list[str]
    #: CVEs that can be fixed or are exploited, and are not accepted; null without advisories for it.
    open: int | None
    exploited: int | None
    checked_at: str | None


@dataclass(frozen=True, kw_only=True)
class CveCoverage:
    """What a list of CVEs cannot tell."""

    #: Hosts and guests by coverage.
    targets: dict[Coverage, int]
    #: Sentences on missing and stale data; only without any does an empty list mean that nothing is open.
    warnings: list[str]
    #: Guests that nanny-ops cannot patch, and whose CVEs no check or feed would tell; ``targets`` omits them.
    left_alone: int = 0
    #: Whether the latest patches or update checks still have to be matched, so that a fixed CVE may be listed as open.
    updating: bool = False


@dataclass(frozen=True, kw_only=True)
class CveAcceptanceRequest:
    """Accept the risk of a CVE until a time, on one host or guest, or by default in the whole team."""

    cve: Annotated[str, MinLen(1), MaxLen(64)]
    reason: Annotated[str, MinLen(1), MaxLen(1024)]
    #: ISO 8601; UTC unless it names a zone.
    until: Annotated[str, MinLen(1), MaxLen(64)]
    target_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class CveAcceptance:
    """An accepted risk; ``active`` is false once it has expired or was removed."""

    id: str
    cve: str
    reason: str
    until: str
    #: Empty for the whole team.
    target_id: str
    target_name: str
    #: The e-mail address of the user.
    created_by: str
    created_at: str
    removed_at: str | None
    active: bool
    #: After it was added: a warning if no feed lists the CVE; else empty.
    hint: str = ""


@dataclass(frozen=True, kw_only=True)
class Cve(CveRow):
    """A CVE with the states of all hosts and guests; containers count with the kernel of their node."""

    #: Whether any feed lists it, or the changelog of a kernel names it.
    listed: bool
    acceptances: list[CveAcceptance] = field(default_factory=list)
    #: How many of those that are ``not_affected`` now were exposed before, or run a kernel with a proven fix.
    fixed: int = 0
    #: How to fix it in the kernel of the nodes, and the commands that the text names.
    advice: str = ""
    actions: list[OfferedAction] = field(default_factory=list)

    @property
    def shown_targets(self) -> dict[str, int]:
        """Return the counts as people see them, with ``fixed`` apart from ``not_affected``."""
        counts: dict[str, int] = {state: count for state, count in self.targets.items() if state != "not_affected"}
        counts |= {FIXED: self.fixed, "not_affected": self.targets.get("not_affected", 0) - self.fixed}
        return {state: count for state, count in counts.items() if count}


@dataclass(frozen=True, kw_only=True)
class AdvisoryFeed:
    """A feed that is stored, or that the fleet needs."""

    name: str
    state: Literal["current", "stale", "missing"]
    #: The host that it was fetched from, or the label of an import.
    source: str
    entries: int
    #: When it was last fetched or found unchanged, and when its content last changed.
    fetched_at: str | None
    changed_at: str | None
    #: Why the last attempt failed; the stored data is then that of an earlier one.
    error: str
    #: Entries of the stored data that could not be read.
    warning: str


#: The member of a bundle that lists its feeds, as a JSON list of :class:`BundledFeed`.
MANIFEST = "feeds.json"


@dataclass(frozen=True, kw_only=True)
class BundledFeed:
    """A feed in a bundle, which is a ZIP archive; ``file`` is its member."""

    name: str
    file: str
    fetched_at: str
