"""Shared by all commands of ``nanny-ops``: short help, ``--wide`` beside ``--json``, hints for mistakes."""

import copy
import re
import textwrap
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import Any

import typer
from typer.core import TyperCommand, TyperGroup

from nanny_ops.cli.operator.support import completion, ignored_option, repetition
from nanny_ops.cli.operator.support.duration import Duration
from nanny_ops.cli.operator.support.hints import command_hint, name_hint, option_hint, typed_line
from nanny_ops.cli.terminal.losses import IS_DRY_RUN, IS_QUIET
from nanny_ops.cli.terminal.table import VIEW, View, warn
from nanny_ops.errors import NotFound, SettingsError

#: Lines of a default terminal; groups of options that do not fit are listed by name only.
SCREEN = 24
WIDE, HELP_ALL, DRY_RUN = "--wide", "--help-all", "--dry-run"
#: Options that choose how rows are shown, not which.
DISPLAY_OPTIONS = frozenset({"as_json", "limit", "watch", "every", "local", "wide"})
#: Flags that widen a list, by their names on the command line.
WIDENING_OPTIONS = frozenset({"--all", "--gone"})
#: Options that narrow down what a command applies to; without them it applies to more.
NARROWING_OPTIONS = frozenset(
    {"--agent", "--cluster", "--guest", "--host", "--kind", "--node", "--os", "--pool", "--tag", "--updates"}
)
#: What a list contains, if that is not the plural of its noun.
PLURALS = {
    "nanny-ops undo": "saved copies",
    "nanny-ops cve accepted": "accepted risks",
    "nanny-ops hold proposals": "proposals",
    "nanny-ops audit list": "entries",
    "nanny-ops chat list": "conversations",
    "nanny-ops event list": "events",
    "nanny-ops finding list": "problems",
    "nanny-ops node patch list": "maintenances",
    "nanny-ops patch list": "patch tasks",
    "nanny-ops schedule runs": "runs",
    "nanny-ops play list": "reports of plays",
    "nanny-ops playbook runs": "runs",
    "nanny-ops script list": "scripts",
    "nanny-ops supply list": "supply options",
    "nanny-ops task list": "failed Proxmox VE tasks",
    "nanny-ops task history": "tasks",
    "nanny-ops team members": "members",
    "nanny-ops updates list": "hosts or guests",
}
#: What an empty list adds, if its user may have meant another list.
OTHER_LISTS = {"nanny-ops task list": "'nanny-ops task history' lists the tasks of nanny-ops, such as patches."}
#: The key of ``ctx.meta`` for all words after the name of the running command.
WORDS = "typed_words"
#: The key of ``ctx.meta`` for the arguments of the running command, as they were typed.
ARGUMENTS = "arguments"
YES = ("--yes", "-y")
#: The parameters of a command, by their heading in its help.
Groups = dict[str, list[Any]]


class Noun(typer.Typer):
    """The commands of a noun."""

    def __init__(self, help: str = "", **given: Any) -> None:  # noqa: A002  typer's name
        """Initialize with the help text of the noun."""
        super().__init__(
            help=help or None, **{"cls": NounGroup, "no_args_is_help": True, "add_completion": False, **given}
        )

    def command(self, name: str | None = None, **given: Any) -> Callable[[Any], Any]:
        """Register a function as a command."""
        return super().command(name, **{"cls": NounCommand, **given})


