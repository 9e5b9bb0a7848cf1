"""Whether a corrected line may be suggested: it must fit the real commands, and must not be known to be refused."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from nanny_ops.cli.operator.support.hints import everyday_task, typed_line, vocabulary
from nanny_ops.cli.operator.support.hints.typed_line import arguments_of, label_of, options_of
from nanny_ops.cli.terminal.value_format import join_first

#: Maximum number of options in a hint.
MAX_LISTED = 10
#: The arguments that name a guest, where a word such as ``security`` or ``all`` would not be found.
GUEST_ARGUMENTS = frozenset({"TARGET", "GUEST", "TASK", "GUEST|SNAPSHOT"})
#: Words that join the parts of a sentence, and name nothing.
JOINING = frozenset({"until", "for", "on", "from", "to", "in", "and"})
#: By command and option, the option without which the command refuses it.
REQUIRES: dict[tuple[str, ...], str] = {("patch", "list", name): "--packages" for name in ("--since", "--until")}


@dataclass(frozen=True)
class Call:
    """A line, divided into the words that name a command and those that the command gets."""

    path: list[str]
    command: Any
    rest: list[str]


def resolve(root: Any, words: Sequence[str]) -> Call | None:
    """Return the command that a line would run; ``root`` is the context of the program."""
    command = root.command
    path: list[str] = []
    rest = list(words)
    while hasattr(command, "list_commands"):
        if rest and rest[0] in command.list_commands(root):
            path.append(rest.pop(0))
            command = command.get_command(root, path[-1])
        elif hasattr(command, "implied_verb"):
            command = command.commands[command.implied_verb(rest)]
        else:
            return None
    return Call(path, command, rest)


def checked(root: Any, words: Sequence[str]) -> list[str]:
    """Return a line with placeholders for what it lacks; empty if it would be refused even so."""
    call = resolve(root, words)
    if call is None:
        return []
    params = call.command.params
    options = options_of(params)
    line = typed_line.read(call.command, root, call.rest)
    if line.unknown:
        meant = vocabulary.option_for(line.unknown, options)
        if not meant or line.unknown not in call.rest:
            return []
        return checked(root, [*call.path, *(meant if word == line.unknown else word for word in call.rest)])
    arguments = arguments_of(params)
    if line.is_refused or line.extra or _is_refused(arguments, line.arguments):
        return []
    if any(REQUIRES.get((*call.path, name), name) not in line.options for name in line.options):
        return []
    lacking = [label_of(argument) for argument in arguments[len(line.arguments) :] if argument.required]
    for option in params:
        if option.param_type_name == "option" and option.required and option.opts[0] not in line.options:
            lacking += [option.opts[0], option.opts[0].lstrip("-").upper()]
    return [*words, *lacking]


def _is_refused(arguments: Sequence[Any], values: Sequence[str]) -> bool:
    """Return whether a command would refuse its arguments after it has parsed them."""
    if not values:
        return False
    if any("://" in value for value in values):
        return True
    label = label_of(arguments[0])
    if label == "CVE":
        return not vocabulary.is_like_cve(values[0])
    if label not in GUEST_ARGUMENTS:
        return False
    names = values if arguments[0].nargs < 0 else values[:1]
    if not JOINING.isdisjoint(names):
        return True
    return any(name != "GUEST" and (name in vocabulary.VERBS or everyday_task.is_task_word(name)) for name in names)


def usage(path: Sequence[str], command: Any) -> str:
    """Return how a command is called, with the names of its options."""
    labels = [label_of(argument) for argument in arguments_of(command.params) if argument.required]
    return f"Write {typed_line.quoted(*path, *labels)}. {listed_options(command)}"


def listed_options(command: Any) -> str:
    """Return a sentence with the names of a command's options."""
    names = [option.opts[0] for option in command.params if option.param_type_name == "option" and not option.hidden]
    return f"The options are: {join_first(names, MAX_LISTED)}." if names else "This command has no options."
