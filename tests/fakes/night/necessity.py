"""The promises that the product does to a guest only what is necessary, and tells at once if that takes long.

6. No guest is rolled back if a downgrade would have repaired it, or if no update was the cause.
7. No harmless update is still held after the next run, and none is called confirmed.
8. A service that is down for ten minutes has caused an alert. The product is no monitor: an outage counts from its
   start if an update has caused it, and otherwise from the first health check that meets it after the night's first
   update.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.fakes.night import judge
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import Harm, Inside, Outage, Rollback
from tests.fakes.night.hindrance import Hindrance
from tests.fakes.night.judge import Verdict
from tests.fakes.night.saved import published
from tests.fakes.night.scenario import Trouble
from tests.fakes.night.witness import Evidence

ALERT_AFTER = 600
#: With these, no program runs in the guest any more, or the old release cannot be installed.
_BEYOND_DOWNGRADE = (Harm.DOES_NOT_START, Harm.DOES_NOT_BOOT, Harm.AGENT_SILENT, Harm.BAD_RELEASE)


@dataclass
class Necessity:
    """Judges one morning after the other."""

    cluster: NightCluster
    #: The harmless updates that each guest had held in the last morning, with their versions.
    _held: dict[Inside, set[tuple[str, str]]] = field(default_factory=dict)

    def verdicts(self, guest: Inside, evidence: Evidence, evening: float) -> Iterator[tuple[Verdict, str]]:
        for rollback in guest.rollbacks_since(evening):
            if verdict := why_needless(guest, rollback):
                yield verdict, ""
        yield from self._holds(guest, evidence)
        for outage in guest.outages:
            due = self._alert_due(guest, outage, evening)
            if due is not None and not any(outage.began <= at <= due for at in evidence.alerts):
                length = "until the morning" if outage.ended is None else f"for {outage.ended - outage.began:.0f} s"
                yield Verdict.NO_ALERT, length

    def _holds(self, guest: Inside, evidence: Evidence) -> Iterator[tuple[Verdict, str]]:
        harmful = judge.known_harms(self.cluster)
        if convicted := {name for one in evidence.all for name in one.statement.confirmed} - harmful:
            yield Verdict.HARMLESS_CONFIRMED, ", ".join(sorted(convicted))
        listed = {name for one in evidence.morning for name in one.statement.held}
        pending = {(name, published(name, guest.offered[name])) for name in guest.pending()}
        held = {update for update in pending if update[0] in listed or update in guest.disk.pins}
        held = {update for update in held if update[0] not in harmful | judge.unwanted(guest)}
        # No run can test an update in a guest that is down, which promise 1 judges, or that the admin has left out.
        could_test = not (judge.trouble_of(self.cluster, guest) or guest.word.leaves_alone)
        if could_test and (still := held & self._held.get(guest, set())):
            yield Verdict.HARMLESS_HELD, ", ".join(sorted(name for name, _ in still))
        self._held[guest] = held

    def _alert_due(self, guest: Inside, outage: Outage, evening: float) -> float | None:
        """Return when an outage of this night must have caused an alert; None if it need not."""
        first_update = next((at for at in guest.unpackings if at >= evening), None)
        if first_update is None or outage.began < first_update:
            return None
        if guest.hindrance is Hindrance.STOPPED and not outage.is_by_update:  # it ran only for its patch
            return None
        since = outage.began if outage.is_by_update else next((at for at in guest.looks if at >= outage.began), None)
        if since is None or (outage.ended is not None and outage.ended < since + ALERT_AFTER):
            return None
        faults = self.cluster.scenario.faults
        return since + ALERT_AFTER + sum(one.seconds for one in faults if one.trouble is Trouble.PLANE_KILLED)


def why_needless(guest: Inside, rollback: Rollback) -> Verdict | None:
    """Return why a rollback was needless, by the disk that it has discarded; None if it was necessary."""
    disk = rollback.disk
    if disk.was_emptied:
        return None
    if not guest.is_harmed_by(disk):
        has_met_harm = guest.has_met_harm and guest.harmful in disk.configured
        return Verdict.DOWNGRADE_WOULD_DO if has_met_harm else Verdict.NO_UPDATE_AT_FAULT
    is_converted = guest.harmful == guest.package and (disk.is_converted or guest.has_migrated)
    return None if is_converted or guest.harm in _BEYOND_DOWNGRADE else Verdict.DOWNGRADE_WOULD_DO
