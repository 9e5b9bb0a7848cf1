"""Parse a whole message by ``grammar.txt``, into the facts that its words state."""

import re
from collections.abc import Callable, Sequence
from importlib.resources import files

from nanny_ops.control.assistant.intent import RANGE, WORD

Facts = dict[str, tuple[str, ...]]
#: Given a kind of name and a word, returns what the word names.
LookUp = Callable[[str, str], Sequence[str]]
#: Facts that select targets; after "except" they are recorded as ``not_targets`` and so on.
SELECTORS = ("targets", "nodes", "clusters", "tags", "pools", "os", "kind", "status")
#: Facts that may have several values. Two tags are not among them: a filter would take either, and the words mean both.
_LISTS = frozenset({"targets", "nodes", "os", "packages", "when"})
_TEXT = re.sub(r"(?m)^#.*|\n(?= )", "", files(__package__).joinpath("grammar.txt").read_text())
RULES = {
    name: [tuple(choice.split()) for choice in body.split(" | ")]
    for name, body in re.findall(r"(<\w+>) += (.*)", _TEXT)
}
_SYMBOL = re.compile(r"(?:([a-z_]+)([:=]))?(.*)")
_SPELLINGS = {
    r"\b(do)n['\u2019]?t\b": r"\1 not",
    r"\blet['\u2019]s\b": "lets",
    r"@(guest|node):": r"\1 ",
    r"(?<=\d) (?=[ap]m\b)": "",
    RANGE: r"\1-\2",
}


def split(message: str) -> list[str]:
    """Return the words in lower case; each other character but a space is a word too, so that none is lost."""
    text = " ".join(message.lower().split())
    for pattern, replacement in _SPELLINGS.items():
        text = re.sub(pattern, replacement, text)
    return re.findall(rf"{WORD.pattern}|\S", text)


def parse(words: Sequence[str], look_up: LookUp) -> tuple[list[Facts], int]:
    """Return each reading that consumes all words, and the number of words that the longest attempt consumed."""
    readings: list[Facts] = []
    attempts: list[tuple[tuple[str, ...], int, Facts]] = [(("<message>",), 0, {})]
    furthest = 0
    while attempts:
        symbols, at, facts = attempts.pop()
        furthest, rest = max(furthest, at), symbols[1:]
        if not symbols:
            readings += [facts] if at == len(words) and facts not in readings else []
        elif symbols[0].startswith("?"):
            attempts += [(rest, at, facts), ((symbols[0][1:], *rest), at, facts)]
        elif symbols[0] in RULES:
            attempts += [(choice + rest, at, facts) for choice in RULES[symbols[0]]]
        else:
            key, sign, pattern = _SYMBOL.findall(symbols[0])[0]
            values = [pattern] if sign == "=" else _match(pattern, words[at], look_up) if at < len(words) else []
            if values and (extended := _record(facts, key, values)) is not None:
                attempts.append((rest, at + (sign != "="), extended))
    return readings, furthest


def _match(pattern: str, word: str, look_up: LookUp) -> Sequence[str]:
    return look_up(pattern, word) if pattern.isupper() else [word] if re.fullmatch(pattern, word) else []


def _record(facts: Facts, key: str, values: Sequence[str]) -> Facts | None:
    if not key:
        return facts
    name = f"not_{key}" if "except" in facts and key in SELECTORS else key
    if name in facts and (key not in _LISTS or not set(values).isdisjoint(facts[name])):
        return None
    return facts | {name: (*facts.get(name, ()), *values)}
