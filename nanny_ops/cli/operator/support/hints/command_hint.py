"""What was meant by a command that does not exist."""

from collections.abc import Sequence
from typing import Any

from nanny_ops.cli.operator.support.hints import vocabulary
from nanny_ops.cli.operator.support.hints.typed_line import PROGRAM, arguments_of, options_of, path_of, quoted

#: The nouns whose verbs may be commands of their own, as in ``guest reboot web1``.
MACHINES = frozenset({"guest", "node", "updates", "package", "cve"})
#: The nouns that a first argument follows directly, without a verb.
TAKE_A_TARGET = frozenset({"patch", "reboot", "investigate"})
#: Verbs that stay with their noun, although they also stand for commands of their own.
READING = frozenset({"list", "ls", "show", "info", "describe", "status", "search", "find"})


def for_noun(root: Any, words: Sequence[str]) -> str:
    """Return a hint for a line whose first word is no command; ``root`` is the context of the program."""
    meant = _meant(root, words)
    if meant:
        return _did_you_mean(meant)
    return f"'{PROGRAM} --help' lists the commands. If it is a guest, try {quoted('guest', 'show', words[0])}."


def _meant(root: Any, words: Sequence[str]) -> list[str]:
    nouns = root.command.list_commands(root)
    first, *rest = words
    if noun := vocabulary.noun_for(first, nouns):
        return _completed(root, noun, rest)
    second = vocabulary.noun_for(rest[0], nouns) if rest else ""
    if second and (verb := vocabulary.verb_for(first, _verbs(root, second))):  # 'list guests'
        return [second, verb, *rest[1:]]
    if command := vocabulary.COMMANDS.get(first.lower()):
        if second in {"", "guest"}:
            return _with_target(root, command, rest[1:] if second else rest)
        if second == "node":
            return _for_node(command, rest[1:])
    if second in TAKE_A_TARGET and first not in vocabulary.VERBS:  # 'web1 patch'
        return [second, first, *rest[1:]]
    if second and first in vocabulary.VERBS:
        return [second] if _verbs(root, second) == [] else [second, "--help"]
    if noun := vocabulary.nearest(first, nouns, cutoff=0.7):
        return _completed(root, noun, rest)
    if near := vocabulary.nearest(first, vocabulary.COMMANDS):
        return _with_target(root, vocabulary.COMMANDS[near], rest)
    return []


def _completed(root: Any, noun: str, rest: Sequence[str]) -> list[str]:
    """Return a noun and what follows, with a verb that the noun has."""
    verbs = _verbs(root, noun)
    if not rest or rest[0].startswith("-"):
        return [noun, "list", *rest] if "list" in verbs else [noun, *rest]
    if verb := vocabulary.verb_for(rest[0], verbs):
        return [noun, verb, *rest[1:]]
    return [noun, *rest]


def _with_target(root: Any, command: Sequence[str], rest: Sequence[str]) -> list[str]:
    """Return a command with what follows it, or with the name of the argument that it needs."""
    found = root.command.get_command(root, command[0])
    verbs = getattr(found, "commands", {})
    found = verbs.get(command[1] if len(command) > 1 else "now", found)
    needed = [argument for argument in arguments_of(found.params) if argument.required]
    if needed and not rest:
        return [*command, "NAME" if command[0] in {"hold", "schedule", "package"} else "GUEST"]
    if rest and not rest[0].startswith("-") and not needed and "--guest" in options_of(found.params):
        return [*command, "--guest", *rest]
    return [*command, *rest]


def _for_node(command: Sequence[str], rest: Sequence[str]) -> list[str]:
    return ["node", "patch", *rest] if command[-1] == "patch" else [*command, *rest]


def _verbs(root: Any, noun: str) -> list[str]:
    group = root.command.get_command(root, noun)
    return list(group.list_commands(root)) if hasattr(group, "list_commands") else []


