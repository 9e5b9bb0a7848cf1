"""Repeated options and fields: they add up, or are refused where the parser would keep only the last."""

import copy
import re
from collections.abc import Iterable
from typing import Any

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text.arguments import repeated

#: Separators; none of them occurs in a name of a package, guest, tag, pool or node.
_SEPARATORS = re.compile(r"""[\s,;"'\ufeff]+""")


def split_values(given: Iterable[str] | None) -> list[str]:
    """Return the values of a repeatable option; each may be a list, as copied from a spreadsheet or a file."""
    return [word for text in given or () for word in _SEPARATORS.split(text) if word]


def check_options(command: Any, ctx: Any, args: list[str]) -> None:
    """Fail for two values of an option that takes one, and for a flag together with its opposite."""
    if ctx.resilient_parsing:
        return
    single = [param for param in command.params if param.param_type_name == "option" and not param.multiple]
    parser = command.make_parser(ctx)
    for collecting in map(copy.copy, single):
        collecting.multiple = True
        collecting.add_to_parser(parser, ctx)
    given = parser.parse_args(list(args))[0]
    for option in single:
        if refusal := repeated(option.opts[0], given.get(option.name, ())):
            opposed = f"{option.opts[0]} and {''.join(option.secondary_opts[:1])} contradict each other; keep one."
            ctx.fail(opposed if option.is_flag else refusal)


def to_fields(option: str, pairs: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    """Return the NAME=VALUE pairs of a repeatable option. Raises SettingsError for two values of one name."""
    found: dict[str, Any] = {}
    for name, value in pairs:
        if found.setdefault(name, value) != value:
            raise SettingsError(f"{option}: '{name}' is given twice, with different values; keep one.")
    return found
