"""Regressions: the symptoms that a node finds in the days after a patch has passed its health check.

Times are UTC in ISO 8601, and empty if unknown. Words such as ``signal`` are strings, since a newer agent may add one.
"""

import re
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Annotated

from annotated_types import Ge, Le, MaxLen

Word = Annotated[str, MaxLen(64)]
Name = Annotated[str, MaxLen(255)]
Sentence = Annotated[str, MaxLen(1024)]
Count = Annotated[int, Ge(0), Le(2**53)]

#: For how long after a patch a new symptom is put down to it. An open one is followed for longer.
OBSERVATION_PERIOD = timedelta(days=7)
#: Maximum number of entries in the lists of a check, and of the packages that one service uses.
MAX_ENTRIES, MAX_USED = 64, 200
#: The states of a regression. ``UNUSED`` is still open: a suspect has changed, but no client or run has tried it since.
FAILS, UNUSED, ENDED = "fails", "unused", "ended"
#: The signals that are counted in logs. Any other one is a state, which each check sees anew.
COUNTED = frozenset({"job", "process", "request", "error_line"})
#: The signals with which a proxy may pass on the failure of an application behind it.
OF_THE_WEB = ("request", "page", "probe")
#: How a program ended: by a fault of its own, such as SIGSEGV; or at once, without ever having run with its update.
CRASHED, NOT_STARTED = "crashed", "not_started"
#: The installers that apt's history tells apart.
UNATTENDED, APT = "unattended-upgrades", "apt"
#: ``NAME=VERSION``, or a file in apt's cache; neither needs quotes in a shell.
OLD_VERSION = re.compile(
    r"[a-z0-9][a-z0-9+.-]{1,99}=[0-9][A-Za-z0-9.+:~-]{0,99}"
    r"|/var/cache/apt/archives/[a-z0-9][a-z0-9+.-]{1,99}_[0-9][A-Za-z0-9.+%~_-]{0,119}\.deb"
)


