"""Write docs/reference/commands.md from the programs: every command with its arguments and options."""

import argparse
import copy
import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

import click
import typer.main

from nanny_ops.agent import settings
from nanny_ops.cli.node import main as node
from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.support.command_group import HELP_ALL, entry
from nanny_ops.control.manual.table_cell import cell
from nanny_ops.helper import app as helper
from nanny_ops.installer import options as installer
from tools import ROOT, generated_page

FILE = ROOT / "docs" / "reference" / "commands.md"
HEAD = """# Commands and options

`./run docs` generates this page from the programs. `--help` shows only the common options of a command. If a command
has more, `--help-all` shows them.
See also [signing in and output formats](cli.md), and [exit codes](cli.md#nanny-ops).

`--json`, `--wide` and `--limit` work in every list and are left out of these tables.
"""
#: Options of nearly every command, which the head explains.
COMMON = {"--help", HELP_ALL, "--json", "--wide", "--limit"}
#: The commands that have this option are those that patch.
PATCH_OPTION = "--dist-upgrade"
SHARED_HEAD = """
## Shared patch options

Several of the commands that install updates accept these options. Each command below lists the ones that it accepts.

"""
Row = tuple[str, str]

#: How the help of an option of the agent ends that is a setting, which docs/settings.md explains.
SETTING = tuple(f"({one.env})" for one in settings.SETTINGS)


def commands(command: Any, path: str) -> Iterator[tuple[str, Any]]:
    """Yield every command below one, with the words that lead to it; a noun is loaded when it is asked for."""
    if not hasattr(command, "list_commands"):
        yield path, command
        return
    for name in command.list_commands(None):
        yield from commands(command.get_command(None, name), f"{path} {name}")


def render() -> str:
    """Return the whole page."""
    program = typer.main.get_command(operator.app)
    every = dict(commands(program, "nanny-ops"))
    options = {path: _options(command, path) for path, command in every.items()}
    patching = [path for path, rows in options.items() if any(PATCH_OPTION in name.split() for name, _ in rows)]
    shared = _shared(row for path in patching for row in options[path])
    parts = [HEAD, SHARED_HEAD, _table(shared), "\n## nanny-ops\n\nOptions before the command:\n\n"]
    parts.append(_table(_options(program, "nanny-ops")))
    for path, command in every.items():
        about = _sentence(command.help)
        taken = [row for row in options[path] if path in patching and row in shared]
        parts.append(f"\n### {path}\n\n{about}\n\n{_table(row for row in options[path] if row not in taken)}")
        if taken:
            names = ", ".join(f"`{word}`" for name, _ in taken for word in re.findall(r"--[\w-]+", name))
            parts.append(f"\nIt also accepts these [shared patch options](#shared-patch-options): {names}.\n")
    parts.append(
        "\n## nanny-agent\n\nEvery [setting of the agent](../settings.md#agent) that is no secret is an option, too.\n"
    )
    for name, parser in agent_commands():
        parts.append(f"\n### nanny-agent {name}\n\n{_sentence(parser.description)}\n\n{_table(_actions(parser))}")
    parser = helper.build_parser()
    parts.append(f"\n## nanny-agent-helper\n\n{_sentence(parser.description)}\n\n{_table(_actions(parser))}")
    parser = installer.build_parser()
    parts.append(f"\n## ./run install\n\n{_sentence(parser.description)}\n\n{_table(_actions(parser))}")
    return "".join(parts).replace("\n\n\n", "\n\n").rstrip("\n") + "\n"


def agent_commands() -> Iterator[tuple[str, argparse.ArgumentParser]]:
    """Yield the commands of ``nanny-agent``."""
    for action in node.build_parser()._actions:
        if isinstance(action, argparse._SubParsersAction):
            yield from action.choices.items()


def _shared(rows: Iterable[Row]) -> list[Row]:
    """Return the options that occur more than once; of an option with several help texts, the most frequent."""
    counts = Counter(row for row in rows if row[0].startswith("--"))
    usual = {name.split()[0]: (name, text) for (name, text), count in reversed(counts.most_common()) if count > 1}
    return [row for row in counts if row in usual.values()]


def _options(command: Any, path: str) -> list[Row]:
    context = click.Context(command, info_name=path)
    left_out = COMMON if path == "nanny-ops" else COMMON | {operator.INSTALL, operator.SHOW}
    shown = [copy.copy(one) for one in command.get_params(context) if not left_out & {*one.opts}]
    for one in shown:
        one.hidden = False
    return [entry(one, context) for one in shown]


def _actions(parser: argparse.ArgumentParser) -> Iterator[tuple[str, str]]:
    for action in parser._actions:
        if isinstance(action, argparse._HelpAction | argparse._VersionAction) or action.help == argparse.SUPPRESS:
            continue
        if (action.help or "").endswith(SETTING):
            continue
        value = "" if action.nargs == 0 else str(action.metavar or action.dest.upper())
        yield " ".join(filter(None, (", ".join(action.option_strings), value))), action.help or ""


def _table(rows: Iterable[tuple[str, str]]) -> str:
    lines = [f"| `{cell(name)}` | {cell(text)} |" for name, text in rows]
    return "| option | meaning |\n|---|---|\n" + "\n".join(lines) + "\n" if lines else ""


def _sentence(text: str | None) -> str:
    return " ".join((text or "").split())


if __name__ == "__main__":
    sys.exit(generated_page.main({FILE: render}, sys.argv[1:]))
