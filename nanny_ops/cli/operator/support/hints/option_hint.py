"""What is wrong with the options and arguments of a command, and what to type instead."""

import re
from collections.abc import Sequence
from typing import Any

from nanny_ops.cli.operator.support.hints import command_hint, everyday_task, suggestion, vocabulary
from nanny_ops.cli.operator.support.hints.reference_only import SPELLINGS
from nanny_ops.cli.operator.support.hints.typed_line import (
    TypedLine,
    arguments_of,
    label_of,
    options_of,
    path_of,
    quoted,
    shown,
)

#: The options that take a date.
DATES = frozenset({"--until", "--since", "--expires-at"})
#: Words that tell a sentence from a list of guests or packages.
PROSE = frozenset({"it", "is", "the", "a", "because", "breaks", "broke", "broken", "bug", "not", "wait", "we", "too"})
#: Options that people put before what a command takes as its argument.
NAMING = frozenset({"--guest", "--vmid", "--vm", "--ct", "--id", "--name", "--node", "--package", "--target"})
#: The options that a word too many may be the value of, the most likely first.
FILTERS = ("--guest", "--name", "--agent")
_BY_URL = (
    "For ntfy, a chat or a webhook, give only a name: the URL is a secret, so it is asked for, or read from "
    "--url-file FILE. For mail, give --mail ADDRESS."
)
_TO_PATCH = "'nanny-ops patch GUEST' installs updates."
_FOR_LATER = (
    "To patch it once at a later time: 'nanny-ops window add once --at 2027-01-31T02:00 --duration 4h', and then "
    "'nanny-ops schedule add once --window once --guest GUEST'."
)
_DAY = r"\d{4}-\d\d-\d\d"
#: An argument too many, and any unknown option that resembles none.
ARGUMENT, ANY_OPTION = "ARGUMENT", "--*"
#: By command: what people try with it, and what to type instead.
MISPLACED = {
    "patch now": {
        "--vmid": "Name guests without an option, as in 'nanny-ops patch 101 102'.",
        **dict.fromkeys(("--apply", "--watch", "--wait"), "It installs and waits; leave the option out."),
        **dict.fromkeys(("--at", "--when", "--later", "--time"), _FOR_LATER),
    },
    "report": dict.fromkeys(
        ("--last", "--count", "--tail", "-n", "--all", "--previous"),
        "'nanny-ops report --list' lists the reports, and 'nanny-ops report ID' shows one; --last-run is the last run.",
    ),
    "schedule add": {"--cron": "Give the time after the name, as in 'nanny-ops schedule add nightly \"0 2 * * *\"'."},
    "release-upgrade run": {"--dry-run": "'nanny-ops release-upgrade check GUEST' checks readiness first."},
    "notification add": {ANY_OPTION: _BY_URL, "--url": _BY_URL},
    "updates list": {
        **dict.fromkeys(
            (ARGUMENT, "--guest", "--vmid"), "'nanny-ops patch GUEST --dry-run' lists the updates of one guest or host."
        ),
        **dict.fromkeys(("--apply", "--install"), _TO_PATCH),
    },
    "status": dict.fromkeys(
        (ARGUMENT, "--guest", "--vmid"),
        "For one guest, use 'nanny-ops guest show GUEST'; 'nanny-ops patch show GUEST' has its last patch.",
    ),
}


def option_refusal(ctx: Any, line: TypedLine, words: Sequence[str]) -> str:
    """Return the refusal of an option that is unknown or lacks its value, with a hint; else empty."""
    options = options_of(ctx.command.get_params(ctx))
    if line.unknown:
        return f"No such option: {shown(line.unknown)}. {_for_option(ctx, line.unknown, options, words)}"
    # A value may look like an option; only a word too many shows that the value was forgotten.
    if name := line.without_value or (line.before_option if _extra(ctx, line) else ""):
        return f"The option {name} needs a value. {_about(name, options[name])}".rstrip()
    return ""


def _extra(ctx: Any, line: TypedLine) -> list[str]:
    arguments = arguments_of(ctx.command.params)
    if any(argument.nargs < 0 for argument in arguments):
        return []
    return line.arguments[len(arguments) :]


