"""Values of a selection that no host or guest has: a misspelt tag selects nothing, and excludes nothing."""

from collections.abc import Callable, Iterable, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import DISTRIBUTION_ALIASES, Candidate
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.plural import counted

#: The fields of a selection, with their noun and the values that a target has.
FIELDS: dict[str, tuple[str, Callable[[Candidate], Iterable[str]]]] = {
    "tags": ("tag", lambda target: target.tags),
    "names": ("name", lambda target: [target.name.lower()]),
    "vmids": ("number", lambda target: [str(target.guest.vmid)] if target.guest else []),
    "pools": ("pool", lambda target: target.pools),
    "nodes": ("node", lambda target: [target.node]),
    "clusters": ("cluster", lambda target: target.cluster),
    "os": ("system", lambda target: target.os),
}
#: Each costs a search for similar words.
MAX_NAMED = 10


def find(tx: Tx, team_id: str, wanted: Select, unwanted: Select, chosen: Sequence[Candidate] = ()) -> list[str]:
    """Return a sentence for each such value; the fleet is read only if the ``chosen`` targets leave a doubt."""
    if not _missing(wanted, chosen) and not _missing(unwanted, chosen):
        return []
    everyone = selection.all_candidates(tx, team_id)
    found = [
        (field, value, verb)
        for select, verb in ((wanted, "selects"), (unwanted, "excludes"))
        for field, value in _missing(select, everyone)
    ]
    more = (
        [f"{counted(len(found) - MAX_NAMED, 'more value matches', 'more values match')} nothing."]
        if len(found) > MAX_NAMED
        else []
    )
    return [_sentence(field, value, verb, everyone) for field, value, verb in found[:MAX_NAMED]] + more


def _missing(select: Select, targets: Sequence[Candidate]) -> list[tuple[str, str]]:
    found = []
    for field in FIELDS:
        if values := [str(value) for value in getattr(select, field)]:
            known = _known(field, targets)
            found += [(field, value) for value in values if not _is_known(field, value, known)]
    return found


def _known(field: str, targets: Sequence[Candidate]) -> set[str]:
    return {value for target in targets for value in FIELDS[field][1](target)}


def _is_known(field: str, value: str, known: set[str]) -> bool:
    word = value.lower() if field in {"tags", "names", "os"} else value
    if field == "os":
        word = DISTRIBUTION_ALIASES.get(word, word)
    return word in known or (field == "names" and any(fnmatchcase(name, word) for name in known))


def _sentence(field: str, value: str, verb: str, everyone: Sequence[Candidate]) -> str:
    similar = [] if field == "vmids" else get_close_matches(value.lower(), sorted(_known(field, everyone)), 1)
    hint = f" Did you mean '{similar[0]}'?" if similar else ""
    return f"No host or guest has the {FIELDS[field][0]} '{value}', so that {verb} nothing.{hint}"
