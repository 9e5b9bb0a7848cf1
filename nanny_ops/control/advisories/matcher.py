"""Keeps the findings of all targets current. A target is matched again only when something that it depends on changes.

Matching runs in the database's readers, and its results are written in small steps, so that the API goes on answering.
"""

import asyncio
import hashlib
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple, Protocol

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.advisories import changelog, history, matching, target, totals
from nanny_ops.control.advisories.feeds import epss
from nanny_ops.control.advisories.history import Observation
from nanny_ops.control.advisories.matching import Finding, Match
from nanny_ops.control.advisories.store import acceptance_store, exposure_store, feed_store
from nanny_ops.control.advisories.store.exposure_store import Exposure, MatchedTarget
from nanny_ops.control.advisories.target import Target
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.protocol.text.plural import counted

#: Targets in one step.
STEP = 50
#: Seconds between two looks for changes that no event announces, and between two rounds without a change.
LOOK_INTERVAL, FULL_INTERVAL = 30.0, 300.0
#: After a round the next waits this many times as long, so that a night of patches is not spent on matching.
REST_FACTOR, LONGEST_REST = 10, 60.0
#: A round reads all targets, and in a large fleet some check has always just ended. So it rests at least this many
#: seconds for each target, up to ``FULL_INTERVAL``.
REST_PER_TARGET = 0.03


class Supply(Protocol):
    """What patching, which is above this feature, knows about the updates of a target."""

    def holds_mark(self, tx: Tx, team_id: str, now: datetime) -> object:
        """Return a value that changes with the holds of a team."""

    def offered(self, tx: Tx, kept: PatchStatus) -> Collection[str]:
        """Return the packages for which a target's last check has found an update."""

    def held(self, tx: Tx, kept: PatchStatus, names: Collection[str], now: datetime) -> Mapping[str, str]:
        """Return why some packages of a target are held, by name."""


class _Due(NamedTuple):
    target: Target
    #: The basis that is stored; if it differs when the result is written, another control plane was faster.
    before: str


@dataclass
class Matcher:
    """The matching of one control plane."""

    database: Database
    supply: Supply
    clock: Callable[[], datetime]
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _mark: object = None
    #: Monotonic times: when the last round ended, and until when it rests.
    _ended: float = 0
    _rests_until: float = 0

    async def round(self) -> float:
        """Match if something has changed; return the seconds until the next look."""
        if (rest := self._rests_until - time.monotonic()) > 0:
            return rest
        mark = await self.database.read(self._read_mark)
        if mark is not None and (mark != self._mark or time.monotonic() - self._ended > FULL_INTERVAL):
            await self.run()
        return LOOK_INTERVAL

    async def run(self) -> None:
        """Bring all findings up to date."""
        async with self._lock:
            began, mark = time.monotonic(), await self.database.read(self._read_mark)
            if mark is None:
                return
            teams, due, gone, targets = await self.database.read(self._plan)
            for start in range(0, len(due), STEP):
                seen = await self.database.read(partial(self._observe, due=due[start : start + STEP]))
                await self.database.write(partial(_record, seen=seen, now=self.clock()), durable=False)
            for start in range(0, len(gone), STEP):
                await self.database.write(partial(_forget, ids=gone[start : start + STEP], now=self.clock()))
            for team_id in teams:
                found = await self.database.read(partial(totals.compute, team_id=team_id, now=self.clock()))
                await self.database.write(partial(totals.save, totals=found, now=self.clock()))
            self._mark, self._ended = mark, time.monotonic()
            rest = min(LONGEST_REST, REST_FACTOR * (self._ended - began))
            self._rests_until = self._ended + max(rest, min(FULL_INTERVAL, REST_PER_TARGET * targets))

    def is_behind(self, tx: Tx) -> bool:
        """Return whether something has changed since the last round, so that stored findings may be outdated."""
        mark = self._read_mark(tx)
        return mark is not None and mark != self._mark

    def _read_mark(self, tx: Tx) -> object:
        """Return a value that changes with most that matching depends on; None without any advisories."""
        feeds = [(row.digest, row.fetched_at) for row in feed_store.every(tx).values() if row.digest]
        if not feeds:
            return None
        accepted = [row.id for row in acceptance_store.of_teams(tx, team_store.every(tx), self.clock())]
        return feeds, accepted, exposure_store.change_mark(tx)

    def _plan(self, tx: Tx) -> tuple[list[str], list[_Due], list[str], int]:
        """Return all teams, the targets to match, the ids of those that are gone, and the number of all targets."""
        now, teams, stored = self.clock(), team_store.every(tx), exposure_store.targets(tx, None, brief=True)
        feeds = [row.digest for row in feed_store.every(tx).values() if row.digest and row.name != epss.FEED.name]
        shared = {team: (feeds, self.supply.holds_mark(tx, team, now)) for team in teams}
        due, targets = [], target.of_teams(tx, teams)
        for found in targets:
            row, installed, before = found.row, found.installed, stored.pop(found.row.id, None)
            row.coverage, row.why = target.coverage_of(tx, installed, now)
            if installed:
                row.release, row.checked_at = matching.release_of(installed), installed.seen_at
            elif found.kept and found.kept.trouble and not found.kept.is_read:  # a rollback, or a failed first check
                row.why = found.kept.trouble
            kernel = installed and installed.kernel
            row.basis = _digest(row, found.tags, found.kept and found.kept.body, kernel, shared[row.team_id])
            if before is None or before.basis != row.basis:
                row.open, row.exploited = (before.open, before.exploited) if before else (0, 0)
                due.append(_Due(found, before.basis if before else ""))
        # Equal sets follow each other, so that a step prepares their findings once.
        due.sort(key=lambda one: one.target.installed.set_id if one.target.installed else "")
        return teams, due, list(stored), len(targets)

    def _observe(self, tx: Tx, due: Sequence[_Due]) -> list[tuple[_Due, Observation | None]]:
        knowledge, seen = matching.knowledge_of(tx), list[tuple[_Due, Observation | None]]()
        for one in due:
            row, kept, installed = one.target.row, one.target.kept, one.target.installed
            match = installed and knowledge.match(tx, installed)
            if not (kept and installed and match):
                if row.coverage == "covered":  # its set has been deleted meanwhile
                    row.coverage, row.why = "unknown", target.NO_PACKAGES
                seen.append((one, None))
                continue
            row.not_covered = " ".join(match.not_covered)
            row.unfixed = match.unfixed
            if match.not_covered and row.coverage == "covered":
                row.coverage, row.why = "partial", _why_partial(match)
            if match.kernels and match.kernels.running.unread:
                row.why = f"{changelog.why_unread(match.kernels.running)} {row.why}".strip()
            needs_restart = bool(kept.body.get("services") or kept.body.get("reboot_required"))
            findings = self._with_obstacles(tx, kept, match)
            place = (row.team_id, row.scope, row.name)
            running = (installed.set_id, installed.kernel, installed.kernel_build, installed.stale, needs_restart)
            found = tx.found(("digest", id(findings)), partial(_digest, findings))
            row.outcome = _digest(place, running, installed.kernels_id, installed.booted_at, found)
            seen.append((one, Observation(installed, match, findings, needs_restart)))
        return seen

    def _with_obstacles(self, tx: Tx, kept: PatchStatus, match: Match) -> Mapping[tuple[str, str], Finding]:
        names = {name for verdict in match.verdicts if verdict.findings for name in verdict.component.binaries}
        offered = frozenset(self.supply.offered(tx, kept) if names else ())
        held = self.supply.held(tx, kept, names, self.clock()) if names else {}
        return tx.found(("findings", id(match), offered, *held.items()), lambda: _marked(match, offered, held))