def argument_refusal(ctx: Any, line: TypedLine, words: Sequence[str]) -> str:
    """Return the refusal of a word too many, or of a line without what is required, with a hint; else empty."""
    if any(name.startswith("--help") or name.endswith("-completion") for name in line.options):
        return ""
    params = ctx.command.get_params(ctx)
    options = options_of(params)
    arguments = arguments_of(params)
    extra = _extra(ctx, line)
    typed = [options[name] for name in line.options]
    missing = [param for param in params if param.required and param.param_type_name == "option" and param not in typed]
    if extra:
        if refusal := _for_filler(ctx, line, words):
            return refusal
        return f"This command does not take '{shown(*extra)}'. {_for_argument(ctx, line, words, missing)}"
    needed = [argument for argument in arguments if argument.required]
    if len(line.arguments) < len(needed):
        return _for_missing_argument(ctx, needed[len(line.arguments)], words)
    if missing:
        said = f"Missing option '{missing[0].opts[0]}'. {missing[0].help or ''}".rstrip()
        whole = suggestion.checked(ctx.find_root(), [*path_of(ctx), *words])
        return f"{said} Write {quoted(*whole)}." if whole else said
    return ""


def _for_filler(ctx: Any, line: TypedLine, words: Sequence[str]) -> str:
    """Return the refusal of ``now`` in ``reboot now 104``, where the first word is the surplus one; else empty."""
    first = line.arguments[0]
    if path_of(ctx) != ["reboot"] or "now" not in vocabulary.VERBS.get(first, ()):
        return ""
    if not suggestion.checked(ctx.find_root(), ["reboot", *line.arguments[1:]]):
        return ""
    rest = list(words)
    rest.remove(first)
    return f"This command does not take '{first}'. Did you mean {quoted('reboot', *rest)}?"


def before_command(root: Any, name: str) -> str:
    """Return the refusal of an option before the command that the program itself does not have."""
    meant = vocabulary.nearest(name, options_of(root.command.get_params(root)))
    hint = f"Did you mean {meant}?" if meant else "Put it after the command; 'nanny-ops --help' lists the commands."
    return f"No such option: {shown(name)}. {hint}"


def _advice(ctx: Any, word: str) -> str:
    return MISPLACED.get(" ".join(path_of(ctx)), {}).get(word, "")


def _for_option(ctx: Any, name: str, options: dict[str, Any], words: Sequence[str]) -> str:
    if advice := _advice(ctx, name) or _for_skipped_day(ctx, words):
        return advice
    root = ctx.find_root()
    if name == "--version" and len(words) == 1:
        return f"{quoted(name)} prints the version."
    if root is not ctx and name in options_of(root.command.params):
        return f"It goes before the command, as in 'nanny-ops {name} ...'."
    if name in {"--yes", "-y", "--dry-run"} and "--apply" in options:
        return "Without --apply this command changes nothing, and with it, it asks nothing."
    if (opposite := f"--no-{name.lstrip('-')}") in options:
        return f"{name} is the default and takes no value; {opposite} switches it off."
    visible = [known for known, option in options.items() if not option.hidden and known not in SPELLINGS]
    if meant := vocabulary.option_for(name, visible):
        said = f"Did you mean {meant}? {_about(meant, options[meant])}".rstrip()
        return said + _examples(ctx, [meant]) if meant == "--exclude" else said  # it is for packages, not guests
    arguments = arguments_of(ctx.command.params)
    if name in NAMING and arguments and label_of(arguments[0]) not in {"SCHEDULE", "CVE", "WHICH"}:
        return f"Give it without an option, as in {quoted(*path_of(ctx), label_of(arguments[0]))}."
    if advice := _advice(ctx, ANY_OPTION):
        return advice
    return _listed(ctx) + _examples(ctx, words)


def _for_skipped_day(ctx: Any, words: Sequence[str]) -> str:
    """Return how to leave out the days that were given to ``schedule skip``; empty for any other line."""
    days = re.findall(rf"{_DAY}(?:\.\.{_DAY})?", " ".join(words))
    if path_of(ctx) != ["schedule", "skip"] or not days or any(word.startswith("--until") for word in words):
        return ""
    command = quoted("window", "change", "WINDOW", *(word for day in days for word in ("--blackout", day)))
    return (
        f"It skips only the next run. To skip a date, add a blackout: {command}. "
        "A schedule's own window has its name; 'nanny-ops window list' shows all."
    )


def _about(name: str, option: Any) -> str:
    """Return the help of an option, with the form of a date if it takes one and the help has no example."""
    text = option.help or ""
    if name in DATES and not re.search(r"\d{4}-\d\d", text):
        return f"{text} Write a date as in '{name} 2027-01-31'.".lstrip()
    return text


def _examples(ctx: Any, words: Sequence[str]) -> str:
    """Return the examples of the task that a line speaks of; a flag that the command has is no part of the mistake."""
    options = options_of(ctx.command.params)
    doubtful = [word for word in words if word not in options or not options[word].is_flag]
    task = everyday_task.find([*path_of(ctx), *doubtful])
    return task.advice() if task else ""


