"""The name that was meant, if a command has found nothing under a name. Completion knows where the names are."""

import difflib
from collections.abc import Iterator
from typing import Any

from nanny_ops.cli.operator.support import completion
from nanny_ops.cli.operator.support.completion import Source
from nanny_ops.cli.operator.support.hints import command_hint, everyday_task
from nanny_ops.cli.operator.support.hints.typed_line import path_of, quoted, shown
from nanny_ops.errors import NotFound

#: Filters by a field of guests, which no list has for itself.
GUEST_FIELDS = {
    "--tag": Source(completion.GUEST.path, ("tags",)),
    "--pool": Source(completion.GUEST.path, ("pool",)),
}
#: Commands whose argument is often a guest or a word of the wish, as in ``schedule skip web1`` or ``report today``.
EASILY_MISREAD = (["schedule", "skip"], ["schedule", "pause"], ["report"])


def with_hint(ctx: Any, error: NotFound) -> str:
    """Return the message of a command that has not found something, with a similar name or the list of all."""
    message = error.message
    if hint := similar(ctx):
        return message if hint in message else f"{message} {hint}"
    if path_of(ctx) == ["node", "patch", "run"] and (hint := command_hint.for_verb(ctx.parent, ctx.params["nodes"])):
        return f"{message} {hint}"  # 'run' may be left out, so another verb arrives as a node
    if path_of(ctx) in EASILY_MISREAD:
        task = everyday_task.find([*path_of(ctx), *map(str, ctx.params.values())])
        return message + (task.advice() if task else "")
    commands = getattr(ctx.parent.command, "commands", {}) if ctx.parent else {}
    if "list" not in commands or error.actions or error.details.get("explained"):  # one command to try is enough
        return message
    return f"{message} {quoted(*path_of(ctx.parent), 'list')} shows what there is."


def similar(ctx: Any) -> str:
    """Return ``Did you mean 'web1'?`` for the first misspelt name on a command line; else empty."""
    for param in ctx.command.params:
        given = ctx.params.get(param.name)
        for typed in given if isinstance(given, list | tuple) else [given]:
            if not isinstance(typed, str) or typed in {"", "all"} or typed.isdecimal():
                continue
            known = {name.lower(): name for source in _sources(ctx, param) for name in _names(source)}
            near = difflib.get_close_matches(typed.lower(), known, n=1)
            if near and known[near[0]] != typed:
                return f"Did you mean '{shown(known[near[0]])}'?"
    return ""


def _sources(ctx: Any, param: Any) -> list[Source]:
    source = completion.source_of(param, path_of(ctx)) or GUEST_FIELDS.get(param.opts[0])
    if source is completion.PATCH:  # a guest stands for its last patch
        return [completion.GUEST]
    return [source] if source else []


def _names(source: Source) -> Iterator[str]:
    """Yield the names in a list. Ids are left out: all of one kind look alike."""
    rows: list[dict[str, Any]] = []
    completion.fetch(source, "", rows)
    for row in rows:
        for key in set(source.names) - {"id", "agent_id"}:
            value = row.get(key) or []
            yield from map(str, value if isinstance(value, list) else [value])
