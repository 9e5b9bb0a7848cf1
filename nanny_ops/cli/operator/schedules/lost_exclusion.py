"""The question and the warnings when an option of ``schedule change``, which replaces its list, ends an exclusion."""

import shlex
import sys
from collections.abc import Mapping
from typing import Any

import typer

from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import print_lines, warn
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.schedule import Schedule

#: The option for each field of a schedule's ``exclude``.
OPTIONS = {
    "vmids": "--exclude-guest",
    "ranges": "--exclude-guest",
    "names": "--exclude-guest",
    "tags": "--exclude-tag",
    "pools": "--exclude-pool",
    "nodes": "--exclude-node",
}


def is_attended() -> bool:
    """Return whether a person can see a question and answer it."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def drops_some(old: Mapping[str, Any], new: Mapping[str, Any]) -> bool:
    """Return whether a new ``exclude`` lacks a value of the old one."""
    return any(value not in new.get(field, ()) for field in OPTIONS for value in old.get(field, ()))


def confirm(old: Schedule, draft: Schedule) -> None:
    """Ask before guests lose their exclusion, and end the command unless the answer is yes."""
    if draft.changes is None or not draft.changes.no_longer_excluded:
        return
    names = plan_words.join(draft.changes.no_longer_excluded)
    print_lines([f"The schedule currently excludes {names}.", *_how_to_keep(old.name, old, draft)], err=True)
    if not prompt.confirm(f"Let the schedule patch {names}?"):
        typer.echo("Nothing was changed.", err=True)
        raise typer.Exit(exit_codes.FAILED)


def warn_of(old: Schedule, new: Schedule, *, is_stored: bool) -> None:
    """Say on stderr which guests the schedule no longer excludes, and how to exclude them again."""
    if new.changes is not None and new.changes.no_longer_excluded:
        names = plan_words.join(new.changes.no_longer_excluded)
        verb = "no longer excludes" if is_stored else "would no longer exclude"
        advice = _how_to_keep(new.name if is_stored else old.name, old, new)
        warn(" ".join([f"The schedule {verb} {names}.", *advice]))


def warn_of_packages(old: Schedule, new: Schedule, *, is_stored: bool) -> None:
    """Say on stderr which packages a new ``--exclude`` has dropped."""
    dropped = [name for name in old.policy.exclude if name not in new.policy.exclude]
    if dropped and new.policy.exclude:
        both = _command(new.name if is_stored else old.name, {"--exclude": [*dropped, *new.policy.exclude]})
        verb = "no longer excludes" if is_stored else "would no longer exclude"
        names = plan_words.join(dropped)
        warn(f"--exclude replaces the list, so the schedule {verb} {names}. To keep both: {both}")


def _how_to_keep(name: str, old: Schedule, new: Schedule) -> list[str]:
    """Return the command that has the old and the new exclusions; none if the options were only unset."""
    both: dict[str, list[str]] = {}
    for field, option in OPTIONS.items():
        both.setdefault(option, []).extend(map(str, [*getattr(old.exclude, field), *getattr(new.exclude, field)]))
    if not drops_some(vars(new.exclude), vars(old.exclude)):
        return []
    return [f"An option replaces its whole list. To keep both: {_command(name, both)}"]


def _command(name: str, options: Mapping[str, list[str]]) -> str:
    words = ["nanny-ops", "schedule", "change", name]
    for option, values in options.items():
        if values:
            words += [option, ",".join(dict.fromkeys(values))]
    return shlex.join(words)