class NounGroup(TyperGroup):
    """Several commands: each with one line of help."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the options before the command; none loses a value."""
        if args[:1] in (["-h"], ["help"]):
            args = [*args[1:], "--help"]
        if args and not ctx.resilient_parsing:
            self.check_command(ctx, args)
        repetition.check_options(self, ctx, args)
        return super().parse_args(ctx, args)

    def check_command(self, ctx: Any, args: list[str]) -> None:
        """Fail with a hint unless the line begins with one of the commands, or with an option of the group."""
        first = args[0]
        verbs = self.list_commands(ctx)
        if first in verbs or first in self.commands or first in typed_line.options_of(self.get_params(ctx)):
            return
        if first.startswith("-"):
            ctx.fail(f"Options follow a command. {command_hint.for_options(ctx, args)}")
        hint = command_hint.for_verb(ctx, args) or command_hint.other_verbs(ctx, args)
        ctx.fail(f"No such command '{typed_line.shown(first)}'. {hint}")

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Write the help in plain text."""
        self.format_usage(ctx, formatter)
        self.format_help_text(ctx, formatter)
        self.format_commands(ctx, formatter)
        _write_section(self.get_params(ctx), ctx, formatter, "Options")


def with_default(
    verb: str,
    *,
    before_argument: str = "",
    argument: str = r".*\d",
    are_names: Callable[[typed_line.TypedLine], bool] = lambda _line: False,
) -> type[NounGroup]:
    """Return a group whose verb may be left out: ``patch 107`` is ``patch now 107``.

    ``before_argument`` is the verb in its place where the first word is no option and matches ``argument``; by default
    it must have a digit, as an ID has. ``are_names`` says whether a line is for ``verb`` although its first word is
    another verb too.
    """

    class DefaultVerb(NounGroup):
        def implied_verb(self, args: list[str]) -> str:
            """Return the verb of a line that begins with none."""
            is_argument = bool(args) and re.match(f"(?!-){argument}", args[0])
            return before_argument if before_argument and is_argument else verb

        def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
            is_for_group = args[0] in {"--help", "-h", *self.commands} if args else self.no_args_is_help
            is_for_group = is_for_group and (
                ctx.resilient_parsing or not are_names(typed_line.read(self.commands[verb], ctx, args))
            )
            if is_for_group or (ctx.resilient_parsing and not args):  # completion offers the verbs
                return super().parse_args(ctx, args)
            chosen = self.implied_verb(args)
            if args and not ctx.resilient_parsing and not typed_line.arguments_of(self.commands[chosen].params):
                _check_verb(ctx, args)
            return super().parse_args(ctx, [chosen, *args])

        def shell_complete(self, ctx: Any, incomplete: str) -> list[Any]:
            """Also offer the options and the argument of the verb that may be left out."""
            found = [*_first_words(self.commands[verb], ctx, incomplete), *super().shell_complete(ctx, incomplete)]
            return list({item.value: item for item in found}.values())

        def format_help(self, ctx: Any, formatter: Any) -> None:
            """Write the options of the verb that may be left out, and then the commands.

            If both do not fit, the options go first only for a verb with an argument, as in ``patch GUEST``.
            """
            page, arguments = _default_verb_page(self, self.commands[verb], ctx, formatter)
            whole = copy.deepcopy(page)
            self.format_commands(ctx, whole)
            if whole.getvalue().count("\n") <= SCREEN:
                formatter.buffer = whole.buffer
            elif arguments:
                formatter.buffer = [*page.buffer, f"\nCommands: {' '.join(self.list_commands(ctx))}\n"]
            else:
                super().format_help(ctx, formatter)

    return DefaultVerb


def _default_verb_page(group: NounGroup, command: Any, ctx: Any, formatter: Any) -> tuple[Any, str]:
    """Return the help of a group without its commands, and the arguments of the verb that may be left out."""
    page, groups = copy.deepcopy(formatter), _groups(command.get_params(ctx))
    arguments = "".join(f" {entry(param, ctx)[0]}" for param in groups.pop("Arguments", ()))
    page.write_usage(ctx.command_path, f"[OPTIONS]{arguments}")
    page.write_usage(ctx.command_path, "COMMAND [ARGS]...", prefix="   or: ")
    group.format_help_text(ctx, page)
    _write_section(groups.pop("Options"), ctx, page, "Options")
    named = copy.deepcopy(page)
    _write_names(groups, named)
    if groups and named.getvalue().count("\n") <= SCREEN - 2:  # the commands need two lines
        page = named
    return page, arguments


def _first_words(command: Any, ctx: Any, incomplete: str) -> list[Any]:
    """Return the completions of the first word after a command."""
    arguments = typed_line.arguments_of(command.get_params(ctx))
    if arguments and not incomplete.startswith("-"):
        return completion.of_parameter(arguments[0], ctx, incomplete)
    return list(command.shell_complete(ctx, incomplete))


def _check_verb(ctx: Any, args: list[str]) -> None:
    """Fail with a hint for a first word that resembles a verb, where it cannot be a name."""
    if not args[0].startswith("-") and (hint := command_hint.for_verb(ctx, args)):
        ctx.fail(f"No such command '{typed_line.shown(args[0])}'. {hint}")


class NounCommand(TyperCommand):
    """One command."""

    def __init__(self, name: str | None, *, params: list[Any] | None = None, **given: Any) -> None:
        """Initialize from typer's parameters, and add the common options."""
        params = list(params or [])
        if shown := next((param for param in params if "--json" in param.opts), None):
            text = "Show every column, one line per row."
            params.insert(params.index(shown), _flag(shown, WIDE, text, _remember))
        for param in params:
            if param.opts == ["--yes"]:
                param.opts = list(YES)
        super().__init__(name, params=params, **given)

    def collect_usage_pieces(self, ctx: Any) -> list[str]:
        """Return the parts of the usage line; typer brackets an optional argument even if its name has brackets."""
        return [piece.replace("[[", "[").replace("]]", "]") for piece in super().collect_usage_pieces(ctx)]

    def get_params(self, ctx: Any) -> list[Any]:
        """Return all options, plus one for the full help if the command has groups of options."""
        params = super().get_params(ctx)
        if any(getattr(param, "rich_help_panel", None) for param in self.params):
            params.append(_flag(params[-1], HELP_ALL, "", self._print_full_help))
        return params

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the command line; a mistake gets a hint, and no option loses a value."""
        if ctx.resilient_parsing:
            return super().parse_args(ctx, args)
        args = self._with_habits(ctx, args)
        line = typed_line.read(self, ctx, args)
        if not line.is_refused:
            repetition.check_options(self, ctx, args)
        if refusal := option_hint.refusal(ctx, line, args):
            ctx.fail(refusal)
        ctx.meta[WORDS], ctx.meta[ARGUMENTS] = list(args), line.arguments
        warn(*ignored_option.warnings(typed_line.path_of(ctx), set(line.options)))
        return super().parse_args(ctx, args)

    def _with_habits(self, ctx: Any, args: list[str]) -> list[str]:
        """Return a line with ``--help`` for ``-h``, and without a ``--yes`` that has no question to skip.

        Where ``--apply`` is missing, ``--yes`` stays a mistake: its user expects a change, and would get a dry run.
        """
        unknown = typed_line.read(self, ctx, args).unknown
        if unknown == "-h" and unknown in args:
            return ["--help"]
        if unknown in YES and ("--apply" in args or "--apply" not in typed_line.options_of(self.params)):
            for at, word in enumerate(args):  # the same word may also be the value of an option
                if word == unknown == typed_line.read(self, ctx, args[: at + 1]).unknown:
                    return self._with_habits(ctx, [*args[:at], *args[at + 1 :]])
        return args

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Write the help in plain text: common options first, then groups, as far as they fit a screen."""
        self.format_usage(ctx, formatter)
        self.format_help_text(ctx, formatter)
        for explained, named in _help_forms(_groups(self.get_params(ctx))):
            page = _help_page(explained, named, ctx, formatter)
            if _fits(page, ctx):
                break
        formatter.buffer = page.buffer

    def invoke(self, ctx: Any) -> Any:
        """Run the command, and make its options available to its tables. Raises SettingsError."""
        _refuse_empty_selection(ctx)
        names = cache(_names)
        view = View(bool(ctx.meta.get(WIDE)), named=lambda text: names()(text), empty=lambda: empty_message(ctx))
        token = VIEW.set(view)
        quiet = IS_QUIET.set(bool(ctx.params.get("quiet")))
        try:
            return super().invoke(ctx)
        except NotFound as error:
            raise type(error)(name_hint.with_hint(ctx, error), **error.details) from error
        finally:
            VIEW.reset(token)
            IS_QUIET.reset(quiet)

    def _print_full_help(self, ctx: Any, _param: Any, value: bool) -> None:
        if value and not ctx.resilient_parsing:
            ctx.meta[HELP_ALL] = True
            typer.echo(ctx.get_help())
            ctx.exit()


