"""The words for suspect versions, and for what they are charged with."""

import shlex
from collections.abc import Iterable, Sequence

from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.updater import spelled_out


def charge(version: Version, broken: Sequence[FailureHistory]) -> str:
    """Return the predicate of a sentence on a version, and the targets that it has or may have broken."""
    proven = [item for item in broken if version in item.guilty]
    if names := [item.name for item in proven if version not in item.guilty_on_clone]:
        return f"is proven on a clone to have broken {join_names(names)}"
    if proven:
        return f"breaks a clone of {join_names([item.name for item in proven])}, which has no network"
    if names := [item.name for item in broken if version not in item.undone or item.blames(version)]:
        return f"is suspected of having broken {join_names(names)}"
    return f"was rolled back by an admin on {join_names([item.name for item in broken])}"


def how_to_install(target: str) -> str:
    """Return how to release the versions that an admin has undone; ``target`` is a VMID or a host's name."""
    return (
        "'nanny-ops hold remove PACKAGE' releases one. "
        f"To install them all, run: nanny-ops patch {shlex.quote(target)} --include-held '*'"
    )


def proof(guilty: Iterable[Version], *, broke_clone: bool) -> str:
    """Return the sentence on the versions that clones have proven guilty; with ``broke_clone`` only a clone broke."""
    if broke_clone:
        return f"The update to {describe(guilty)} breaks a clone, which has no network."
    return f"The cause is {describe(guilty)}, proven on a clone."


def describe(versions: Iterable[Version]) -> str:
    """Return the first few versions with their packages, and the number of the others."""
    return join_names([f"{spelled_out(name)} {short(version)}" for name, version in versions])
