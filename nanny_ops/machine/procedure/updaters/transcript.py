"""Read what an updater has printed. These are other people's words, so what is not recognised stays unknown."""

import re
from collections.abc import Sequence
from textwrap import shorten
from typing import NamedTuple

from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.redaction import masked_text
from nanny_ops.protocol.updater import FOLDER

#: Characters that are kept of a line, and of one that a reason quotes.
MAX_LINE, MAX_QUOTE = 2000, 400
#: Lines in which the cause of a failure is looked for, if no error is marked.
LAST_LINES = 10
_ESCAPE = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|[()][0-9A-B])")
#: The frames of a spinner are Braille patterns.
_SPINNER = re.compile(r"^\s*[\u2800-\u28ff]\s*")
#: The marks with which community-scripts, and programs such as Pi-hole, begin an error.
_ERROR = re.compile(r"^\W{0,3}?[✖✗✘❌]\W*|^\[ERROR\]\s*")
_CURRENT = re.compile(
    r"\bno (new )?updates? (is |are )?(available|required|needed)|(?<!not )(?<!packages are )\bup.to.date\b"
    r"|\balready (at|on|running) (the )?(latest|newest)",
    re.IGNORECASE,
)
_PENDING = re.compile(r"(?<!no )(?<!currently no )\b(update|new version) available", re.IGNORECASE)
_SUCCESS = re.compile(r"updated? success", re.IGNORECASE)
#: The lines before and after the breaking changes of community-scripts, and the symbols that begin those between.
_ADVISORY = re.compile(r"Breaking change advisory for ")
_BLOCKED = "Update blocked by a breaking change"
_AFTER_ADVISORY = re.compile(f"{_BLOCKED}|Review the pull request before relying")
_MARKS = re.compile(r"^(?:[^!-~]|- )+")
#: Characters that are quoted of the breaking changes, beside their links.
MAX_ADVISORY = 500


class Cause(NamedTuple):
    """A key of ``WHY_NOT_UPDATED``, with the updater's words and a remedy."""

    why: str
    reason: str


class _Sign(NamedTuple):
    why: str
    words: str
    remedy: str = ""


#: The first sign that any line shows is the cause.
_SIGNS = (
    _Sign("failed", r"nanny-ops: the package \S+ is held", "Release that hold, or hold the application too."),
    _Sign(
        "question",
        r"^nanny-ops: a dialog|executing command read |/dev/tty: no such device|EOFError|[\[(]y(es)?/no?[\])]\W*$",
        "Run it once by hand in the guest.",
    ),
    _Sign("refused", _BLOCKED, "Follow its steps, and run it once by hand in the guest."),
    _Sign("refused", r"under-provisioned", "Give the guest that many cores and that much memory."),
    _Sign("refused", r"storage (is )?(too|dangerously) low", "Free space in the guest, or enlarge its disk."),
    _Sign(
        "refused",
        r"does not match the recommended|(wrong|unsupported) debian version|upgrade your lxc",
        "Upgrade the guest to the release that it asks for.",
    ),
    _Sign(
        "refused",
        r"script is (currently disabled|no longer available)",
        f"Wait for community-scripts, hold the application, or put an updater of your own into {FOLDER}.",
    ),
    _Sign("rate_limit", r"rate limit|error:? 429|too many requests", "The next patch tries again."),
    _Sign(
        "download_failed",
        r"curl: \(\d+\)|^wget: |download failed|failed to (download|fetch)|(cannot|could not|unable to) resolve"
        r"|failure (in name resolution|resolving)|connection failed|unable to (fetch|connect)|\(curl: ",
        "The next patch tries again.",
    ),
)


def lines_of(output: bytes) -> list[str]:
    """Return the lines of an output without colours, and each message of a spinner once."""
    lines: list[str] = []
    for raw in re.split(r"[\r\n]+", output.decode("utf-8", "replace")):
        line = _SPINNER.sub("", _ESCAPE.sub("", raw[:MAX_LINE])).replace("\t", " ").strip()
        if line and lines[-1:] != [line]:
            lines.append(line)
    return [plain(line) for line in lines]


def split_warning(lines: Sequence[str]) -> tuple[str, list[str]]:
    """Return a sentence on the announced breaking changes, and the other lines, which alone tell how the run went."""
    start = next((place for place, line in enumerate(lines) if _ADVISORY.search(line)), len(lines))
    end = next((place for place in range(start, len(lines)) if _AFTER_ADVISORY.search(lines[place])), None)
    if end is None:
        return "", list(lines)
    details, links = [], []
    for line in lines[start + 1 : end]:
        words = masked_text(_MARKS.sub("", line))
        if words.startswith("Review: "):
            links.append(words.removeprefix("Review: "))
        elif not words.startswith(("PR #", "Merged: ")):
            details.append(words if words.endswith((".", ":")) else f"{words}.")
    warning = f'Its updater warns of a breaking change: "{shorten(" ".join(details), MAX_ADVISORY)}"'
    if links:
        warning += f" See {' '.join(links)}"
    return warning[:1024], [*lines[:start], *lines[end:]]


def is_blocked(lines: Sequence[str]) -> bool:
    """Return whether a breaking change has stopped the updater."""
    return any(_BLOCKED in line for line in lines)


def errors(lines: Sequence[str]) -> list[str]:
    """Return the lines that the updater has marked as errors, unless it has reported success after them."""
    found: list[str] = []
    for line in lines:
        if _ERROR.match(line):
            found.append(line)
        elif _SUCCESS.search(line):
            found.clear()
    return found


def cause_in(lines: Sequence[str]) -> Cause | None:
    """Return the known cause that the lines show."""
    lines = _without_banner(lines)
    for sign in _SIGNS:
        pattern = re.compile(sign.words, re.IGNORECASE)
        if found := [line for line in lines if pattern.search(line)]:
            return Cause(sign.why, f"{quote(found[0])} {sign.remedy}")
    return None


def before_its_end(lines: Sequence[str]) -> list[str]:
    """Return the lines that may tell why an updater has failed; a warning is of something that it has got over."""
    marked = errors(lines)
    if not marked:
        return list(lines[-LAST_LINES:])
    return [line for line in lines[lines.index(marked[0]) :] if "[WARN]" not in line]


def after_success(lines: Sequence[str]) -> list[str]:
    """Return the lines after the last report of a success; the updater has got over what came before."""
    later: list[str] = []
    for line in lines:
        if _SUCCESS.search(line):
            later.clear()
        else:
            later.append(line)
    return later


def _without_banner(lines: Sequence[str]) -> list[str]:
    """Drop the two lines on a failed download of the banner, after which ``update`` goes on."""
    kept: list[str] = []
    for line in lines:
        if "/headers/" not in line:
            kept.append(line)
        elif kept and kept[-1].startswith("curl: "):
            kept.pop()
    return kept


def says_current(lines: Sequence[str]) -> bool:
    """Return whether the updater says that there is nothing newer, and not of another part that there is."""
    return any(map(_CURRENT.search, lines)) and not any(map(_PENDING.search, lines))


def last_words(lines: Sequence[str]) -> str:
    """Return the line that says most about its end, as a quotation; empty if it has printed nothing."""
    telling = errors(lines)[:1] or [line for line in lines if _CURRENT.search(line)][-1:] or lines[-1:]
    return quote(telling[0]) if telling else ""


def quote(line: str) -> str:
    """Return a sentence with a line of the updater, without its marks and without secrets."""
    words = re.sub(r"^[^\w/'\"(\[]+", "", masked_text(_ERROR.sub("", line)))
    return f'It said: "{words[:MAX_QUOTE].rstrip(".")}".'
