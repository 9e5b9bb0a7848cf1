"""What was meant by a command that does not exist."""

from collections.abc import Sequence
from typing import Any

from nanny_ops.cli.operator.support.hints import everyday_task, suggestion, vocabulary
from nanny_ops.cli.operator.support.hints.typed_line import (
    PROGRAM,
    arguments_of,
    label_of,
    options_of,
    path_of,
    quoted,
    shown,
)

#: The nouns whose verbs may be commands of their own, as in ``guest reboot web1``.
MACHINES = frozenset({"guest", "node", "updates", "package", "cve"})
#: The nouns that a first argument follows directly, without a verb.
TAKE_A_TARGET = frozenset({"patch", "reboot", "investigate"})
#: Programs whose name people type out of habit, before words that mean the same here.
OTHER_PROGRAMS = frozenset({"sudo", "apt", "apt-get", "apt-mark", "pct", "qm", "systemctl", "git", PROGRAM})
#: Verbs that stay with their noun, although they also stand for commands of their own.
READING = frozenset({"list", "ls", "show", "info", "describe", "status", "search", "find"})
#: Words after ``update`` that name no target.
AFTER_UPDATE = READING | {"watch", "cancel"}


def for_noun(root: Any, words: Sequence[str]) -> str:
    """Return a hint for a line whose first word is no command; ``root`` is the context of the program."""
    if advice := vocabulary.NO_COMMAND.get(words[0].lower()) or _elsewhere(root, words):
        return advice
    own = words[1:] if words[0] in OTHER_PROGRAMS and words[1:] else words
    if hint := _hint(root, _meant(root, own), everyday_task.find(words)):
        return hint
    return f"'{PROGRAM} --help' lists the commands. If it is a guest, try {quoted('guest', 'show', words[0])}."


def _elsewhere(root: Any, words: Sequence[str]) -> str:
    """Return the advice for a verb that a noun lacks, if the noun has another name or comes second."""
    nouns = root.command.list_commands(root)
    for noun, verb in (words[:2], words[1::-1]) if words[1:] else ():
        if advice := vocabulary.ELSEWHERE.get((vocabulary.noun_for(noun, nouns), verb)):
            return advice
    return ""


def _hint(root: Any, meant: Sequence[str], task: everyday_task.Task | None) -> str:
    """Return the corrected line if it is sure; else the examples of the task, or the usage of the meant command."""
    if list(meant) == ["patch", "all"]:
        meant = ["patch", "--all"]
    line = suggestion.checked(root, meant)
    if line and (task is None or task.is_done_by(line)):
        is_rollback = list(line[:2]) == ["snapshot", "rollback"]
        return _ways_back(line) if is_rollback else f"Did you mean {quoted(*line)}?"
    if task is not None:
        return task.advice()
    if call := suggestion.resolve(root, meant):
        return suggestion.usage(call.path, call.command)
    if meant and (verbs := _verbs(root, meant[0])):
        return f"The commands of {quoted(meant[0])} are: {', '.join(verbs)}."
    return ""


def _ways_back(rollback: Sequence[str]) -> str:
    """Return the way back that keeps the data, and then the corrected line of a rollback."""
    guest = next((word for word in rollback[2:3] if not word.startswith(("-", "snapshot-"))), "GUEST")
    return (
        f"\nTo downgrade one update, and keep the data: {quoted('patch', 'downgrade', guest)}"
        f"\nTo roll back a whole guest, and lose its newer data: {quoted(*rollback)}"
    )


def _meant(root: Any, words: Sequence[str]) -> list[str]:
    nouns = root.command.list_commands(root)
    first, *rest = words
    if noun := vocabulary.noun_for(first, nouns):
        return _completed(root, noun, rest)
    second = vocabulary.noun_for(rest[0], nouns) if rest else ""
    if second and (verb := vocabulary.verb_for(first, _verbs(root, second))):  # 'list guests'
        return [second, verb, *rest[1:]]
    if first.lower() == "update" and rest and not rest[0].startswith("-") and rest[0] not in AFTER_UPDATE:
        first = "upgrade"  # without a target it may mean a scan, as in apt
    if command := vocabulary.COMMANDS.get(first.lower()):
        if second in {"", "guest"}:
            return _with_target(root, command, rest[1:] if second else rest)
        if second == "node":
            return _for_node(command, rest[1:])
    if second in TAKE_A_TARGET and first not in vocabulary.VERBS:  # 'web1 patch'
        return [second, first, *rest[1:]]
    if second and first in vocabulary.VERBS:
        return [second]
    return _respelt(root, first, rest)


