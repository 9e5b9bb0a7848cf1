"""Commands in sentences, which people copy into a shell."""

import re
import shlex
from collections.abc import Iterable
from textwrap import fill

#: A command in quotes, or after a colon up to the next sentence.
_COMMAND = r"(?<=[Rr]un )'.+?'(?=[ .,;]|$)|'nanny-ops [^']+'|(?<=: )nanny-ops(?: (?![A-Z][a-z])\S+)+"
_WORD = re.compile(rf"(?:{_COMMAND}|\S)+")
_SPECIAL_IN_DOUBLE_QUOTES = frozenset('"$`\\!')


def quote(word: str) -> str:
    """Quote a word for a shell; with double quotes where those do, since single ones enclose the whole command."""
    quoted = shlex.quote(word)
    return f'"{word}"' if quoted != word and _SPECIAL_IN_DOUBLE_QUOTES.isdisjoint(word) else quoted


def join(words: Iterable[str]) -> str:
    """Return a command line that can stand in single quotes."""
    return " ".join(map(quote, words))


def split(text: str) -> list[str]:
    """Return the words between which a line may break; a command is one word."""
    return _WORD.findall(text)


def wrap(text: str, width: int, indent: str = "  ") -> str:
    """Wrap a text between words, but never in a command; ``indent`` is that of the first line."""
    glued = _WORD.sub(lambda word: word[0].replace(" ", "\N{NO-BREAK SPACE}"), text)
    wrapped = fill(
        glued, width, initial_indent=indent, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False
    )
    return wrapped.replace("\N{NO-BREAK SPACE}", " ")
