"""What is wrong with the options and arguments of a command, and what to type instead."""

from collections.abc import Sequence
from typing import Any

from nanny_ops.cli.operator.support.hints import command_hint, vocabulary
from nanny_ops.cli.operator.support.hints.typed_line import TypedLine, arguments_of, options_of, path_of, quoted, shown
from nanny_ops.cli.terminal.value_format import join_first

#: Maximum number of options in a hint.
MAX_LISTED = 10
#: Options that people put before what a command takes as its argument.
NAMING = frozenset({"--guest", "--vmid", "--vm", "--ct", "--id", "--name", "--node", "--package", "--target"})
#: The options that a word too many may be the value of, the most likely first.
FILTERS = ("--guest", "--about", "--name", "--agent")
_BY_NUMBER = {"--guest": "A rollout selects guests with --vmid or --name."}
_BY_URL = (
    "For ntfy, a chat or a webhook, give only a name: the URL is a secret, so it is asked for, or read from "
    "--url-file FILE. For mail, give --mail ADDRESS."
)
_TO_PATCH = "'nanny-ops patch GUEST' installs updates."
#: An argument too many, and any unknown option that resembles none.
ARGUMENT, ANY_OPTION = "ARGUMENT", "--*"
#: By command: what people try with it, and what to type instead.
MISPLACED = {
    "patch now": {
        **dict.fromkeys(("--guest", "--vmid"), "Name guests without an option, as in 'nanny-ops patch 101 102'."),
        **dict.fromkeys(("--careful", "--apply", "--watch"), "It installs carefully and waits; leave the option out."),
        **dict.fromkeys(("--all", "--tag"), "Patch a selection with 'nanny-ops rollout start --careful'."),
    },
    "patch run": {ARGUMENT: "Name a guest with --guest, or leave out 'run', as in 'nanny-ops patch 101'."},
    "rollout start": _BY_NUMBER,
    "rollout plan": _BY_NUMBER,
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


def option_refusal(ctx: Any, line: TypedLine) -> str:
    """Return the refusal of an option that is unknown or lacks its value, with a hint; else empty."""
    options = options_of(ctx.command.get_params(ctx))
    if line.unknown:
        return f"No such option: {shown(line.unknown)}. {_for_option(ctx, line.unknown, options)}"
    # A value may look like an option; only a word too many shows that the value was forgotten.
    if name := line.without_value or (line.before_option if _extra(ctx, line) else ""):
        return f"The option {name} needs a value. {options[name].help or ''}".rstrip()
    return ""


def _extra(ctx: Any, line: TypedLine) -> list[str]:
    arguments = arguments_of(ctx.command.params)
    if any(argument.nargs < 0 for argument in arguments):
        return []
    return line.arguments[len(arguments) :]


def argument_refusal(ctx: Any, line: TypedLine) -> str:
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
        return f"This command does not take '{shown(*extra)}'. {_for_argument(ctx, line, extra, missing)}"
    needed = [argument for argument in arguments if argument.required]
    if len(line.arguments) < len(needed):
        return _for_missing_argument(ctx, needed[len(line.arguments)])
    if missing:
        return f"Missing option '{missing[0].opts[0]}'. {missing[0].help or ''}".rstrip()
    return ""


def before_command(root: Any, name: str) -> str:
    """Return the refusal of an option before the command that the program itself does not have."""
    meant = vocabulary.nearest(name, options_of(root.command.get_params(root)))
    hint = f"Did you mean {meant}?" if meant else f"Put it after the command, as in {quoted('COMMAND', name)}."
    return f"No such option: {shown(name)}. {hint}"


def _advice(ctx: Any, word: str) -> str:
    return MISPLACED.get(" ".join(path_of(ctx)), {}).get(word, "")


def _for_option(ctx: Any, name: str, options: dict[str, Any]) -> str:
    if advice := _advice(ctx, name):
        return advice
    root = ctx.find_root()
    if name == "--version":
        return f"{quoted(name)} prints the version."
    if root is not ctx and name in options_of(root.command.params):
        return f"It goes before the command, as in 'nanny-ops {name} ...'."
    if name in {"--yes", "-y", "--dry-run"} and "--apply" in options:
        return "Without --apply this command changes nothing, and with it, it asks nothing."
    if (opposite := f"--no-{name.lstrip('-')}") in options:
        return f"That is the default, so leave it out; {opposite} switches it off."
    visible = [known for known, option in options.items() if not option.hidden]
    if meant := vocabulary.translated(name, vocabulary.OPTIONS, visible) or vocabulary.nearest(name, visible):
        return f"Did you mean {meant}? {options[meant].help or ''}".rstrip()
    arguments = arguments_of(ctx.command.params)
    if name in NAMING and arguments:
        return f"Give it without an option, as in {quoted(*path_of(ctx), _label(arguments[0]))}."
    if advice := _advice(ctx, ANY_OPTION):
        return advice
    having = [verb for verb, command in _siblings(ctx).items() if name in options_of(command.params)]
    if having:
        return f"Leave it out, or use {quoted(*path_of(ctx.parent), having[0])}, which has it. {_listed(ctx)}"
    return _listed(ctx)


def _listed(ctx: Any) -> str:
    names = [
        option.opts[0] for option in ctx.command.params if option.param_type_name == "option" and not option.hidden
    ]
    return f"The options are: {join_first(names, MAX_LISTED)}." if names else "This command has no options."


def _for_argument(ctx: Any, line: TypedLine, extra: Sequence[str], missing: Sequence[Any]) -> str:
    options = options_of(ctx.command.params)
    if "://" in extra[0] and "--url-file" in options:
        return _BY_URL
    if advice := _advice(ctx, ARGUMENT):
        return advice
    if ctx.info_name in {"now", "show"} and (hint := command_hint.for_verb(ctx.parent, line.arguments)):
        return hint  # these verbs may be left out, so another word in their place arrives as an argument
    begun = [*path_of(ctx), *line.arguments[: -len(extra)]]
    rest = " Keep the other options." if line.options else ""
    if f"--{extra[0]}" in options:  # 'patch list json'
        return f"Did you mean {quoted(*begun, f'--{extra[0]}', *extra[1:])}?{rest}"
    if option := _option_for(ctx, extra[0], missing):
        return f"Did you mean {quoted(*begun, option, ' '.join(extra))}?{rest}"
    arguments = arguments_of(ctx.command.params)
    if arguments:
        one = f"It takes one {_label(arguments[-1])}: run it once for each, or put quotes around a text with spaces."
        return f"{one} {_listed(ctx)}"
    show = _siblings(ctx).get("show")
    if show is not None and arguments_of(show.params):
        return f"Did you mean {quoted(*path_of(ctx.parent), 'show', extra[0])}?"
    return f"Leave it out. {_listed(ctx)}"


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


def _for_missing_argument(ctx: Any, argument: Any) -> str:
    said = f"Missing argument '{_label(argument)}'. {argument.help or ''}".rstrip()
    if "list" in _siblings(ctx) and ctx.info_name not in {"add", "now", "run"}:
        return f"{said} {quoted(*path_of(ctx.parent), 'list')} shows what there is."
    return said


def _siblings(ctx: Any) -> dict[str, Any]:
    """Return the other commands of the same noun; those of the program are not loaded for a hint."""
    commands = getattr(ctx.parent.command, "commands", {}) if ctx.parent else {}
    return {verb: command for verb, command in commands.items() if command is not ctx.command}


def _label(argument: Any) -> str:
    return str(argument.display_name_raw).strip("[].").upper()