class WithDryRun(NounCommand):
    """A command whose only change is one request with losses; ``--dry-run`` ends it before that request."""

    def get_params(self, ctx: Any) -> list[Any]:
        """Return all options, with ``--dry-run`` before ``--help``."""
        *params, last = super().get_params(ctx)
        return [*params, _flag(last, DRY_RUN, "Only show what would be lost or interrupted.", _remember), last]

    def invoke(self, ctx: Any) -> Any:
        """Run the command."""
        token = IS_DRY_RUN.set(bool(ctx.meta.get(DRY_RUN)))
        try:
            return super().invoke(ctx)
        finally:
            IS_DRY_RUN.reset(token)


def _refuse_empty_selection(ctx: Any) -> None:
    """Raise SettingsError for an empty value, as from an unset variable; it must not count as a missing option."""
    typed = typed_options(ctx)
    for param in ctx.command.params:
        if param.name in typed and param.opts[0] in NARROWING_OPTIONS:
            values = typed[param.name] if param.multiple else [typed[param.name]]
            if not repetition.split_values(map(str, values)):
                raise SettingsError(f"{param.opts[0]} is empty; give a value, or leave the option out.")


def empty_message(ctx: Any) -> str:
    """Return the message for an empty list: the filters in use, and how to widen the search."""
    from nanny_ops.cli.operator.support import credential  # help needs no client

    path = ctx.command_path
    plural = PLURALS.get(path) or f"{path.split()[-2].replace('-', ' ')}s"
    chosen = [
        param for param in ctx.command.params if param.param_type_name == "option" and param.name not in DISPLAY_OPTIONS
    ]
    typed = [parameter for parameter in chosen if _is_typed(ctx, parameter.name)]
    filters = " ".join(_typed(parameter, ctx.params.get(parameter.name)) for parameter in typed)
    sentences = [f"No {plural} found{' with ' + filters if filters else ''}."]
    if typed and (hint := name_hint.similar(ctx)):
        sentences.append(hint)
    elif typed:
        sentences.append("Without it there may be some." if len(typed) == 1 else "Leave out one of these to see more.")
    widen = [parameter for parameter in chosen if parameter not in typed and WIDENING_OPTIONS & set(parameter.opts)]
    sentences += [f"Try {parameter.opts[0]}: {parameter.help[0].lower()}{parameter.help[1:]}" for parameter in widen]
    if team := credential.team():
        sentences.append(f"Only the team {VIEW.get().named(team)} was asked.")
    if path in OTHER_LISTS:
        sentences.append(OTHER_LISTS[path])
    return " ".join(sentences)


