"""Second ways to do a job. They work, and the reference has them; help, completion and hints leave them out."""

from typing import Any

from nanny_ops.cli.operator.support.hints.typed_line import path_of

#: Each with the way that is taught.
COMMANDS = {
    "task run": "patch GUEST",
}
#: Further names of options. A whole option is left out by its ``hidden``.
SPELLINGS = frozenset({"--lxc", "--vmid", "--check"})


def taught_verbs(ctx: Any) -> list[str]:
    """Return the commands of a group without the second ways."""
    return [verb for verb in ctx.command.list_commands(ctx) if " ".join([*path_of(ctx), verb]) not in COMMANDS]
