"""The texts for the suspected and held versions of a target, as its failure history describes them."""

from collections.abc import Collection, Iterable, Sequence

from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import held_text
from nanny_ops.protocol.action import Action, Advice, OfferedAction
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.search import HeldVersion

describe = held_text.describe
#: What a working target gets while versions are held.
OTHERS_CONTINUE = "later patches install all other updates"


def charge(
    version: Version, broken: Sequence[FailureHistory], siblings: Sequence[Version], *, is_stored: bool = False
) -> str:
    """Return the predicate of a sentence on a version, and the targets that it broke or may have broken.

    One that ``is_stored`` with an order has to stay true after a bisection has confirmed or cleared the suspect.
    A proof is about the version and its ``siblings`` as a whole.
    """
    groups = [item.versions.group_of(version) for item in broken]
    if groups and all(len(group) > 1 for group in groups):
        others = join_names([name for name, _ in groups[0] if name != version[0]])
        return f"can only be installed together with {others}, and one of these updates broke {_names(broken)}"
    shared = [one[0] for one in siblings if any(one in item.versions.confirmed for item in broken)]
    together = f", together with {join_names(shared)}" if shared else ""
    if names := _names(item for item in broken if version in item.versions.confirmed):
        return f"broke {names} (confirmed){together}"
    if names := _names(item for item in broken if version in confirmed_by_downgrade(item)):
        return f"broke {names} (confirmed: a downgrade fixed the failure)"
    if broken and all(version in item.versions.refused for item in broken):
        return f"failed to install on {_names(broken)}"
    if broken and all(version in item.downgraded for item in broken):
        return f"was downgraded on {_names(broken)}"
    regressed = [item for item in broken if item.regressions_by(version)]
    if regressed and not any(version in item.accused for item in broken):
        return f"caused a regression on {_names(regressed)}"
    if names := _names(item for item in broken if version not in item.undone or version in item.accused):
        return f"was in a failed patch of {names}" if is_stored else f"is suspected of having broken {names}"
    return f"was rolled back by an admin on {_names(broken)}"


def confirmed_by_downgrade(own: FailureHistory) -> list[Version]:
    """Return the held versions that a search or a single downgrade has confirmed as the cause of a failure."""
    return [version for one in own.regressions if one.confirmed for version in one.held]


def unblamed(own: FailureHistory) -> list[Version]:
    """Return the versions that were rolled back or downgraded, and that no evidence connects with a failure."""
    blamed = {*own.versions.blamed, *own.versions.confirmed, *own.versions.undecided, *confirmed_by_downgrade(own)}
    return [one for one in own.undone if one not in blamed]


def undone(versions: Sequence[Version], downgraded: Collection[Version]) -> list[str]:
    """Return the values for versions that were downgraded, which a schedule does too, or that an admin rolled back."""
    ways = {
        "downgraded": [one for one in versions if one in downgraded],
        "rolled back by an admin": [one for one in versions if one not in downgraded],
    }
    return [f"{describe(some)} ({way})" for way, some in ways.items() if some]


def with_proofs(own: FailureHistory, versions: Iterable[Version]) -> list[HeldVersion]:
    """Return held versions with the evidence against each."""
    return [HeldVersion(name=version[0], version=version[1], proof=own.proof_of(version)) for version in versions]


def held(own: FailureHistory, versions: Collection[Version]) -> list[str]:
    """Return the Held values for versions that the next patch of a target skips."""
    candidates = [one for one in versions if own.versions.row(one).is_undecided]
    return held_text.held([one for one in versions if one not in candidates], candidates)


def is_on_trial(version: Version, broken: Iterable[FailureHistory]) -> bool:
    """Return whether a later run tries a suspect again, so that its hold does not wait for a newer version."""
    return not any(own.keeps(version) for own in broken)


def release_action(versions: Iterable[Version], *options: str) -> OfferedAction:
    """Return the command that releases these versions; a package alone would mean a user's hold of it."""
    labels = [f"{name} {short(number)}" for name, number in versions]
    return Action.RELEASE_HOLD(*labels, *options)


def for_urgent_fix(versions: Iterable[Version]) -> Advice:
    """Return the action if a security update is among the held versions, or waits for them."""
    release = release_action(versions)
    return Advice.of("if the security update cannot wait, adapt the guest to the new version, and run: ", release)


def search_by_hand(named: str) -> Advice:
    """Return the action if several candidates stay held; ``named`` stands for the target in a command."""
    return Advice.of(
        "to find the faulty update, release one held update at a time with ",
        Action.RELEASE_HOLD(),
        ", and run ",
        Action.PATCH(named),
    )


def guess(own: FailureHistory) -> str:
    """Return the Cause value of a broken target; empty if the evidence or a bisection sets a suspect apart."""
    return held_text.cause((source[0] for source in own.guesses), "undecided") if own.is_guessing else ""


def _names(histories: Iterable[FailureHistory]) -> str:
    return join_names(item.name for item in histories)