def _respelt(root: Any, first: str, rest: Sequence[str]) -> list[str]:
    if everyday_task.is_task_word(first):  # a word of its own, and no misspelling of another
        return []
    if noun := vocabulary.nearest(first, root.command.list_commands(root), cutoff=0.7):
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
    if noun == "hold":  # 'pin nginx'
        return [noun, "add", *rest]
    if noun in {"cve", "snapshot", "image"} and not vocabulary.is_like_cve(rest[0]):
        return _with_target(root, (noun, "list"), rest)
    return [noun, *rest]


def _with_target(root: Any, command: Sequence[str], rest: Sequence[str]) -> list[str]:
    """Return a command with what follows it, or with the name of the argument that it needs."""
    call = suggestion.resolve(root, command)
    if call is None:
        return [*command, *rest]
    found = call.command
    arguments = arguments_of(found.params)
    needed = [argument for argument in arguments if argument.required]
    if needed and not rest:
        return [*command, "NAME" if command[0] in {"hold", "schedule", "package"} else "GUEST"]
    takes_name = needed or any(label_of(argument) in suggestion.GUEST_ARGUMENTS for argument in arguments)
    if rest and not rest[0].startswith("-") and not takes_name and "--guest" in options_of(found.params):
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
    if advice := vocabulary.ELSEWHERE.get((" ".join(path), words[0].lower())):
        return advice
    meant = _meant_verb(ctx, words)
    task = everyday_task.beyond(path, words)
    if meant and task is None and not suggestion.checked(ctx.find_root(), meant):
        task = everyday_task.find(meant) if meant != ["patch", "all"] else None
    return _hint(ctx.find_root(), meant, task)


def _meant_verb(ctx: Any, words: Sequence[str]) -> list[str]:
    path = path_of(ctx)
    verbs = ctx.command.list_commands(ctx)
    first, *rest = words
    if meant := _without_filler(ctx, first, rest) or _as_option(ctx, first, rest) or _as_own_command(ctx, first, rest):
        return meant
    if verb := vocabulary.verb_for(first, verbs):
        if verb == "show" and not rest and "list" in verbs:
            verb = "list"
        if verb == "list":
            return _with_target(ctx.find_root(), [*path, verb], rest)
        return [*path, verb, *rest]
    if rest and (verb := vocabulary.verb_for(rest[0], verbs)):  # 'schedule demo pause'
        return [*path, verb, first, *rest[1:]]
    return _as_own_command(ctx, rest[0], [first, *rest[1:]]) if rest else []  # 'guest web1 reboot'


def for_package(ctx: Any, words: Sequence[str]) -> str:
    """Return a hint for ``hold nginx``. It keeps the options, since without them the hold would be for all guests."""
    line = suggestion.checked(ctx.find_root(), ["hold", "add", *words])
    if not line:
        line = ["hold", "add", words[0], "--guest", "GUEST", "--reason", "REASON"]
    alone = quoted("guest", "exclude", "GUEST")
    return f"To hold a package, write: {PROGRAM} {shown(*line)}\nTo exclude a whole guest: {alone}"


def for_options(ctx: Any, words: Sequence[str]) -> str:
    """Return a hint for options in the place of a verb of the noun of a context."""
    verbs = ctx.command.list_commands(ctx)
    named = words[0].lstrip("-")  # 'schedule --list'
    meant = [named, *words[1:]] if named in verbs else ["list", *words]
    if line := suggestion.checked(ctx.find_root(), [*path_of(ctx), *meant]):
        return f"Did you mean {quoted(*line)}?"
    task = everyday_task.find([*path_of(ctx), *words])
    return f"The commands are: {', '.join(ctx.command.list_commands(ctx))}.{task.advice() if task else ''}"


def other_verbs(ctx: Any, words: Sequence[str]) -> str:
    """Return the verbs of the noun of a context, for words that resemble none; the first may be a name."""
    verbs = ctx.command.list_commands(ctx)
    listed = f"The commands are: {', '.join(ctx.command.list_commands(ctx))}."
    verb = next((verb for verb in ("show", "find") if verb in verbs), "")
    if not verb or words[1:] or words[0].lower() in vocabulary.VERBS:
        task = everyday_task.find([*path_of(ctx), *words])
        return listed + (task.advice() if task else "")
    if "list" in verbs and "--guest" in options_of(ctx.command.commands["list"].params):
        return f"{listed} If that is a guest, try {quoted(*path_of(ctx), 'list', '--guest', words[0])}."
    return f"{listed} If that is a name, try {quoted(*path_of(ctx), verb, words[0])}."


def _without_filler(ctx: Any, word: str, rest: Sequence[str]) -> list[str]:
    """Return ``patch web1`` for ``patch guest web1`` and ``patch apply web1``."""
    path = path_of(ctx)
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
    if noun == "cve" and vocabulary.translated(word, vocabulary.VERBS, ctx.command.commands):
        return []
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