def for_verb(ctx: Any, words: Sequence[str]) -> str:
    """Return a hint for words that begin with no verb of the noun of a context; empty if they resemble none."""
    path = path_of(ctx)
    verbs = ctx.command.list_commands(ctx)
    first, *rest = words
    if advice := vocabulary.ELSEWHERE.get((" ".join(path), first.lower())):
        return advice
    if meant := _without_filler(ctx, first, rest) or _as_option(ctx, first, rest) or _as_own_command(ctx, first, rest):
        return _did_you_mean(meant)
    if verb := vocabulary.verb_for(first, verbs):
        if verb == "show" and not rest and "list" in verbs:
            verb = "list"
        return _did_you_mean([*path, verb, *rest])
    if rest and (verb := vocabulary.verb_for(rest[0], verbs)):  # 'schedule demo pause'
        return _did_you_mean([*path, verb, first, *rest[1:]])
    if rest and (meant := _as_own_command(ctx, rest[0], [first, *rest[1:]])):  # 'guest web1 reboot'
        return _did_you_mean(meant)
    return ""


def other_verbs(ctx: Any, words: Sequence[str]) -> str:
    """Return the verbs of the noun of a context, for words that resemble none; the first may be a name."""
    verbs = ctx.command.list_commands(ctx)
    listed = f"The commands are: {', '.join(verbs)}."
    verb = next((verb for verb in ("show", "find") if verb in verbs), "")
    if not verb or words[0].lower() in vocabulary.VERBS:
        return listed
    if "list" in verbs and "--guest" in options_of(ctx.command.commands["list"].params):
        return f"{listed} If that is a guest, try {quoted(*path_of(ctx), 'list', '--guest', words[0])}."
    return f"{listed} If that is a name, try {quoted(*path_of(ctx), verb, words[0])}."


def _without_filler(ctx: Any, word: str, rest: Sequence[str]) -> list[str]:
    """Return ``patch web1`` for ``patch guest web1`` and ``patch apply web1``; ``update`` is an alias, no verb."""
    path = path_of(ctx)
    if path == ["update"] and not vocabulary.nearest(word, ctx.command.commands):
        return ["patch", *rest] if vocabulary.noun_for(word, {"guest"}) and rest else ["patch", word, *rest]
    if ctx.info_name not in TAKE_A_TARGET:
        return []
    noun = vocabulary.noun_for(word, {"guest", "node"})
    if noun == "node" and path == ["patch"]:
        return ["node", "patch", *(rest or ["NODE"])]
    if noun or word in {"apply", "install", "start", "update", "upgrade"}:
        return [*path, *(rest or ["NAME"])]
    return []


def _as_option(ctx: Any, word: str, rest: Sequence[str]) -> list[str]:
    """Return ``notification change x --disable`` for ``notification disable x``, if ``change`` has that option."""
    change = ctx.command.commands.get("change")
    if change is None or f"--{word}" not in options_of(change.params):
        return []
    return [*path_of(ctx), "change", *(rest[:1] or ["NAME"]), f"--{word}", *rest[1:]]


def _as_own_command(ctx: Any, word: str, rest: Sequence[str]) -> list[str]:
    """Return ``reboot web1`` for ``guest reboot web1``, and ``snapshot rollback web1`` for ``patch undo web1``."""
    root = ctx.find_root()
    if root is ctx or word in READING:
        return []
    noun = ctx.info_name
    command = vocabulary.COMMANDS.get("upgrade" if word == "update" and noun != "cve" else word, ())
    if noun not in MACHINES:
        is_rollback = noun == "patch" and command[-1:] == ("rollback",)
        return _with_target(root, command, rest) if is_rollback else []
    if command:
        return _for_node(command, rest) if noun == "node" else _with_target(root, command, rest)
    other = vocabulary.noun_for(word, root.command.list_commands(root))
    if other in {"", noun}:
        return []
    if other not in TAKE_A_TARGET and "list" in _verbs(root, other):
        return _with_target(root, (other, "list"), rest)
    return _with_target(root, (other,), rest)


def _did_you_mean(words: Sequence[str]) -> str:
    if list(words) == ["patch", "all"]:
        words = ["rollout", "start", "--all", "--careful", "--watch"]
    return f"Did you mean {quoted(*words)}?"
