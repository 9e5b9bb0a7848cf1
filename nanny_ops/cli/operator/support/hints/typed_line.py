"""The words after a command as Typer's parser sorts them, without their conversion and callbacks."""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

import typer

from nanny_ops.cli.terminal.value_format import printable

PROGRAM = "nanny-ops"


@dataclass
class TypedLine:
    """What a command was given; a line that the parser refuses has neither arguments nor options."""

    arguments: list[str] = field(default_factory=list)
    #: The arguments for which the command has no place.
    extra: list[str] = field(default_factory=list)
    #: The first name of each option that was given.
    options: list[str] = field(default_factory=list)
    is_refused: bool = False
    #: The first unknown option, without its ``=VALUE``.
    unknown: str = ""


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


def read(command: Any, ctx: Any, words: Sequence[str]) -> TypedLine:
    """Sort words with the parser of a command."""
    own = command.context_class(command, parent=ctx)  # that of a group would end the options at the first argument
    try:
        values, extra, given = command.make_parser(own).parse_args(list(words))
    except typer.TyperException as error:
        name = getattr(error, "option_name", "")
        return TypedLine(is_refused=True, unknown="" if name in options_of(command.get_params(ctx)) else name)
    placed = [values.get(argument.name) for argument in arguments_of(command.params)]
    arguments = [word for value in placed for word in ([value] if isinstance(value, str) else value or ())]
    return TypedLine([*arguments, *extra], extra, [one.opts[0] for one in given if one.param_type_name == "option"])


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
