"""What an admin asks of the control plane for a downgrade, and its answers. ``downgrade.py`` has the node's part."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.protocol.action import OfferedAction
from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.emergency import Emergency
from nanny_ops.protocol.patch import Identifier, PackageNames
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import first_of

#: ``unknown``: no check has shown either, as when no client has come since, or no check can see the fault.
SymptomState = Literal["ended", "stays", "unknown"]
#: The result of one test of a search. An ``unclear`` result decides nothing.
TestResult = Literal["works", "fails", "unclear"]
#: The CVEs of an update that a sentence names.
NAMED_CVES = 10
#: Seconds that a program may take for one test; the question expires five minutes later.
MAX_RUN_TIMEOUT = 25 * 60
#: Who is to answer a question. ``lost_command``: its time limit has passed, so its terminal has probably gone.
Answerer = Literal["person", "command", "lost_command"]


@dataclass(frozen=True, kw_only=True)
class DowngradeRequest:
    """A request to take recent updates of a guest back, or without ``vmid`` those of the agent's host."""

    agent_id: Identifier
    vmid: Annotated[str, MaxLen(64)] | int = ""
    #: Binary or source packages. ``name=version`` means only that version, so that a repeat spares a corrected one.
    #: That is the version to remove; the one to go back to is refused.
    packages: PackageNames = field(default_factory=list)
    #: Find the faulty update by bisection, among the named updates or else among all recent updates.
    search: bool = False
    #: Also take back a vendor's release; in a guest, only after a new snapshot or backup.
    allow_vendor: bool = False
    #: Checks that show the fault, of the kinds unit, tcp, http and load.
    probes: Annotated[list[Probe], MaxLen(16)] = field(default_factory=list)
    #: Change a guest although an admin has excluded it.
    ignore_exclusion: bool = False
    #: A reason to go ahead outside the guest's maintenance window, or during a pause.
    emergency: Emergency = ""
    #: Test by hand or with a program of your own: the search waits for an answer after each step.
    ask: bool = False
    #: With ``ask``: the seconds within which a program answers, as for ``--run``; 0 if a person answers.
    run_timeout: Annotated[int, Ge(0), Le(MAX_RUN_TIMEOUT)] = 0

    @property
    def has_own_test(self) -> bool:
        """Return whether the admin's answers or probes decide the tests, instead of a reported failure."""
        return self.ask or bool(self.probes)


@dataclass(frozen=True, kw_only=True)
class SearchQuestion:
    """The request of a search to test the target in its present state."""

    #: The number of the test, from 1; the answer repeats it.
    step: int
    text: str
    #: Without an answer by this time, the search installs all updates again and ends.
    expires_at: str
    waits_for: Answerer = "person"


@dataclass(frozen=True, kw_only=True)
class SearchAnswer:
    """The result of the test that a search has asked for."""

    step: Annotated[int, Ge(1), Le(10_000)]
    result: TestResult


@dataclass(frozen=True, kw_only=True)
class SearchStep:
    """One finished test of a search."""

    #: The source packages that were downgraded during the test.
    downgraded: list[str]
    result: TestResult
    #: Why the probes of the request failed, such as an HTTP status; empty for any other test. It may quote the guest.
    detail: str = ""


@dataclass(frozen=True, kw_only=True)
class DowngradeChoice(RecentUpdate):
    """A recent update, with the reasons for and against its downgrade."""

    #: The services and jobs that use it.
    services: list[str] = field(default_factory=list)
    #: Whether it may have caused a symptom, and whether evidence sets it apart from the other suspects.
    is_suspect: bool = False
    is_likely: bool = False
    #: Whether it is a security fix; null if neither its repository nor an advisory says.
    security: bool | None = None
    #: The CVEs that its downgrade reopens, the exploited ones first; empty without advisories.
    cves: list[str] = field(default_factory=list)
    exploited: list[str] = field(default_factory=list)
    #: Why it cannot be downgraded, as a code and as sentences with what to do instead; empty if it can.
    refusal_code: str = ""
    refusal: str = ""

    def reopens(self) -> str:
        """Return a sentence on the security fixes that its downgrade removes; empty if it is known to remove none."""
        if self.cves:
            named = [f"{cve} (exploited)" if cve in self.exploited else cve for cve in self.cves]
            return f"The downgrade of {self.source} reopens {first_of(named, NAMED_CVES)}."
        if self.security is None:
            return f"The downgrade of {self.source} may remove a security update; its repository does not say."
        return f"The downgrade of {self.source} removes a security update." if self.security else ""


@dataclass(frozen=True, kw_only=True)
class DowngradePlan:
    """What a request would do. One without packages and without a search only lists the updates."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    #: The name of the guest or host.
    name: str
    #: Its recent updates, the likeliest cause first; and the sources that the request would downgrade, or try in turn.
    updates: list[DowngradeChoice]
    chosen: list[str] = field(default_factory=list)
    #: The faults that checks have found on it, as sentences.
    symptoms: list[str] = field(default_factory=list)
    #: The security fixes that the request removes, and then what else speaks against it.
    warnings: list[str] = field(default_factory=list)
    #: What the request does; for a mere list, what can be done next.
    notes: list[str] = field(default_factory=list)
    #: Why the request would be refused, and what to do instead; empty if it would not.
    refusal: str = ""
    #: Whether the same request with a reason in ``emergency`` would pass the pause or window that refuses it.
    may_override: bool = False
    #: The commands that the notes and the refusal name.
    actions: list[OfferedAction] = field(default_factory=list)
    #: For a mere list, the downgrade or the search that the target's story offers; empty if that offers neither.
    way_back: str = ""
    #: The sentences of that offer, with the risk of each option and the suspects that a search leaves out.
    advice: str = ""
    #: For a search: the most tests that it needs for one faulty update, and the services that it may restart.
    steps: int = 0
    restarts: list[str] = field(default_factory=list)
    #: For a search: the recent updates that it leaves out, each with the reason.
    left_out: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class DowngradeRun:
    """A downgrade or a search, with its result so far. ``/api/orders`` follows and cancels it."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    name: str
    status: str
    #: That of a patch that has failed; ``unhealthy`` if the symptom stays, ``unknown`` if a search could not tell.
    outcome: str | None
    #: Its present step, and at its end the result with the next step.
    reason: str
    #: Whether one of its patches has changed the target, or may have.
    changed: bool
    #: A later check replaces ``unknown`` when it shows the result; ``outcome`` stays.
    symptom: SymptomState
    #: The updates that it has left downgraded, and the sources that a search has cleared.
    downgraded: list[RecentUpdate]
    cleared: list[str]
    #: As in its plan.
    warnings: list[str]
    #: The ids of its patches and checks, the oldest first.
    orders: list[str]
    created_at: str
    finished_at: str | None
    #: For a search: its tests so far, and the source packages that it has confirmed as faulty.
    steps: list[SearchStep] = field(default_factory=list)
    faulty: list[str] = field(default_factory=list)
    #: For a search with ``ask``: the test that it waits for; null while it changes the target.
    question: SearchQuestion | None = None
    #: The result as labelled fields; null until the end, and if only ``reason`` is known.
    record: ResultRecord | None = None
