"""Options that several commands take from the fields of one dataclass."""

import inspect
from collections.abc import Callable, Iterable
from dataclasses import fields
from typing import Any, get_type_hints

Command = Callable[..., None]


def from_fields(options: type[Any], names: Iterable[str]) -> Callable[[Command], Command]:
    """Return a decorator that adds these fields to a command as ``**given``, except those that it declares itself."""
    hints = get_type_hints(options, include_extras=True)
    defaults = {field.name: field.default for field in fields(options)}
    shared = [
        inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=defaults[name], annotation=hints[name])
        for name in names
    ]

    def add(command: Command) -> Command:
        declared = inspect.signature(command).parameters
        own = [item for item in declared.values() if item.kind is not item.VAR_KEYWORD]
        added = [item for item in shared if item.name not in declared]
        command.__signature__ = inspect.Signature([*own, *added])  # type: ignore[attr-defined]  # typer reads it
        command.__annotations__ |= {item.name: item.annotation for item in added}
        return command

    return add
