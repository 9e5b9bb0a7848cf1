"""The words for suspect versions, and for what they are charged with."""

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.search import Proof
from nanny_ops.protocol.updater import is_application, spelled_out

_CAUSES: dict[Proof, str] = {
    "guest": "The cause is {}, proven by tests on the guest.",
    "clone": "The cause is {}, proven on a clone.",
    "rehearsal": "The update to {} breaks a clone, which has no network.",
    "installation": "The installation of {} fails.",
    "suspected": "Suspected of having broken it: {}.",
    "undecided": "The cause is not known yet, and may be among these: {}.",
}


def charge(
    version: Version, broken: Sequence[FailureHistory], siblings: Sequence[Version], *, is_stored: bool = False
) -> str:
    """Return the predicate of a sentence on a version, and the targets that it has or may have broken.

    One that ``is_stored`` with an order has to stay true after a try has proven or cleared the suspect. A proof
    is about the version and its ``siblings`` as a whole.
    """
    groups = [item.search.group_of(version) for item in broken if not item.broke_clone]
    if groups and all(len(group) > 1 for group in groups):
        others = join_names([name for name, _ in groups[0] if name != version[0]])
        names = [item.name for item in broken if not item.broke_clone]
        return f"comes only together with {others}, and one of them has broken {join_names(names)}"
    shared = [one[0] for one in siblings if any(one in (*item.guilty, *item.proven_by_tries) for item in broken)]
    together = f", together with {join_names(shared)}" if shared else ""
    proven = [item for item in broken if version in item.guilty]
    if names := [item.name for item in proven if version not in item.guilty_on_clone]:
        return f"is proven on a clone to have broken {join_names(names)}{together}"
    if proven:
        return f"breaks a clone of {join_names([item.name for item in proven])}, which has no network{together}"
    if names := [item.name for item in broken if version in item.search.proven and not item.broke_clone]:
        return f"is proven by tests to have broken {join_names(names)}{together}"
    if broken and all(version in item.refused_here for item in broken):
        return f"has failed to install on {join_names([item.name for item in broken])}"
    if broken and all(version in item.undone and version in item.downgraded for item in broken):
        return f"was downgraded on {join_names([item.name for item in broken])}"
    regressed = [item for item in broken if item.regressions_by(version)]
    if regressed and not any(version in item.accused for item in broken):
        return f"has caused a regression on {join_names([item.name for item in regressed])}"
    if names := [item.name for item in broken if version not in item.undone or version in item.accused]:
        predicate = "was in a failed patch of" if is_stored else "is suspected of having broken"
        return f"{predicate} {join_names(names)}"
    return f"was rolled back by an admin on {join_names([item.name for item in broken])}"


def undone_by_admin(versions: Sequence[Version], downgraded: Collection[Version]) -> str:
    """Return the sentences on versions that an admin has undone, some of them perhaps by a downgrade."""
    ways = {
        "A downgrade has taken back": [one for one in versions if one in downgraded],
        "An admin has rolled back": [one for one in versions if one not in downgraded],
    }
    return " ".join(f"{start} {describe(some)}." for start, some in ways.items() if some)


def until(names: Iterable[str]) -> str:
    """Return for how long the guilty versions of these packages or applications are held back."""
    if all(is_application(name) for name in names):
        return "until there is a newer version, or for two weeks if new versions cannot be looked up"
    return "until there is a newer version"


def outlook(own: FailureHistory) -> str:
    """Return what a working target gets while versions are held back on it."""
    sentence = "It gets all other updates, and a newer version as soon as there is one."
    if any(is_application(name) for name, _ in own.search.held):
        return f"{sentence} An application is tried again after two weeks if new versions cannot be looked up."
    return sentence


def release_command(versions: Iterable[Version], *options: str) -> str:
    """Return the command that releases these versions; a package alone would mean a user's hold of it."""
    labels = [f"{name} {short(number)}" for name, number in versions]
    return shlex.join(["nanny-ops", "hold", "remove", *labels, *options])


def how_to_release(undone: Sequence[Version], option: str, target: str) -> str:
    """Return how to release the versions that an admin has undone; ``option`` is ``--guest`` or ``--host``."""
    command = release_command(undone[:1], option, target)
    if len(undone) == 1:
        return f"To release it, run: {command}"
    return f"Release each like this: {command}"


def proof(guilty: Iterable[Version], *, broke_clone: bool) -> str:
    """Return the sentence on the versions that clones have proven guilty; with ``broke_clone`` only a clone broke."""
    return cause(guilty, "rehearsal" if broke_clone else "clone")


def causes(proofs: Mapping[Version, Proof]) -> Iterator[str]:
    """Yield a sentence for each kind of proof that these versions have, the surest first."""
    for how in _CAUSES:
        if versions := [version for version, its in proofs.items() if its == how]:
            yield cause(versions, how)


def cause(versions: Iterable[Version], how: Proof) -> str:
    """Return the sentence on how sure it is that these versions have broken a target."""
    return _CAUSES[how].format(describe(versions))


def guess(own: FailureHistory) -> str:
    """Return the sentence on the suspects of a broken target; empty if the evidence or a clone sets one apart."""
    if not own.is_guessing:
        return ""
    versions = describe(source[0] for source in own.guesses)
    return f"It is one of these: {versions}." if own.guesses[1:] else f"If an update is the cause, it is {versions}."


def describe(versions: Iterable[Version]) -> str:
    """Return the first few versions with their packages, and the number of the others."""
    return join_names([f"{spelled_out(name)} {short(version)}" for name, version in versions])
