"""Each statement of the product about a guest, with the truth of the moment at which it was made."""

from dataclasses import dataclass, field

from nanny_ops.control.notifications.message import Message
from tests.fakes.night import judge, mailbox, views
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.commands import Commands
from tests.fakes.night.console import Console
from tests.fakes.night.guest import Inside
from tests.fakes.night.saved import published
from tests.fakes.night.views import Statement

#: Seconds for which a guest must have worked, or failed, before a view is expected to know that.
WORKS_FOR, FAILS_FOR = 300, 60


@dataclass(frozen=True)
class Truth:
    """A guest at one moment. While it fails for another reason than an update, it is neither sound nor harmed."""

    is_sound: bool
    is_harmed: bool
    versions: dict[str, str]
    #: By a rollback, a restore or a downgrade.
    has_lost_data: bool


@dataclass(frozen=True)
class Testimony:
    """A statement, and the guest as it was at that moment."""

    statement: Statement
    truth: Truth


@dataclass
class Evidence:
    """All that the admin can learn about a guest from one night."""

    mails: list[Testimony] = field(default_factory=list)
    #: When a mail named it as a problem.
    alerts: list[float] = field(default_factory=list)
    #: ``status`` and its page in the morning; only a guest with a story is looked up.
    morning: list[Testimony] = field(default_factory=list)

    @property
    def all(self) -> list[Testimony]:
        return [*self.mails, *self.morning]


class Witness:
    """Reads each mail when it is sent, and the other views in the morning."""

    def __init__(self, cluster: NightCluster, commands: Commands) -> None:
        self._cluster = cluster
        self._commands = commands
        self._console: Console | None = None
        self._evidence: dict[Inside, Evidence] = {}

    def read(self, mail: Message) -> None:
        for guest in self._cluster.guests.values():
            if mail.type != "digest" and guest.name not in mail.title + mail.body:
                continue
            evidence = self._evidence.setdefault(guest, Evidence())
            if (statement := views.of_mail(mail, guest)) and self._has_own_name(guest):
                evidence.mails.append(self._testimony(statement, guest))
            if mailbox.alarms([mail], guest):
                evidence.alerts.append(guest.stage.seconds())

    async def morning(self) -> dict[Inside, Evidence]:
        """Return the evidence since the last morning."""
        found = {guest: self._evidence.get(guest, Evidence()) for guest in self._cluster.guests.values()}
        self._evidence = {}
        if wanted := [guest for guest in found if _has_story(guest, found[guest]) and self._has_own_name(guest)]:
            console = self._console = self._console or Console(self._commands.plane)
            await console.sign_in()
            overview = await console.call("GET", "overview")
            for guest in wanted:
                guest_id = self._commands.id_of(guest.entry.vmid)
                page = await console.markup(f"/guests/{guest_id}")
                statements = views.of_status(overview, guest, guest_id), views.of_page(page)
                found[guest].morning = [self._testimony(statement, guest) for statement in statements]
        return found

    def _has_own_name(self, guest: Inside) -> bool:
        """A subject and the lists of ``status`` have no VMID, so what they say of namesakes cannot be assigned."""
        return sum(other.name == guest.name for other in self._cluster.guests.values()) == 1

    def _testimony(self, statement: Statement, guest: Inside) -> Testimony:
        now, outage = guest.stage.seconds(), guest.outages[-1] if guest.outages else None
        has_worked = outage is None or (outage.ended is not None and outage.ended <= now - WORKS_FOR)
        has_failed = outage is not None and outage.ended is None and outage.began <= now - FAILS_FOR
        has_fault = guest.has_lost_port_by_itself or guest.disk.unfinished or judge.trouble_of(self._cluster, guest)
        truth = Truth(
            is_sound=has_worked and not (has_fault or guest.has_harm),
            is_harmed=has_failed and guest.has_harm,
            versions={name: published(name, version) for name, version in guest.packages.items()},
            has_lost_data=bool(guest.rollbacks or guest.rejected_at or guest.disk.was_emptied),
        )
        return Testimony(statement, truth)


def _has_story(guest: Inside, evidence: Evidence) -> bool:
    has_record = any(one.statement.fields for one in evidence.mails)
    return has_record or judge.is_damaged(guest) or bool(guest.rollbacks or guest.downgraded_at or guest.disk.pins)
