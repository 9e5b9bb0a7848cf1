"""Split a command line into words and operators, by the subset of shell syntax that has no side effects."""

import re
from dataclasses import dataclass, field

from nanny_ops.errors import CommandRefused

MAX_LENGTH, MAX_WORDS, MAX_PROGRAMS = 8192, 256, 16
_PART = r"""'[^']*'|"(?:[^"\\$`]|\\.|\$(?![\w({\[@*#?!$-]))*"|\\.|\$(?=[\s|]|$)|[^\s'"\\$`|&;<>()]"""
_TOKEN = re.compile(
    r"\s*(?:(?P<comment>#.*)|(?P<operator>\|\||&&|[|;])"
    rf"|(?P<redirect>2>&1|(?:2>|<)\s*/dev/null)(?![^\s|&;])|(?P<input><\s*)?(?P<word>(?:{_PART})+))"
)
_BRACES = re.compile(r"(/[^{}'\"\\]*)\{([^{}'\"\\]*,[^{}'\"\\]*)\}(.*)")
_HINTS = {
    "$`": "Variables and command substitution are not permitted; run the inner command first and use its result.",
    "<>": "Redirection is not permitted, except for 2>&1, 2>/dev/null and < FILE.",
    "&()": "Background jobs and subshells are not permitted; send each command by itself.",
    "'\"\\": "A quotation is not closed, or contains $ or `; use single quotes.",
}


@dataclass(frozen=True)
class Word:
    """An argument without its quotes; ``type`` is the catalogue's name for its value, if it is one."""

    text: str
    #: Whether it has an unquoted wildcard.
    glob: bool = False
    type: str = ""


@dataclass
class Call:
    """The words of a program's call, the operator before it, and its redirection of standard error."""

    operator: str = ""
    words: list[Word] = field(default_factory=list)
    redirect: str = ""


def split(line: str) -> list[Call]:
    """Return the calls of a command line. Raises CommandRefused."""
    line = line.strip()
    if len(line) > MAX_LENGTH or not line.replace("\t", " ").isprintable():
        raise CommandRefused(f"A command must be a single line of at most {MAX_LENGTH} printable characters.")
    calls, position = [Call()], 0
    while position < len(line):
        token = _TOKEN.match(line, position)
        if token is None:
            character = line[position:].lstrip()[0]
            raise CommandRefused(next(hint for characters, hint in _HINTS.items() if character in characters))
        position = token.end()
        if token["operator"]:
            calls.append(Call(token["operator"]))
        elif token["input"]:
            calls.insert(-1, Call(calls[-1].operator, [Word("cat"), _unquote(token["word"])]))
            calls[-1].operator = "|"
        elif token["word"]:
            calls[-1].words += map(_unquote, _expand_braces(token["word"]))
        elif (token["redirect"] or "").startswith("2"):
            calls[-1].redirect = "".join(token["redirect"].split())
    if calls[-1] == Call(";"):
        calls.pop()
    _check_size(calls)
    return calls


def _check_size(calls: list[Call]) -> None:
    if not all(call.words for call in calls):
        raise CommandRefused("The command, or a part of it, is empty.")
    if len(calls) > MAX_PROGRAMS or sum(len(call.words) for call in calls) > MAX_WORDS:
        raise CommandRefused(f"A command may have {MAX_PROGRAMS} programs and {MAX_WORDS} words; split it.")


def _expand_braces(word: str) -> list[str]:
    """Expand the first list in a path such as ``/proc/{stat,uptime}``."""
    match = _BRACES.fullmatch(word)
    return [match[1] + choice + match[3] for choice in match[2].split(",")] if match else [word]


def _unquote(word: str) -> Word:
    parts = re.findall(_PART, word)
    return Word("".join(map(_literal, parts)), glob=any(part in {"*", "?", "["} for part in parts))


def _literal(part: str) -> str:
    if part[0] == '"':
        return re.sub(r'\\([$`"\\])', r"\1", part[1:-1])
    return part[1:-1] if part[0] == "'" else part[-1]
