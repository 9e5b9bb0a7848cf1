"""Match the arguments of a call against an entry of the catalogue."""

import re
from collections import deque
from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.diagnosis.catalogue.entry import Entry
from nanny_ops.diagnosis.catalogue.lexer import Word
from nanny_ops.diagnosis.catalogue.value_types import PATH_TYPES, TYPES, match_type
from nanny_ops.errors import CommandRefused

#: Types with further checks, which need the value as a separate word.
_SEPARATE = PATH_TYPES | {"VMID", "HOST", "ENDPOINT", "DOMAIN"}
_RECURSIVE = frozenset({"-r", "-R", "--recursive"})


def match(entry: Entry, arguments: Sequence[Word]) -> list[Word]:
    """Return the arguments to run, each with its type.

    Raises CommandRefused; its detail ``progress`` is higher the closer the arguments are to the entry.
    """
    scan = _Scan(entry, arguments)
    if entry.requires and scan.given.isdisjoint(entry.requires.split()):
        raise CommandRefused(f"{entry.program} needs one of the options {entry.requires}.", progress=-1)
    operands = _typed_operands(entry, scan.operands, len(arguments))
    if entry.program == "grep" and scan.given & _RECURSIVE:
        operands = [replace(word, type="TREE") if word.type == "FILE" else word for word in operands]
        if not any(word.type == "TREE" for word in operands):
            raise CommandRefused("A recursive search needs a directory.", progress=len(arguments) + 1)
    added = [Word(text) for option in map(str.split, entry.defaults) if option[0] not in scan.given for text in option]
    if entry.filter and entry.getopt:  # some of these take an option after an operand, and its value, for file names
        return [*added, *filter(None, scan.words), *operands]
    if entry.operands_first:
        return [*operands, *added, *filter(None, scan.words)]
    remaining = iter(operands)
    return [*added, *(word or next(remaining) for word in scan.words)]


class _Scan:
    """Arguments divided into options and operands; ``words`` has None in the place of each operand."""

    def __init__(self, entry: Entry, arguments: Sequence[Word]) -> None:
        self.words: list[Word | None] = []
        self.operands: list[Word] = []
        self.given: set[str] = set()
        self._entry, self._types, self._rest = entry, entry.option_types, deque(arguments)
        while self._rest:
            self._read(self._rest.popleft())

    def _read(self, word: Word) -> None:
        text = word.text
        name, equals, value = text.partition("=")
        if "--" in self.given or not (text.startswith("-") or text in self._types):
            self.operands.append(word)
            self.words.append(None)
        elif self._types.get(name) == "LISTING":
            self._listing(word)
        elif text in self._types:
            self._option(text)
        elif equals and self._types.get(name) and (name.startswith("--") or not self._entry.getopt):
            self._option(name, value, "=")
        elif "-NUMBER" in self._types and re.fullmatch(r"-[0-9]+", text):
            self._rest.extendleft([Word(text[1:]), Word("-n")])
        elif self._entry.getopt and re.match(r"-[^-]", text):
            self._combined(text)
        else:
            raise self._refusal(f"The option {name[:40]} of {self._entry.program} is not permitted.")

    def _listing(self, option: Word) -> None:
        """Read the words of find's ``-exec``."""
        texts: list[str] = []
        while self._rest and texts[-1:] not in ([";"], ["+"]):
            texts.append(self._rest.popleft().text)
        if option.text != "-exec" or not match_type("LISTING", " ".join(texts)):
            raise self._refusal(f"The option -exec of find takes {TYPES['LISTING'][1]}.")
        self.words += [option, *map(Word, " ".join(texts).split())]

    def _combined(self, text: str) -> None:
        """Read short options such as ``-bn1``."""
        start = len(self.words)
        for index, letter in enumerate(text[1:], 2):
            name = f"-{letter}"
            if name not in self._types:
                raise self._refusal(f"The option {name} of {self._entry.program} is not permitted.")
            position = len(self.words)
            self._option(name, (text[index:] or None) if self._types[name] else None)
            first, current = self.words[start], self.words[position]
            if position > start and first and current and not current.text.startswith("--"):
                self.words[start : position + 1] = [Word(first.text + current.text[1:])]
            if self._types[name]:
                return

    def _option(self, name: str, attached: str | None = None, separator: str = "") -> None:
        self.given.add(name)
        choices, written = self._types[name], self._entry.replace.get(name, name)
        value = Word(attached) if attached is not None else self._rest[0] if self._rest else None
        matched = match_type(choices.removesuffix("?"), value.text) if choices and value else None
        if value is None or matched is None:
            if choices and (attached is not None or not choices.endswith("?")):
                expected = TYPES[choices][1] if choices in TYPES else choices
                raise self._refusal(f"The option {name} of {self._entry.program} takes {expected}.")
            self.words.append(Word(written))
            return
        if attached is None:
            self._rest.popleft()
        if written.startswith("--") and choices.endswith("?"):  # as a separate word, it would be an operand
            self.words.append(Word(f"{written}={value.text}"))
        elif attached is None or matched in _SEPARATE or written != name:
            self.words += [Word(written), Word(value.text, type=matched)]
        else:
            self.words.append(Word(written + separator + attached))

    def _refusal(self, reason: str) -> CommandRefused:
        return CommandRefused(reason, progress=len(self.words))


def _typed_operands(entry: Entry, operands: Sequence[Word], progress: int) -> list[Word]:
    for form in entry.operands:
        if (typed := _match_form(form.split(), operands)) is not None:
            return typed
    excerpt = " ".join(word.text for word in operands)[:120]
    used = dict.fromkeys(re.findall(r"\b[A-Z]+\b", " ".join(entry.operands)))
    legend = "".join(f" {name} is {TYPES[name][1]}." for name in used if name in TYPES)
    problem = f"is not permitted with '{excerpt}'" if operands else "needs an operand"
    raise CommandRefused(f"{entry.program} {problem}.{legend}", progress=progress)


def _match_form(items: Sequence[str], operands: Sequence[Word]) -> list[Word] | None:
    """Match greedily, without backtracking."""
    typed: list[Word] = []
    for item in items:
        start = len(typed)
        for word in operands[start : None if item[-1] in "*+" else start + 1]:
            matched = match_type(item.rstrip("?*+"), word.text)
            if matched is None:
                break
            typed.append(Word(word.text, word.glob and matched in PATH_TYPES, matched))
        if len(typed) == start and item[-1] not in "?*":
            return None
    return typed if len(typed) == len(operands) else None
