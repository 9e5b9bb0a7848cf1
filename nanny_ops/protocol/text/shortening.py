"""Shorten a text that may quote commands."""

import re

#: A command begins after a space or a bracket, unlike an apostrophe.
_COMMAND = re.compile(r"(?<![^\s(])'[a-z][\w-]* [^']*'")


def shortened(text: str, limit: int) -> str:
    """Return at most ``limit`` characters. A command is whole or left out, since a part may destroy something else."""
    if len(text) <= limit:
        return text
    end = limit - 1
    for command in _COMMAND.finditer(text):
        if command.start() < end < command.end():
            end = command.start()
    return f"{text[:end]}…"
