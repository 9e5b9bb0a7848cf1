"""The versions that a rollout holds back by itself, because they have broken a target.

A target leaves its own suspects. The others leave a version that is blamed, or in the pools of two targets, unless
some target runs it well. A newer version is never held back.
"""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import failure_history
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.package_pattern import first_match
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.updater import spelled_out


class HeldBack:
    """The failure histories of a team, and what follows from them for each target."""

    def __init__(self, tx: Tx, team_id: str, included: Collection[str] = ()) -> None:
        """Read them; that is one query for a team without any. The packages ``included`` are held back nowhere."""
        self.included = included
        self.histories = failure_history.of_team(tx, team_id)
        broke: dict[Version, list[FailureHistory]] = {}
        for item in self.histories.values():
            for version in (*item.search.blamed, *item.search.pool):
                broke.setdefault(version, []).append(item)
        #: Each suspect, with the targets that it may have broken.
        self.suspects = broke
        shared = {version: items for version, items in broke.items() if items[1:] or version in items[0].search.blamed}
        proven = failure_history.proven(tx, team_id, shared) if shared else set()
        self._shared = {version: items for version, items in shared.items() if version not in proven}
        #: When a version that is held back for all has last broken a target; an older check may not know it.
        self.since: datetime = max((item.broken_at for items in self._shared.values() for item in items), default=EPOCH)

    def of(self, place: Place) -> FailureHistory:
        """Return the failure history of a target; an empty one if it has none."""
        return self.histories.get(place) or FailureHistory()

    def charge(self, version: Version, broken: Iterable[str]) -> str:
        """Return what is said of a version that is held back for the targets with these names."""
        names = list(broken)
        return charge(version, [item for item in self.suspects.get(version, ()) if item.name in names])

    def on(self, place: Place, versions: Iterable[Version]) -> dict[Version, list[str]]:
        """Return those of the versions that a target leaves, each with the names of the targets that it has broken."""
        own = self.of(place)
        held, searched = set(own.search.held), set(own.search.pool)
        return {
            version: [own.name] if version in held else [item.name for item in self._shared[version]]
            for version in versions
            if version in held or (version in self._shared and version not in searched)
            if not first_match(version[0], self.included)
        }


def charge(version: Version, broken: Sequence[FailureHistory]) -> str:
    """Return the predicate of a sentence on a version, and the targets that it has or may have broken."""
    proven = [item for item in broken if version in item.guilty]
    if names := [item.name for item in proven if version not in item.guilty_on_clone]:
        return f"is proven on a clone to have broken {join_names(names)}"
    if proven:
        return f"breaks a clone of {join_names([item.name for item in proven])}, which has no network"
    return f"is suspected of having broken {join_names([item.name for item in broken])}"


def proof(guilty: Iterable[Version], *, broke_clone: bool) -> str:
    """Return the sentence on the versions that clones have proven guilty; with ``broke_clone`` only a clone broke."""
    if broke_clone:
        return f"The update to {describe(guilty)} breaks a clone, which has no network."
    return f"The cause is {describe(guilty)}, proven on a clone."


def describe(versions: Iterable[Version]) -> str:
    """Return the first few versions with their packages, and the number of the others."""
    return join_names([f"{spelled_out(name)} {short(version)}" for name, version in versions])
