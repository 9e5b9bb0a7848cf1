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
    """Return a value as a sentence; a first word with a digit or a hyphen is a name, and keeps its case."""
    if text.partition(" ")[0].rstrip(",:;").isalpha():
        text = text[0].upper() + text[1:]
    return text if not text or text.endswith((".", "!", "?")) else f"{text}."


def sentences(values: Iterable[str]) -> str:
    """Return values as one text, for a released field that holds a single string."""
    return " ".join(sentence(one) for one in values if one)