@dataclass(frozen=True, kw_only=True)
class RegressionOrder:
    """Makes a dry run a regression check too."""

    #: Run no script, so that the result says nothing about pending updates.
    alone: bool = False
    #: The target's last patch that has passed. A node that has not run it gets its state before with the lease.
    patch_id: Name = ""
    #: The keys of the symptoms that a downgrade or a search tests. The node may repeat a failing request for them.
    tested: Annotated[list[Name], MaxLen(MAX_ENTRIES)] = field(default_factory=list)
    #: The keys of the open symptoms that the admin has accepted. These expire, which otherwise only error lines do.
    accepted: Annotated[list[Name], MaxLen(MAX_ENTRIES)] = field(default_factory=list)
    #: When our own tasks have interrupted a guest that it uses, in seconds since 1970; errors then do not count.
    server_work: Annotated[list[tuple[Count, Count]], MaxLen(MAX_ENTRIES)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class ForeignUpdate:
    """How an update was installed outside a patch with a health check, as reported by the target."""

    #: ``unattended-upgrades`` or ``apt``, and the user who has called that through sudo; each is empty if unknown.
    installer: Word = ""
    user: Word = ""
    at: Word = ""
    #: The arguments with which apt-get would install the earlier versions; empty if it cannot, and null if unknown.
    old_versions: Annotated[list[Name], MaxLen(MAX_ENTRIES)] | None = None


@dataclass(frozen=True, kw_only=True)
class SuspectedUpdate:
    """A recent update that a failing service uses. That alone does not make it the cause."""

    name: Name
    version: Name = ""
    old_version: Name = ""
    #: Its source package; empty if that is unknown.
    source: Name = ""
    #: As in ``Suspect``; or called (its program is run), module (it is imported), dependency (a common library, or one
    #: that is needed indirectly). ``named`` owns a file that cannot be loaded.
    why: Word = ""
    patch_id: Name = ""
    #: False once a downgrade, a rollback or a newer update has replaced that version.
    is_installed: bool = True
    #: Whether the symptom has also shown while that version was taken back.
    is_cleared: bool = False
    #: Whether a newer version has replaced it, and whether its service has not been restarted since any replacement.
    is_superseded: bool = False
    still_runs: bool = False
    #: Null for the update of a patch. With it, ``patch_id`` names no order.
    foreign: ForeignUpdate | None = None

    @property
    def update(self) -> str:
        """Return a word that the packages of one update share; those of one source mostly have one version."""
        return self.source or self.version or self.name


@dataclass(frozen=True, kw_only=True)
class LaterChange:
    """A change since the patch that no patch has made."""

    #: ``package`` or ``configuration``.
    kind: Word
    #: The name of the package or service, or the path of the file.
    name: Name
    at: Word = ""


@dataclass(frozen=True, kw_only=True)
class Tally:
    """The events of one subject that went well, and those that failed."""

    good: Count = 0
    bad: Count = 0


@dataclass(frozen=True, kw_only=True)
class Regression:
    """One symptom, with the evidence by which ``diagnosis.failure_cause`` judges it."""

    #: The same in each check of the target, also after further patches.
    key: Name
    #: One of :data:`COUNTED`, or a state: service, port, socket, cluster, timer, page, answer, check, probe.
    signal: Word
    #: Such as ``export.service`` or ``GET /notes/``; and the service or job behind it, empty if that is unknown.
    subject: Name
    service: Name = ""
    #: If the subject stands for several routes, as ``GET /...`` does: the request that failed last.
    example: Name = ""
    state: Word = FAILS
    #: The patch of its cause or closest update, or else the last one before the symptom began, or else the first.
    patch_id: Name = ""
    #: The first and the latest failure. A new error of an open symptom has the same key and a later ``since``.
    since: Word = ""
    last_at: Word = ""
    #: The latest success of a job or request; empty if none is known.
    worked_at: Word = ""
    #: A sentence on what fails, and one on how it was before.
    text: Sentence = ""
    before: Sentence = ""
    #: Null for a state.
    count_before: Tally | None = None
    count_since: Tally | None = None
    #: How often it failed: runs, requests, crashes or log lines; for a state, checks. 0 if unknown.
    failures: Count = 0
    #: For an open request: the further successes in a row that end it; several if some came between its failures.
    missing_successes: Count = 0
    #: Whether its service has answered no request since. Null for other signals, and if unknown.
    fails_every_request: bool | None = None
    #: Whether it is a state that also changes in normal operation.
    is_unsteady: bool = False
    #: ``crashed``, ``not_started`` or empty, by the init system or Docker. Null if unknown.
    how_ended: Word | None = None
    #: A masked line of a log.
    quote: Sentence = ""
    #: Whether the node found no direct evidence against an update, or could not read all that may show another cause.
    is_weak: bool = False
    #: The updates that its service uses, the closest first. The list may be incomplete.
    suspects: Annotated[list[SuspectedUpdate], MaxLen(MAX_ENTRIES)] = field(default_factory=list)
    #: What somebody else has changed in its service's settings, code or packages.
    later_changes: Annotated[list[LaterChange], MaxLen(MAX_ENTRIES)] = field(default_factory=list)

    @property
    def is_open(self) -> bool:
        """Return whether nothing has shown its end yet."""
        return self.state != ENDED


@dataclass(frozen=True, kw_only=True)
class RegressionCheck:
    """The result of one regression check."""

    #: The patches that the node still observes, the oldest first; empty if it has nothing to compare with.
    patch_ids: Annotated[list[Name], MaxLen(MAX_ENTRIES)] = field(default_factory=list)
    #: All that this node knows: the open ones, also if they could not be read this time, and those that have ended.
    regressions: Annotated[list[Regression], MaxLen(MAX_ENTRIES)] = field(default_factory=list)
    #: A sentence for each part that could not be read.
    unread: Annotated[list[Sentence], MaxLen(MAX_ENTRIES)] = field(default_factory=list)
    #: A sentence for each part that no check can see, such as cron jobs whose outcome is logged nowhere.
    unwatched: Annotated[list[Sentence], MaxLen(MAX_ENTRIES)] = field(default_factory=list)
    #: The keys of the order's ``tested`` symptoms that it could observe; null without any.
    tested: Annotated[list[Name], MaxLen(MAX_ENTRIES)] | None = None
    #: With ``tested``: the seconds by which the target's clock, which dates the symptoms, is ahead of the node's.
    clock_ahead: Annotated[int, Ge(-(2**31)), Le(2**31)] = 0


@dataclass(frozen=True, kw_only=True)
class ServiceUpdates:
    """The packages of one patch that a service or job uses."""

    service: Name
    is_job: bool = False
    #: The closest first: its own package comes before a library.
    packages: Annotated[list[Name], MaxLen(MAX_USED)] = field(default_factory=list)