def _why_partial(match: Match) -> str:
    sentences = []
    if foreign := len(match.not_covered) - match.unoffered:
        sentences.append(f"It has {counted(foreign, 'package')} that its distribution has not built.")
    if match.unoffered:
        sentences.append(
            f"It has {counted(match.unoffered, 'package')} that none of its repositories offers, so that the origin is "
            "unknown and no update arrives; check its package sources."
        )
    return " ".join(sentences)


def _marked(match: Match, offered: frozenset[str], held: Mapping[str, str]) -> dict[tuple[str, str], Finding]:
    """Return the findings, with the fixes marked that are held, and that the target's repositories offer or lack."""
    findings = match.findings()
    for key, one in findings.items():
        if one.state not in {"fix_available", "needs_subscription"}:
            continue
        is_offered = not offered.isdisjoint(one.binaries)
        if name := next((name for name in one.binaries if name in held), ""):
            findings[key] = one._replace(state="held", note=f"{name} is held: {held[name]}")
        elif one.state == "needs_subscription" and is_offered:
            findings[key] = one._replace(note=f"{one.note} An update is pending, and may contain the fix.")
        elif one.state == "fix_available" and not is_offered and one.package != changelog.PACKAGE:
            findings[key] = one._replace(note="The target's repositories offered no update at the last update check.")
    return findings


def _digest(*parts: Any) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()


def _record(tx: Tx, seen: Sequence[tuple[_Due, Observation | None]], now: datetime) -> None:
    tx.lock("exposures")
    stored = exposure_store.targets(tx, None, [one.target.row.id for one, _ in seen])
    rows: list[MatchedTarget] = []
    news: dict[str, tuple[MatchedTarget, Observation | None]] = {}
    for one, observation in seen:
        row, old = one.target.row, stored.get(one.target.row.id)
        if (old.basis if old else "") == one.before:
            rows.append(row)
            if not (old and observation and old.outcome == row.outcome):
                news[row.id] = row, observation
    before = defaultdict[str, list[Exposure]](list)
    for exposure in exposure_store.open_on(tx, news):
        before[exposure.target_id].append(exposure)
    exposure_store.put_targets(tx, rows)
    changed = [new for key, pair in news.items() for new in history.changes(*pair, before[key], now)]
    exposure_store.save(tx, history.with_first_deadlines(tx, changed, now))


def _forget(tx: Tx, ids: Sequence[str], now: datetime) -> None:
    tx.lock("exposures")
    exposure_store.save(tx, list(history.of_gone(exposure_store.open_on(tx, ids), now)))
    exposure_store.drop_targets(tx, ids)
