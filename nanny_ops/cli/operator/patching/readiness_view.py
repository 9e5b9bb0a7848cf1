"""Print the checks of a readiness report."""

from collections.abc import Sequence

from nanny_ops.cli.terminal.value_format import printable
from nanny_ops.protocol.readiness import Check, ReadinessReport
from nanny_ops.protocol.text import printed_command, units
from nanny_ops.protocol.text.plural import counted

WIDTH = 100
_LEVELS = {"blocker": "Blocker", "unknown": "Not checked", "attention": "Needs attention"}


def check_lines(checks: Sequence[Check], label: str = "") -> list[str]:
    """Return a paragraph for each check; ``label`` stands in for their levels."""
    lines: list[str] = []
    for check in checks:
        lines += ["", printable(f"{label or _LEVELS.get(check.level, check.level)}: {check.name}")]
        lines += [*_indented(check.text), *_indented(check.remedy)]
    return lines


def lines(readiness: ReadinessReport) -> list[str]:
    """Return the checks, what was tried and what was not, and what apt would do."""
    found = [*check_lines(readiness.checks), *_trial_lines(readiness)]
    if readiness.packages:
        size, removals = units.size(readiness.download_bytes), readiness.removals
        found += ["", f"apt would install {counted(readiness.packages, 'package')} ({size} to download)."]
        found += (
            [f"It would remove {counted(len(removals), 'package')}:", *_indented(" ".join(removals))]
            if removals
            else []
        )
    return found


def _trial_lines(readiness: ReadinessReport) -> list[str]:
    found: list[str] = []
    if passed := [trial.service for trial in readiness.trials if trial.result == "passed"]:
        found += ["", "The new programs accept the configuration of:", *_indented(", ".join(passed))]
    services_by_reason: dict[str, list[str]] = {}
    for trial in readiness.trials:
        if trial.result == "not_checked":
            services_by_reason.setdefault(trial.detail, []).append(trial.service)
    if services_by_reason or readiness.not_checked():
        found += ["", "Not checked (does not block the upgrade):"]
        for reason, services in services_by_reason.items():
            found += _indented(f"The configuration of {', '.join(services)}. {reason}")
        rehearsal = " For a container, --rehearse tests the whole upgrade on a clone first."
        found += _indented(f"Whether its applications work there.{rehearsal if readiness.upgradable else ''}")
    return found


def _indented(text: str) -> list[str]:
    """Wrap a text; paths and names stay whole, since users copy them."""
    return printed_command.wrap(printable(text), WIDTH + 2).splitlines()