def _names() -> Callable[[str], str]:
    from nanny_ops.cli.operator.support import (
        credential,
        name_lookup,  # help needs no client
    )

    return name_lookup.Names(credential.connect)


def typed_options(ctx: Any) -> dict[str, Any]:
    """Return the options that are on the command line, also those with their default value."""
    return {name: value for name, value in ctx.params.items() if _is_typed(ctx, name)}


def _is_typed(ctx: Any, name: str) -> bool:
    source = ctx.get_parameter_source(name)
    return source is not None and source.name == "COMMANDLINE"


def _typed(option: Any, value: Any) -> str:
    values = value if isinstance(value, list | tuple) else [value]
    if isinstance(parser := option.type_descriptor.parameter_info.parser, Duration):
        values = [parser.write(value)]
    return option.opts[0] if option.is_flag else " ".join(f"{option.opts[0]} {item}" for item in values)


def _flag(like: Any, name: str, text: str, callback: Callable[..., None]) -> Any:
    """Return a flag modelled on one that typer has built; it is not passed to the command's function."""
    clone = copy.copy(like)
    clone.name, clone.opts, clone.help = name.strip("-").replace("-", "_"), [name], text
    clone.callback, clone.expose_value, clone.rich_help_panel = callback, False, None
    return clone


def _remember(ctx: Any, param: Any, value: bool) -> None:
    ctx.meta[param.opts[0]] = value


