"""The words after a command, sorted into its options and arguments before the parser sees them."""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from nanny_ops.cli.terminal.value_format import printable

PROGRAM = "nanny-ops"


@dataclass
class TypedLine:
    """What a command was given. Reading ends at the first unknown option, which may or may not have a value."""

    arguments: list[str] = field(default_factory=list)
    #: The names of the known options, as they were typed.
    options: list[str] = field(default_factory=list)
    #: The first unknown option without its ``=VALUE``, and its position among the words.
    unknown: str = ""
    unknown_at: int = 0
    #: An option that needs a value, and is the last word.
    without_value: str = ""
    #: An option that needs a value, and has taken the name of another option for it.
    before_option: str = ""


def options_of(params: Iterable[Any]) -> dict[str, Any]:
    """Return the options among a command's parameters, under each of their names."""
    options = [param for param in params if param.param_type_name == "option"]
    return {name: option for option in options for name in (*option.opts, *option.secondary_opts)}


def arguments_of(params: Iterable[Any]) -> list[Any]:
    """Return the arguments among a command's parameters."""
    return [param for param in params if param.param_type_name == "argument"]


def label_of(argument: Any) -> str:
    """Return the name of an argument as the usage line shows it."""
    return str(argument.display_name_raw).strip("[].").upper()


def read(params: Sequence[Any], words: Sequence[str]) -> TypedLine:
    """Sort words as the parser of a command with these parameters will."""
    options = options_of(params)
    line = TypedLine()
    rest = enumerate(words)
    for position, word in rest:
        if word == "--":
            line.arguments.extend(words[position + 1 :])
            break
        if word == "-" or not word.startswith("-"):
            line.arguments.append(word)
            continue
        name, has_value = _option_in(word, options)
        if name not in options:
            line.unknown = name
            line.unknown_at = position
            break
        line.options.append(name)
        if options[name].is_flag or has_value:
            continue
        following = next(rest, None)
        if following is None:
            line.without_value = name
        elif following[1] in options:
            line.before_option = name
    return line


def _option_in(word: str, options: dict[str, Any]) -> tuple[str, bool]:
    """Return the name of the option in a word, and whether the word has its value too, as in ``-eNAME=VALUE``."""
    name, sign, _ = word.partition("=")
    short = options.get(word[:2])
    if name in options or short is None:
        return name, bool(sign)
    if short.is_flag and not all(f"-{letter}" in options for letter in word[1:]):
        return name, False
    return word[:2], True


def quoted(*words: str) -> str:
    """Return a command line to copy, in quotes. URLs are left out, since those of webhooks are secrets."""
    return f"'{PROGRAM} {shown(*words)}'"


def shown(*words: str) -> str:
    """Return words as a shell takes them, without URLs."""
    return printable(" ".join(_shown(word) for word in words))


def _shown(word: str) -> str:
    if "://" in word:
        return "URL"
    if shlex.quote(word) == word:
        return word
    return f'"{word}"'


def path_of(ctx: Any) -> list[str]:
    """Return the words that lead to the command of a context, without the program."""
    return [] if ctx.parent is None else [*path_of(ctx.parent), ctx.info_name]