def _listed(ctx: Any) -> str:
    return suggestion.listed_options(ctx.command)


def _for_argument(ctx: Any, line: TypedLine, words: Sequence[str], missing: Sequence[Any]) -> str:
    options = options_of(ctx.command.params)
    extra = _extra(ctx, line)
    if "://" in extra[0] and "--url-file" in options:
        return _BY_URL
    if advice := _for_skipped_day(ctx, extra):
        return advice
    task = everyday_task.beyond(path_of(ctx), line.arguments)
    if task is None and (advice := _advice(ctx, ARGUMENT)):
        return advice
    is_implied = ctx.info_name in {"now", "show"} and hasattr(ctx.parent.command, "implied_verb")
    if is_implied and (hint := command_hint.for_verb(ctx.parent, line.arguments)):
        return hint  # another word in the place of a verb that may be left out arrives as an argument
    meant = _with_option(ctx, line, missing)
    if meant and (task is None or meant[-1].startswith("--") or " " in meant[-1]):
        rest = " Keep the other options." if line.options else ""
        return f"Did you mean {quoted(*meant)}?{rest}"
    arguments = arguments_of(ctx.command.params)
    if arguments:
        one = f"It takes one {label_of(arguments[-1])}: run it once for each, or put quotes around a text with spaces."
        return one + (_examples(ctx, words) or f" {_listed(ctx)}")
    if task is None and "show" in _siblings(ctx):
        show = suggestion.checked(ctx.find_root(), [*path_of(ctx.parent), "show", *extra])
        if show:
            return f"Did you mean {quoted(*show)}?"
    return f"Leave it out. {_listed(ctx)}{_examples(ctx, words)}"


def _with_option(ctx: Any, line: TypedLine, missing: Sequence[Any]) -> list[str]:
    """Return the line with its surplus words as an option, or as the value of one; empty if that is not sure."""
    extra = _extra(ctx, line)
    begun = [*path_of(ctx), *line.arguments[: -len(extra)]]
    text = " ".join(extra)
    if f"--{extra[0]}" in options_of(ctx.command.params):  # 'patch list json'
        meant = [*begun, f"--{extra[0]}", *extra[1:]]
    elif option := _option_for(ctx, extra[0], missing):
        is_sentence = len(extra) > 1 and not PROSE.isdisjoint(text.lower().split())
        is_sure = is_sentence if option == "--reason" else len(extra) == 1
        meant = [*begun, option, text] if is_sure else []
    else:
        meant = []
    whole = suggestion.checked(ctx.find_root(), meant)
    return meant if whole and line.options else whole  # what seems to lack may be among the other options


def _option_for(ctx: Any, value: str, missing: Sequence[Any]) -> str:
    """Return the option that a word seems to be the value of; empty if there is none."""
    options = options_of(ctx.command.params)
    wanted: list[str] = []
    if "://" in value:
        wanted.append("--url")
    elif "@" in value:
        wanted += ["--mail", "--email"]
    wanted += [option.opts[0] for option in missing]
    wanted += [name for name, option in options.items() if _offers(ctx, option, value)]
    if not arguments_of(ctx.command.params):
        if not value[-1:].isdecimal():  # unlike the names of most guests
            wanted.append("--package")
        wanted += FILTERS
    elif value[:1].isdecimal() and "-" in value:
        wanted.append("--until")
    return next((name for name in wanted if name in options), "")


def _offers(ctx: Any, option: Any, value: str) -> bool:
    """Return whether a value is one of the choices of an option."""
    if option.is_flag or option.type_descriptor.is_path:
        return False
    return any(item.value == value for item in option.shell_complete(ctx, value))


def _for_missing_argument(ctx: Any, argument: Any, words: Sequence[str]) -> str:
    said = f"Missing argument '{label_of(argument)}'. {argument.help or ''}".rstrip()
    if "list" in _siblings(ctx) and ctx.info_name not in {"add", "now"} and path_of(ctx)[0] != "node":
        return f"{said} {quoted(*path_of(ctx.parent), 'list')} shows what there is."
    task = everyday_task.find([*path_of(ctx), *words])
    if task is not None and ctx.info_name in {"add", "now"}:
        return said + task.advice()
    return f"{said} {suggestion.usage(path_of(ctx), ctx.command)}"


def _siblings(ctx: Any) -> dict[str, Any]:
    """Return the other commands of the same noun; those of the program are not loaded for a hint."""
    commands = getattr(ctx.parent.command, "commands", {}) if ctx.parent else {}
    return {verb: command for verb, command in commands.items() if command is not ctx.command}
