"""Warnings for options that have no effect in a combination. They are not refused, since scripts may give them."""

from collections.abc import Collection, Sequence

#: By option, the one without which it does nothing; the key "" is for all commands.
NEEDS = {
    "": {"--every": "--watch"},
    "patch downgrade": {"--run-timeout": "--run"},
    "report": {"--limit": "--list"},
    "schedule change": {"--all": "--unset"},  # the stored criteria still narrow the selection
    **{f"{noun} show": {"--since": "--history", "--until": "--history"} for noun in ("guest", "node", "storage")},
}
#: By option, the one beside which it does nothing.
OVERRULED = {
    "report": {"--full": "--list", "--last-run": "--list"},
    "patch list": {"--limit": "--output", "--json": "--output"},
    "patch now": {"--no-wait": "--fail-on"},
}


def warnings(path: Sequence[str], typed: Collection[str]) -> list[str]:
    """Return a sentence for each typed option that the command with this path will ignore."""
    command = " ".join(path)
    found = []
    for option, other in (NEEDS[""] | NEEDS.get(command, {})).items():
        if option in typed and other not in typed:
            found.append(f"{option} has no effect without {other}; add that.")
    for option, other in OVERRULED.get(command, {}).items():
        if option in typed and other in typed:
            found.append(f"{option} has no effect with {other}; leave one out.")
    return found
