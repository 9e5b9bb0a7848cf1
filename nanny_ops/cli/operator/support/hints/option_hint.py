"""Advice from the vocabulary and the everyday tasks for a line that Typer refuses."""

from collections.abc import Sequence
from typing import Any

from nanny_ops.cli.operator.support.hints import command_hint, everyday_task, suggestion, vocabulary
from nanny_ops.cli.operator.support.hints.typed_line import (
    TypedLine,
    arguments_of,
    label_of,
    options_of,
    path_of,
    shown,
)

_BY_URL = (
    "For ntfy, a chat or a webhook, give only a name: the URL is a secret, so it is asked for, or read from "
    "--url-file FILE. For mail, give --mail ADDRESS."
)
_TO_PATCH = "'nanny-ops patch GUEST' installs updates."
_FOR_LATER = (
    "To patch it once at a later time: 'nanny-ops window add once --at 2027-01-31T02:00 --duration 4h', and then "
    "'nanny-ops schedule add once --window once --guest GUEST'."
)
_FOR_A_DATE = (
    "It skips only the next run. To skip a date, add a blackout: 'nanny-ops window change WINDOW --blackout "
    "2027-01-31'. A schedule's own window has its name; 'nanny-ops window list' shows all."
)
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
    "schedule skip": dict.fromkeys((ARGUMENT, ANY_OPTION), _FOR_A_DATE),
    "release-upgrade run": {"--dry-run": "'nanny-ops release-upgrade check GUEST' checks readiness first."},
    "notification add": dict.fromkeys((ARGUMENT, ANY_OPTION, "--url"), _BY_URL),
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


def refusal(ctx: Any, line: TypedLine, words: Sequence[str]) -> str:
    """Return the refusal of an unknown option, or of too many or too few arguments; Typer refuses all else."""
    if line.unknown:
        return f"No such option: {shown(line.unknown)}. {_for_option(ctx, line.unknown, words)}"
    if line.is_refused or any(name.startswith("--help") or name.endswith("-completion") for name in line.options):
        return ""
    if line.extra:  # Typer would repeat a URL, which may be a secret
        return f"This command does not take '{shown(*line.extra)}'. {_for_argument(ctx, line, words)}"
    for argument in arguments_of(ctx.command.params)[len(line.arguments) :]:
        if argument.required:
            return f"Missing argument '{label_of(argument)}'. {argument.help or ''} {_usage(ctx, words)}"
    return ""


def before_command(root: Any, name: str) -> str:
    """Return the refusal of an option before the command that the program itself does not have."""
    meant = vocabulary.nearest(name, options_of(root.command.get_params(root)))
    hint = f"Did you mean {meant}?" if meant else "Put it after the command; 'nanny-ops --help' lists the commands."
    return f"No such option: {shown(name)}. {hint}"


def _advice(ctx: Any, word: str) -> str:
    return MISPLACED.get(" ".join(path_of(ctx)), {}).get(word, "")


def _for_option(ctx: Any, name: str, words: Sequence[str]) -> str:
    if advice := _advice(ctx, name):
        return advice
    options = options_of(ctx.command.get_params(ctx))
    if ctx.parent and name in options_of(ctx.find_root().command.params):
        return f"It goes before the command, as in 'nanny-ops {name} ...'."
    if name in {"--yes", "-y", "--dry-run"} and "--apply" in options:
        return "Without --apply this command changes nothing, and with it, it asks nothing."
    if (opposite := f"--no-{name.lstrip('-')}") in options:
        return f"{name} is the default and takes no value; {opposite} switches it off."
    visible = [known for known, option in options.items() if not option.hidden]
    if meant := vocabulary.option_for(name, visible):
        said = f"Did you mean {meant}? {options[meant].help or ''}".rstrip()
        return said + _examples(ctx, [meant]) if meant == "--exclude" else said  # it is for packages, not guests
    return _advice(ctx, ANY_OPTION) or _usage(ctx, words)


def _for_argument(ctx: Any, line: TypedLine, words: Sequence[str]) -> str:
    if everyday_task.beyond(path_of(ctx), line.arguments) is None and (advice := _advice(ctx, ARGUMENT)):
        return advice
    is_implied = ctx.info_name in {"now", "show"} and hasattr(ctx.parent.command, "implied_verb")
    # Another word in the place of a verb that may be left out arrives as an argument.
    return (command_hint.for_verb(ctx.parent, line.arguments) if is_implied else "") or _usage(ctx, words)


def _usage(ctx: Any, words: Sequence[str]) -> str:
    return suggestion.usage(path_of(ctx), ctx.command) + _examples(ctx, words)


def _examples(ctx: Any, words: Sequence[str]) -> str:
    """Return the examples of the task that a line speaks of; a flag that the command has is no part of the mistake."""
    options = options_of(ctx.command.params)
    doubtful = [word for word in words if word not in options or not options[word].is_flag]
    task = everyday_task.find([*path_of(ctx), *doubtful])
    return task.advice() if task else ""
