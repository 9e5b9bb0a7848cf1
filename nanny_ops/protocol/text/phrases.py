"""Convert between sentences and the values of a result record, which begin in lower case and have no full stop."""

from collections.abc import Iterable

#: First words whose case may change. Any other first word may be the name of a package or a service.
_COMMON_WORDS = frozenset(
    {
        "a",
        "after",
        "an",
        "by",
        "guests",
        "it",
        "its",
        "no",
        "nothing",
        "on",
        "one",
        "page",
        "socket",
        "still",
        "tests",
        "the",
        "there",
        "this",
        "whether",
    }
)
#: Further words with which the project's own values begin. A value with an unlisted word merely keeps its case.
_OWN_WORDS = _COMMON_WORDS | frozenset(
    """
    add all also and another approve are ask at before cancelled changes check choose completed contact continue copy
    correct could custom data do downgrade downgraded each ended excluded failed failing failure faulty find fix for
    free guest has health healthy held if image images in install installed interrupted job keep kept kernel later
    manual missing more needs neither new newer nobody none not old only or other outside packages part partly patch
    patched pinned possibly probe probes put read reboot recheck recovered refused rehearsed reinstall release remove
    removed repair repaired repeat restart restored retried roll rollback rollbacks rolled run running scheduled
    search security see service services set sign since skip skipped snapshot some start stopped suspected suspended
    take test tested that then these to too unchanged undone unhealthy unknown unlock until update updated updates
    upgrade use versions volume wait waiting when while without working you your
    """.split()  # noqa: SIM905
)


def value(text: str) -> str:
    """Return a sentence, such as a message of a node, as a value."""
    text = text.strip()
    if text.partition(" ")[0].lower() in _COMMON_WORDS:
        text = text[0].lower() + text[1:]
    return text if text.endswith("..") else text.removesuffix(".")


def capitalized(text: str) -> str:
    """Return a text that may begin with a name for the beginning of a line."""
    return text[0].upper() + text[1:] if text.partition(" ")[0] in _COMMON_WORDS else text


def sentence(text: str) -> str:
    """Return a value as a sentence; a first word that may be a name keeps its case."""
    if text.partition(" ")[0].rstrip(",:;.") in _OWN_WORDS:
        text = text[0].upper() + text[1:]
    return text if not text or text.endswith((".", "!", "?")) else f"{text}."


def sentences(values: Iterable[str]) -> str:
    """Return values as one text, for a released field that holds a single string."""
    return " ".join(sentence(one) for one in values if one)
