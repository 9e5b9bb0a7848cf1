"""Match a clause of a question against ``intents.toml``, and find unrecognised words."""

import difflib
import re
import tomllib
from collections.abc import Collection
from dataclasses import dataclass, field
from functools import cache, lru_cache
from importlib.resources import files
from typing import Any

from msgspec import convert

#: A name or word; dots, colons and the like count only inside it.
WORD = re.compile(r"[\w*]+(?:[-.:/+][\w*]+|-\*)*")
#: A range of VMIDs.
RANGE = r"\b(\d{3,9})(?: to | through | ?- ?|\.\.)(\d{3,9})\b"
#: The replies to a request for a change that the grammar has not accepted.
REFUSALS = ("change", "exclusion", "undo", "unsupported")
NEGATION = r"no|not|without|never|lack\w*|missing"
_KEYWORD = r"(?<![\\a-z])[a-z]{2,}"
_SUFFIX = re.compile(r"(?:s|es|d|ed|ing|ly|er|est)$")


@dataclass(frozen=True, kw_only=True)
class Intent:
    """An entry of ``intents.toml``."""

    all: list[str]
    unless: str = ""
    tools: list[str] = field(default_factory=list)
    arguments: dict[str, Any] = field(default_factory=dict)
    opposite: str | None = None
    reply: str = ""
    weak: bool = False


_TABLE = tomllib.loads(files(__package__).joinpath("intents.toml").read_text())
REPLIES: dict[str, str] = _TABLE["replies"]
NEAREST: dict[str, str] = _TABLE["nearest"]
INTENTS = convert(_TABLE["intent"], list[Intent])
_PATTERNS = " ".join([*_TABLE["terms"].values(), *_TABLE["flags"], *(text for item in INTENTS for text in item.all)])
#: Words that patterns name in full, and by their beginning.
_KEYWORDS = set(re.findall(_KEYWORD, _PATTERNS + " " + _PATTERNS.replace("s?", "")))
_STEMS = tuple(re.findall(r"(?<![\\a-z])([a-z]{4,})(?:\\w|\[)", _PATTERNS))
#: Words that any question may have, and further words that are no names but are reported if an answer leaves them out.
_FILLERS, _OTHERS = (set(part.split()) for part in files(__package__).joinpath("words.txt").read_text().split("\n\n"))
_KNOWN = _FILLERS | _OTHERS | _KEYWORDS | set(re.findall(_KEYWORD, " ".join(_TABLE["accounted_for"].values())))
_SPELLING_WORDS: list[str] = sorted(
    _KEYWORDS - set(_STEMS) | {"updates", "patches", "security", "backups", "reboot", "quorum", "which", "vulnerable"}
)


@cache
def _compile(pattern: str) -> re.Pattern[str]:
    return re.compile(rf"(?<!\w)(?:{expand(pattern)})(?!\w)")


def expand(pattern: str) -> str:
    """Replace the names of terms by their patterns."""
    return re.sub(r"\{([a-z_]+)\}", lambda found: expand(_TABLE["terms"][found[1]]), pattern)


def search(pattern: str, text: str) -> re.Match[str] | None:
    """Find whole words that match a pattern, which may use the table's terms; an empty one matches nothing."""
    return _compile(pattern).search(text) if pattern else None


def nearest(text: str) -> str:
    """Return the command that comes nearest to a request, if there is one."""
    return next((advice for pattern, advice in NEAREST.items() if search(pattern, text)), "")


def match(text: str) -> Intent | None:
    """Return the first intent of a clause."""
    return next(
        (item for item in INTENTS if all(search(part, text) for part in item.all) and not search(item.unless, text)),
        None,
    )


def arguments(intent: Intent | None, text: str) -> dict[str, Any]:
    """Return the arguments that the words of a clause and its intent imply."""
    found = {
        key: value
        for pattern, values in _TABLE["flags"].items()
        if search(pattern, text)
        for key, value in values.items()
    }
    if intent and intent.opposite is not None and bool(search(intent.opposite, text)) != bool(search(NEGATION, text)):
        found["invert"] = True
    return found | (intent.arguments if intent else {})


def accounted_for(intent: Intent, taken: Collection[str], text: str) -> set[str]:
    """Return the words of a clause that ask for an intent's tools, or for the arguments that these have taken."""
    tools, keys = set(intent.tools), {"*", *intent.tools, *taken}
    patterns = [part for item in INTENTS if tools & set(item.tools) for part in item.all]
    named = set(re.findall(_KEYWORD, " ".join(map(expand, patterns))))
    patterns += [NEGATION, intent.opposite] if intent.opposite is not None else []
    patterns += [flag for flag, values in _TABLE["flags"].items() if values.keys() & keys]
    patterns += [words for names, words in _TABLE["accounted_for"].items() if keys & set(names.split())]
    matched = {word for part in patterns for found in _compile(part).finditer(text) for word in found[0].split()}
    return matched | {word for word in text.split() if _is_among(word, named)}


def is_filler(word: str) -> bool:
    """Return whether a word says nothing about the subject of a question."""
    return _is_among(word, _FILLERS)


def _is_among(word: str, words: Collection[str]) -> bool:
    stem = _SUFFIX.sub("", word)
    return any(form in words for form in (word, stem, f"{stem}e"))


@lru_cache(4096)
def is_known_word(word: str) -> bool:
    """Return whether a lower-case word belongs to the vocabulary of questions."""
    if "-" in word or "/" in word:
        return word == "i/o" or all(is_known_word(part) for part in re.split("[-/]", word))
    return _is_among(word, _KNOWN) or (word.isalpha() and (word.startswith(_STEMS) or match(word) is not None))


@lru_cache(1024)
def correct_spelling(word: str) -> str:
    """Return the keyword of which a word is a misspelling, or the word."""
    if len(word) < 4 or not word.isalpha():
        return word
    for keyword in difflib.get_close_matches(word, _SPELLING_WORDS, 3, 0.8):
        is_alike = len(keyword) > 4 and keyword[0] == word[0] and abs(len(keyword) - len(word)) <= 1
        if sorted(keyword) == sorted(word) or (
            is_alike and difflib.SequenceMatcher(None, keyword, word).ratio() > 0.85
        ):
            return keyword
    return word
