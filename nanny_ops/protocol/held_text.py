"""The values of the fields Cause and Held: which versions are faulty or suspected, and how long they are held."""

from collections.abc import Iterable, Mapping

from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.search import Proof
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.updater import is_application, spelled_out

#: The name of a package, an image or an application, and its version.
Version = tuple[str, str]
#: How many services or packages a value lists.
NAMED = 5
#: The strongest evidence first.
_CAUSES: dict[Proof, str] = {
    "guest": "{} (confirmed)",
    "clone": "{} (confirmed on a clone)",
    "rehearsal": "{} (broke a clone, which has no network)",
    "installation": "{} (confirmed: the installation failed)",
    "suspected": "{} (suspected)",
    "undecided": "not found yet; candidates: {}",
}


def describe(versions: Iterable[Version]) -> str:
    """Return the first few versions with their packages, and the number of the others."""
    return first_of([f"{spelled_out(name)} {short(version)}".strip() for name, version in versions], NAMED)


def cause(versions: Iterable[Version], proof: Proof) -> str:
    """Return the versions, and how certain it is that they are faulty."""
    return _CAUSES.get(proof, _CAUSES["suspected"]).format(describe(versions))


def causes(proofs: Mapping[Version, Proof]) -> list[str]:
    """Return a value for each kind of evidence that these versions have, the strongest first."""
    groups = {proof: [version for version, own in proofs.items() if own == proof] for proof in _CAUSES}
    return [cause(versions, proof) for proof, versions in groups.items() if versions]


def until(names: Iterable[str]) -> str:
    """Return how long the faulty versions of these packages or applications are held."""
    if all(is_application(name) for name in names):
        return "until a newer version is available, or for two weeks if new versions cannot be looked up"
    return "until a newer version is available"


def held(faulty: Iterable[Version], candidates: Iterable[Version] = ()) -> list[str]:
    """Return a value for each reason of a hold; ``candidates`` are versions of which any may be the faulty one."""
    groups: dict[str, list[Version]] = {}
    for version in faulty:
        groups.setdefault(until([version[0]]), []).append(version)
    groups["until the faulty update is found, or a newer version is available"] = list(candidates)
    return [f"{describe(versions)}, {end}" for end, versions in groups.items() if versions]


def held_by_proof(proofs: Mapping[Version, Proof]) -> list[str]:
    """Return the values for the versions that a run left held."""
    candidates = [version for version, proof in proofs.items() if proof == "undecided"]
    return held([version for version in proofs if version not in candidates], candidates)
