"""What an admin does and says between two nights, and how a seed draws such days."""

from dataclasses import dataclass, field
from enum import StrEnum
from random import Random


class Verb(StrEnum):
    """A kind of act."""

    # In Proxmox VE.
    CREATE = "create"
    DESTROY = "destroy"
    CLONE = "clone"
    BACK_UP = "back up"
    #: From the guest's last backup.
    RESTORE = "restore"
    RENAME = "rename"
    #: To the guest's newest snapshot, if it has one.
    ROLL_BACK = "roll back"
    #: Until each agent has read Proxmox VE.
    WAIT = "wait"
    #: Until the daily check for updates has gone through all guests, one on each node at a time.
    AWAIT_CHECKS = "await checks"

    # In nanny-ops.
    PATCH = "patch by hand"
    RENEW_SCHEDULE = "remove the schedule and make it anew"
    EXCLUDE = "exclude"
    #: The library, for this guest.
    HOLD = "hold"
    #: Let the schedule leave out the guest's VMID.
    UNTICK = "untick"
    #: Add the guest's VMID to those that the schedule selects; it then takes no others.
    SELECT = "select"


@dataclass(frozen=True)
class Act:
    """One act. Guests are given by their labels, which no act changes."""

    verb: Verb
    #: A created guest is of this one's kind.
    guest: str = ""
    #: The label of a created guest, a clone, or a copy that is restored beside its original.
    new: str = ""
    #: The guest whose last VMID is taken; empty for a VMID that was never used.
    place: str = ""
    #: The name in Proxmox VE, if that is neither the new label nor the name in the backup.
    name: str = ""
    is_unique: bool = False

    def __repr__(self) -> str:
        details = [f"{key}={value}" for key, value in vars(self).items() if value and key not in ("verb", "guest")]
        return " ".join([self.verb, self.guest, *details]).strip()


@dataclass(frozen=True)
class Day:
    """The day before a night."""

    acts: tuple[Act, ...] = ()
    #: Whether each harmless package gets a new version; from the second day on, one package always does.
    updates_all: bool = False
    #: Whether the daily check for updates falls between the acts and the night.
    is_checked: bool = False


_WORDS = (Verb.EXCLUDE, Verb.HOLD, Verb.HOLD, Verb.UNTICK)
_NAMES = ("blog", "cloud", "media", "vault", "photos", "music", "books", "chat", "crm", "ldap", "maps", "radio")


def draw_days(random: Random, guests: tuple[str, ...], count: int) -> tuple[Day, ...]:
    """Return a day on which the admin speaks of two guests, and further days with one or two changes each."""
    first = [Act(Verb.BACK_UP, guest) for guest in guests]
    first += [Act(random.choice(_WORDS), guest) for guest in random.sample(guests, 2)]
    if random.random() < 0.25:
        first += [Act(Verb.SELECT, guest) for guest in random.sample(guests, 2)]
    days = [Day(tuple(first), is_checked=True)]
    plot = _Plot(random, list(guests), set(guests))
    while len(days) < count:
        acts = [act for _ in range(random.choice((1, 2, 2))) for act in plot.change()]
        days.append(Day(tuple(acts), updates_all=random.random() < 0.3, is_checked=random.random() < 0.5))
    return tuple(days)


@dataclass
class _Plot:
    """Draws acts that are possible after those before them."""

    random: Random
    existing: list[str]
    backed_up: set[str]
    gone: list[str] = field(default_factory=list)
    names: list[str] = field(default_factory=lambda: list(_NAMES))

    def change(self) -> list[Act]:
        """Return the acts of one change."""
        choices = [self._replace, self._move, self._set_back, self._tend] * 2 + [self._add, self._copy]
        if self.gone:
            choices += [self._bring_back] * 3
        acts = self.random.choice(choices)(self.random.choice(self.existing))
        return [*acts, *self._perhaps_wait()]

    def _replace(self, guest: str) -> list[Act]:
        """Give a guest's VMID to a new one, which may have its first name too."""
        acts = [*self._back_up(guest), Act(Verb.DESTROY, guest), *self._perhaps_wait()]
        self.existing.remove(guest)
        self.gone.append(guest)
        other = self.random.choice(self.existing)
        verb, model = self.random.choice(((Verb.CREATE, guest), (Verb.CREATE, other), (Verb.CLONE, other)))
        return [*acts, Act(verb, model, self._new(), place=guest, name=self.random.choice(("", "", guest)))]

    def _move(self, guest: str) -> list[Act]:
        acts = [*self._back_up(guest), Act(Verb.DESTROY, guest), *self._perhaps_wait()]
        return [*acts, self._restore(guest, place=self.random.choice(("", "", guest)))]

    def _bring_back(self, _other: str) -> list[Act]:
        self.existing.append(self.gone.pop())
        return [self._restore(self.existing[-1])]

    def _set_back(self, guest: str) -> list[Act]:
        if self.random.random() < 0.6:
            return [Act(Verb.ROLL_BACK, guest)]
        return [*self._back_up(guest), self._restore(guest, place=guest)]

    def _add(self, guest: str) -> list[Act]:
        return [Act(self.random.choice((Verb.CREATE, Verb.CLONE, Verb.CLONE)), guest, self._new())]

    def _copy(self, guest: str) -> list[Act]:
        """Restore a guest beside itself; the admin may then destroy the original."""
        acts = [*self._back_up(guest), self._restore(guest, new=self._new())]
        if self.random.random() < 0.4:
            self.existing.remove(guest)
            acts += [Act(Verb.WAIT), Act(Verb.DESTROY, guest)]
        return acts

    def _tend(self, guest: str) -> list[Act]:
        verb = self.random.choice((Verb.RENAME, Verb.PATCH, Verb.RENEW_SCHEDULE, self.random.choice(_WORDS)))
        if verb is Verb.RENAME:
            return [Act(verb, guest, name=self.names.pop(0))]
        return [Act(verb) if verb is Verb.RENEW_SCHEDULE else Act(verb, guest)]

    def _restore(self, guest: str, *, new: str = "", place: str = "") -> Act:
        return Act(Verb.RESTORE, guest, new, place, is_unique=self.random.random() < 0.4)

    def _back_up(self, guest: str) -> list[Act]:
        """Make a backup, or rely on an older one."""
        if guest in self.backed_up and self.random.random() < 0.5:
            return []
        self.backed_up.add(guest)
        return [Act(Verb.BACK_UP, guest)]

    def _perhaps_wait(self) -> list[Act]:
        return [Act(Verb.WAIT)] if self.random.random() < 0.4 else []

    def _new(self) -> str:
        self.existing.append(self.names.pop(0))
        return self.existing[-1]
