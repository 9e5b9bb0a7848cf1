"""Verify that what a model gives as evidence stands in the outputs and measures that it was sent.

That shows that a machine has printed it: neither that the line is true, nor that the model's conclusion follows.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from nanny_ops.control.llm.answer import Resolution

#: A section of a request, whose JSON has neither line breaks nor angle brackets.
_SECTION = re.compile(r"^(.+):\n<data>(.*)</data>$", re.MULTILINE)
#: What people ask and what rules conclude or advise proves nothing.
_NO_EVIDENCE = {"question", "conclusion", "suspects", "plan", "never"}
#: Numbers, words and signs. White space, quotation marks and what only separates a name from its value are left out.
_TOKEN = re.compile(r"""\d+(?:\.\d+)+|[^\W_]+|[^\w\s"'`\u2018\u2019\u201c\u201d\\:=,{}\[\]]""")
_ESCAPES = {"\\n": " ", "\\t": " ", "\\u003c": "<", "\\u003e": ">"}
_ELLIPSIS = r"\.{3}|\u2026"
#: A quote within a longer text: in quotation marks, after a label, or before a comment.
_INNER = tuple(map(re.compile, (r'"(.+?)"', r"`(.+?)`", r"(?<!\w)'(.+?)'(?!\w)", r"(?=: (.+))", r"^(.+) (?:\(|- )")))
#: Words and characters below which a quote would stand in almost any output.
MIN_WORDS, MIN_LENGTH = 2, 8


@dataclass(frozen=True)
class _Passage:
    """A text, or the fields of one record; ``command`` is the model's own command that has printed it."""

    text: str
    is_record: bool = False
    command: str = ""

    @cached_property
    def whole(self) -> str:
        return _normal(self.text)

    def has(self, quote: str) -> bool:
        """Return whether a quote stands here: in one piece, as parts of one line, or as fields of the record."""
        wanted = _normal(quote)
        if self.command and wanted in _normal(self.command):  # sed and awk print what they are given
            return False
        if wanted in self.whole:
            return True
        pieces = re.split(f"{_ELLIPSIS}|[,;]" if self.is_record else _ELLIPSIS, quote)
        parts = [part for part in map(_normal, pieces) if part.strip()]
        if not parts or not all(part in self.whole for part in parts):
            return False
        if self.is_record:  # a bare value could be that of another field
            return all(len(part.split()) > 1 for part in parts)
        return any(_in_order(parts, _normal(line)) for line in self.text.splitlines())


def verified(answer: Resolution, sent: Iterable[str], hide: Callable[[str], str] = str) -> Resolution:
    """Return an answer whose evidence stands in the messages ``sent``; the rest of it moves to ``unverified``.

    ``hide`` masks a text as the messages were masked, for a quote that has a value in place of its placeholder.
    """
    sections = {(name, data): None for message in sent for name, data in _SECTION.findall(message)}
    passages = [passage for name, data in sections for passage in _passages(json.loads(data), name)]

    def stands(quote: str) -> bool:
        if len(quote) < MIN_LENGTH or len(re.findall(r"[^\W_]+", quote)) < MIN_WORDS:
            return False
        forms = {form.removesuffix(".") if not form.endswith("...") else form for form in (quote, hide(quote))}
        return any(passage.has(form) for form in forms for passage in passages)

    found = {item: next(filter(stands, _candidates(item)), "") for item in answer.opinion.evidence if item.strip()}
    evidence = list(dict.fromkeys(" ".join(quote.split()) for quote in found.values() if quote))
    unverified = [" ".join(item.split()) for item, quote in found.items() if not quote]
    return replace(answer, opinion=replace(answer.opinion, evidence=evidence, unverified=unverified))


def _candidates(item: str) -> list[str]:
    """Return a piece of evidence, and the quotes in it that are at least half of it, the longest first."""
    item = item.strip()
    inner = [text for pattern in _INNER for text in pattern.findall(item) if 2 * len(text) >= len(item)]
    return [item, *sorted(inner, key=len, reverse=True)]


def _passages(value: Any, name: str) -> Iterator[_Passage]:
    if name in _NO_EVIDENCE:
        return
    if name == "command_results":
        for result in value:
            if result["status"] != "refused":  # a refusal repeats the model's words
                yield _Passage(f"{result.get('output', '')}\n{result.get('error', '')}", command=result["command"])
    elif isinstance(value, dict):
        flat = {key: item for key, item in value.items() if not isinstance(item, dict | list)}
        fields = {key: item for key, item in flat.items() if key not in _NO_EVIDENCE}
        yield _Passage(f"{name} {json.dumps(fields, ensure_ascii=False)}", is_record=True)
        for key, item in value.items():
            yield from _passages(item, key)
    elif isinstance(value, list):
        for item in value:
            yield from _passages(item, name)
    elif isinstance(value, str):
        yield _Passage(value)


def _normal(text: str) -> str:
    """Return the tokens of a text with a space on both sides of each, so that none matches a part of another."""
    for escape, sign in _ESCAPES.items():
        text = text.replace(escape, sign)
    return f" {' '.join(_TOKEN.findall(text.lower()))} "


def _in_order(parts: list[str], line: str) -> bool:
    position = 0
    for part in parts:
        position = line.find(part, position)
        if position < 0:
            return False
        position += len(part) - 1
    return True
