"""The short help of ``schedule add`` and ``schedule change``: the few options that most people need, and examples."""

from collections.abc import Mapping, Sequence
from typing import Any

from nanny_ops.cli.operator.support.command_group import HELP_ALL, NounCommand

#: The options that the short help explains, as they are typed.
EVERYDAY = {
    "--guest GUEST": "Only this guest, by name or VMID; by default all.",
    "--tag TAG": "Only the guests with this tag.",
    "--exclude-guest GUEST": "Skip this guest; see also 'nanny-ops guest exclude'.",
    "--security-only": "Install only security updates.",
    "--reboot WHEN": "never, if-required (the default) or always.",
    "--exclude PACKAGE": "Do not update this package.",
    "--time-zone ZONE": "Such as Europe/Berlin; by default that of the nodes.",
    "--preview": "Only show what would happen; store nothing.",
}


def with_examples(examples: Sequence[str], options: Mapping[str, str] = EVERYDAY) -> type[NounCommand]:
    """Return a command whose ``--help`` has these examples and options; ``--help-all`` has all options."""

    class WithExamples(NounCommand):
        def format_help(self, ctx: Any, formatter: Any) -> None:
            """Write the short help, unless the full one is asked for."""
            if ctx.meta.get(HELP_ALL):
                super().format_help(ctx, formatter)
                return
            self.format_usage(ctx, formatter)
            self.format_help_text(ctx, formatter)
            with formatter.section("Examples"):
                for example in examples:
                    formatter.write(f"  {ctx.command_path} {example}\n")
            with formatter.section("Options"):
                formatter.write_dl([*options.items(), (HELP_ALL, "Show all options.")], col_max=26)

    return WithExamples
