"""Find the installed and the newest version in the output of ``NAME.version``, often a program's own."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from nanny_ops.machine.procedure.updaters import transcript
from nanny_ops.protocol.updater import is_same_version

#: Numbers with dots, unless they are part of a word, a time or an address with a port.
_DOTTED = re.compile(r"(?<![A-Za-z\d.])(?<!\d:)[vV]?\d++(?:\.\d++)++(?!:\d)(?:[.+~-]?[A-Za-z\d]++)*")
#: A build number, a date or a hash counts only alone on its line, or after a word that announces it.
_OTHER = r"(?=[\w.+~-]*\d)\w(?:[\w.+~-]*\w)?"
_ANNOUNCED = re.compile(rf"\b(?:version|build|release)[\"':= ]+({_OTHER})", re.IGNORECASE)
_ALONE = re.compile(rf"[\"']?({_OTHER})[\"']?,?")
_NEWEST = re.compile(r"\b(?:latest|newest|available|tag_name)", re.IGNORECASE)
_NOISE = re.compile(r"warning\b|\b(?:warn|error|deprecated|not found)\b|^\W*(?:copyright|licen[sc]e)|^<", re.IGNORECASE)


class Versions(NamedTuple):
    """The versions in an output; ``problem`` quotes a line that should have had one."""

    installed: str = ""
    newest: str = ""
    problem: str = ""


def read(lines: Sequence[str]) -> Versions:
    """Return the first version as the installed one, and the newest if a line is clearly meant as that."""
    lines = [line.lstrip("\N{BYTE ORDER MARK}") for line in lines]
    while lines and not lines[-1]:
        lines.pop()
    if not lines:
        return Versions(problem="printed nothing.")
    if len(lines) == 2 and lines[0] in ("", "null", "unknown") and _ALONE.fullmatch(lines[1]):
        return Versions(problem=_no_version(1, lines[0]))  # the second line is the newest version
    for number, line in enumerate(lines):
        installed, newest = _split(line)
        if not installed:
            continue
        later = lines[number + 1 :]
        if newest:
            # With a line for each part, as of Pi-hole, the first being current says nothing of the others.
            is_other_old = any(old and new and not is_same_version(old, new) for old, new in map(_split, later))
            return Versions(installed, "" if is_other_old and is_same_version(installed, newest) else newest)
        newest = _newest(line.replace(installed, ""), later)
        if later and not newest and later[-1].strip('"').isalpha():  # such as the null of jq
            return Versions(installed, problem=_no_version(len(lines), lines[-1]))
        return Versions(installed, newest)
    return Versions(problem=_no_version(1, lines[0]))


def _newest(first_words: str, later: Sequence[str]) -> str:
    """Return the version that is called the newest, or that the last line has alone or in the words of the first."""
    for line in later:
        of_part, newest = _split(line)
        if newest and not of_part:
            return newest
    last = later[-1] if later else ""
    version = _split(last)[0]
    is_tag = re.search(r"[\s=:]", last) is None
    return version if is_tag or last.replace(version, "") == first_words else ""


def _split(line: str) -> tuple[str, str]:
    """Return the versions of a line before and after a word such as "latest"."""
    if _NOISE.search(line):
        return "", ""
    before, *after = _NEWEST.split(line, maxsplit=1)
    return _version_in(before.strip()), _version_in("".join(after).strip(": "))


def _version_in(text: str) -> str:
    dotted = _DOTTED.search(text)
    other = _ALONE.fullmatch(text) or _ANNOUNCED.search(text)
    if dotted and (other is None or other[1].isdigit() or dotted.start() < other.end()):
        return dotted[0][:64]
    return other[1][:64] if other else ""


def _no_version(number: int, line: str) -> str:
    return f"printed no version in line {number}. {transcript.quote(line)}"
