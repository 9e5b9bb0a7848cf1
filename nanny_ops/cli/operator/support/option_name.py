"""Translate field names in API errors to the options that the user typed."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

#: Fields whose option has another name; if there are several, the one that was typed is used.
OPTION_ALIASES: Mapping[str, tuple[str, ...]] = {
    "agent_id": ("--agent", "--host", "AGENT", "HOST"),
    "expires_at": ("--expires-at", "--until"),
    "expires_in": ("--expires-in", "--minutes", "--days"),
    **dict.fromkeys(("exclude_names", "exclude_vmids", "exclude_ranges"), ("--exclude-guest",)),
    **dict.fromkeys(("select_names", "select_vmids", "select_ranges"), ("--guest",)),
    "hooks": ("--pre-hook", "--post-hook"),
    "max_uses": ("--uses",),
    "ranges": ("--from",),
    "team_id": ("--team", "--to"),
    "user_code": ("CODE",),
    "vars": ("--var", "--vars-file"),
    "vmid": ("--guest",),
}
#: A field name within a message, unless it is quoted or part of a path or another word.
FIELD = re.compile(r"(?<![\w'/.-])[a-z]+(?:_[a-z]+)+(?![\w'/.-]*['/\w])")
#: Suffixes of fields that options omit.
ENDS = ("_seconds", "_hours", "_days", "_id", "s")


def with_option_names(message: str, details: Mapping[str, Any], words: Sequence[str], command: Any) -> str:
    """Return a message of the API with options instead of the fields that it names.

    ``words`` are the command line, ``command`` the click command that parses them.
    """
    field = str(details.get("field", ""))
    begins = bool(field) and message.startswith(f"{field}: ")
    if not begins and not FIELD.search(message):
        return message
    known = names(_find_command(command, words), words)
    if begins and (option := _option(field, words, known)):
        last, given = field.rpartition(".")[2], _values(words, option)
        value = f" '{given[int(last)]}'" if last.isdecimal() and int(last) < len(given) else ""
        message = f"{option}{value}: {message[len(field) + 2 :]}"
    message = FIELD.sub(lambda found: _option(found[0], words, known) or found[0], message)
    return re.sub(r"(--[a-z-]+) \(\1\)", r"\1", message)  # some messages name both the option and its field


def _option(field: str, words: Sequence[str], known: Mapping[str, str]) -> str:
    """Return the option for a field, preferring one that was typed; empty where the command has none."""
    fitting = [known[candidate] for candidate in candidates(field) if candidate in known]
    return _typed(fitting, words) or next(iter(fitting), "")


def _typed(options: Sequence[str], words: Sequence[str]) -> str:
    """Return the first of some options that a command line has; empty if it has none."""
    given = {word.partition("=")[0] for word in words}
    return next((option for option in options if option in given), "")


def candidates(field: str) -> Iterator[str]:
    """Yield possible option names for a field such as ``exclude.names.0``, the most exact first."""
    parts = [part for part in field.split(".") if not part.isdecimal()]
    for begin in range(len(parts)):
        rest = parts[begin:]
        yield from OPTION_ALIASES.get("_".join(rest), ())
        name = "_".join(rest)
        yield "--" + name.replace("_", "-")
        yield name.upper()
        for end in ENDS:
            if name.endswith(end):
                yield "--" + name.removesuffix(end).replace("_", "-")
                yield name.removesuffix(end).upper()
    for part in parts[:-1]:
        yield from OPTION_ALIASES.get(part, ())


def names(command: Any, words: Sequence[str] = ()) -> dict[str, str]:
    """Return the lookup names of a command's options and arguments, each with its spelling on the command line."""
    found: dict[str, str] = {}
    for parameter in getattr(command, "params", ()):
        if getattr(parameter, "param_type_name", "") == "argument":
            shown = (parameter.metavar or parameter.name).upper().rstrip(".")
            found |= {shown: shown, str(parameter.name).upper(): shown}
        else:
            found |= {name: _typed(parameter.opts, words) or name for name in parameter.opts}
    return found


def _find_command(command: Any, words: Sequence[str]) -> Any:
    """Return the command that words lead to, through groups."""
    for word in words:
        if hasattr(command, "list_commands") and word in command.list_commands(None):
            command = command.get_command(None, word)
    if hasattr(command, "implied_verb"):  # as in 'patch web1'
        return command.get_command(None, command.implied_verb([]))
    return command


def _values(words: Sequence[str], option: str) -> list[str]:
    """Return what was given to an option, in order."""
    found = []
    for place, word in enumerate(words):
        if word == option and place + 1 < len(words):
            found.append(words[place + 1])
        elif word.startswith(f"{option}="):
            found.append(word.partition("=")[2])
    return found