def _groups(params: list[Any]) -> Groups:
    """Return arguments, common options and the others, grouped by heading."""
    if HELP_ALL in params[-1].opts:  # its line mentions --help, too
        params = [param for param in params if "--help" not in param.opts]
    found: Groups = {}
    for param in params:
        usual = "Arguments" if param.param_type_name == "argument" else "Options"
        found.setdefault(getattr(param, "rich_help_panel", None) or usual, []).append(param)
    return found


def _help_forms(groups: Groups) -> Iterator[tuple[Groups, Groups]]:
    """Yield the groups that a help explains and those that it only names, from the longest form to the shortest."""
    common = {title: groups.get(title, []) for title in ("Arguments", "Options")}
    others = {title: options for title, options in groups.items() if title not in common}
    yield common | others, {}
    if not others:  # there is no --help-all that could explain the rest
        return
    yield common, others
    yield {"Options": common["Options"]}, others  # the usage names the arguments
    output = [option for option in common["Options"] if option.name in DISPLAY_OPTIONS]
    if output:
        yield {"Options": [option for option in common["Options"] if option not in output]}, others | {"Output": output}
    yield common, {}


def _help_page(explained: Groups, named: Groups, ctx: Any, head: Any) -> Any:
    page = copy.deepcopy(head)
    for title, params in explained.items():
        _write_section(params, ctx, page, title)
    if named:
        _write_names(named, page)
    return page


def _fits(page: Any, ctx: Any) -> bool:
    return bool(ctx.meta.get(HELP_ALL) or page.getvalue().count("\n") <= SCREEN)


def _write_section(params: Iterable[Any], ctx: Any, formatter: Any, title: str) -> None:
    rows = [entry(param, ctx) for param in params if not param.hidden]
    if rows:
        with formatter.section(title):
            formatter.write_dl(rows, col_max=26)


def _write_names(groups: Groups, formatter: Any) -> None:
    """Write the names of options, a paragraph for each group."""
    formatter.write_paragraph()
    for title, options in groups.items():
        names = " ".join([f"{title}:", *(option.opts[0] for option in options if not option.hidden)])
        formatter.write(textwrap.fill(names, formatter.width, subsequent_indent="  ", break_on_hyphens=False) + "\n")


def entry(param: Any, ctx: Any) -> tuple[str, str]:
    """Return a parameter's syntax and its help text."""
    _, text = param.get_help_record(ctx)
    text = re.sub(r"; x>=\d+| *\[x>=\d+\]", "", re.sub(r"([\d.]+)<=x<=([\d.]+)", r"\1 to \2", text))
    if isinstance(parser := param.type_descriptor.parameter_info.parser, Duration):
        text = re.sub(r"(?<=\[default: )[\d.]+", lambda number: parser.write(float(number[0])), text)
    if param.param_type_name == "argument":
        return param.display_name_raw.strip("[]").upper(), text
    names = " / ".join(filter(None, (", ".join(param.opts), ", ".join(param.secondary_opts))))
    if HELP_ALL in param.opts:
        return f"--help, {HELP_ALL}", "Show this message, or the options of all groups."
    return names if param.is_flag else f"{names} {param.metavar or _value(param)}", text


def _value(option: Any) -> str:
    kind = option.type_descriptor.annotation
    return "N" if kind in {int, float} else "FILE" if "Path" in str(kind) else "TEXT"
