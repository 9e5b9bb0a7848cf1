"""Rollouts and their plans on the terminal."""

import json
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

import typer

from nanny_ops.cli.operator.patching.rollout_totals import (
    SKIPPED,
    format_counts,
    repair_note,
    split_skipped,
    warn_of_repairs,
)
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal.table import (
    Column,
    Extra,
    age,
    for_people,
    is_window,
    moment,
    print_lines,
    printable,
    shortened,
    show,
    show_one,
    warn,
)
from nanny_ops.cli.terminal.value_format import format_duration, join_first
from nanny_ops.client import Client
from nanny_ops.protocol.application import WHY_LEFT
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.plan_words import pace
from nanny_ops.protocol.rollout import FINAL_STATES, MAX_TARGETS, PlannedTarget, Rollout, RolloutPlan, RolloutTarget
from nanny_ops.protocol.selection import Skipped
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import DOWN

PLANNED: dict[str, Column] = {
    "target": "where",
    "node": "node",
    "pkgs": "count",
    "dry run": "age",
    "reboot": "reboot",
    "protection": "protection",
    "estimate": "estimate",
    "services": "services",
}
PACKAGES: dict[str, Column] = {
    "package": "name",
    "from": "old_version",
    "to": "version",
    "security": "security",
    "targets": "count",
}
RINGS: dict[str, Column] = {
    "ring": "name",
    "state": "state",
    "may fail": "error_budget",
    "targets": ("counts", format_counts),
}
TARGETS: dict[str, Column] = {
    "target": "where",
    "ring": "ring",
    "node": Extra("node"),
    "state": "state",
    "outcome": "outcome",
    "order": "order",
    "reason": "reason",
}
#: Targets that a warning names, and that ``show`` lists of each state.
MAX_NAMED, MAX_LISTED = 5, 20


def show_plan(plan: RolloutPlan, *, as_json: bool) -> None:
    """Print a plan, with its summary last, so that it stays visible."""
    warn(*plan.unmatched)
    if as_json:
        show_one(asdict(plan), as_json=True)
        return
    targets = plan.targets
    for ring in plan.rings:
        bake = f", bakes {format_duration(ring.bake_seconds)}" if ring.bake_seconds else ""
        accept = "".join(f", accepts {outcome}" for outcome in ring.accept)
        title = f"Ring {printable(ring.name)}: {pace(ring)}, {ring.error_budget} may fail{accept}{bake}"
        _section(title, [_planned(target) for target in ring.targets], PLANNED)
    _section("Packages", [{**asdict(item), "count": len(names)} for item, names in plan.packages().items()], PACKAGES)
    images = [
        {**asdict(item), "name": target.name, "left": WHY_LEFT.get(item.why, item.why)}
        for target in targets
        for item in target.images
    ]
    _section("Container images", images, {"target": "name", "project": "project", "image": "image", "left": "left"})
    warnings = [
        {"count": len(names), "names": names[:MAX_NAMED], "text": text} for text, names in plan.warnings().items()
    ]
    _section("Warnings", warnings, {"targets": "count", "such as": "names", "warning": "text"})
    _show_skipped(plan.skipped)
    reboots, end = Counter(target.reboot for target in targets), plan.estimated_end
    summary = {
        "plan": plan.hash[:12],
        "policy": plan.request.describe_policy(),
        "targets": len(targets),
        "reboots": f"{reboots['yes']} expected" + (f", {reboots['unknown']} unknown" if reboots["unknown"] else ""),
        "window": plan.request.window or plan.request.until,
        "estimated end": f"{moment(end)} UTC ({format_duration(plan.estimate_seconds)})"
        if end
        else "none in the next windows",
    }
    show_one(summary, as_json=False)


def show_rollout(client: Client, rollout: Rollout, *, as_json: bool) -> None:
    """Print a rollout with its rings and the targets that need attention."""
    warn_of_repairs(rollout.to_repair)
    if as_json:
        show_one(asdict(rollout), as_json=True)
        return
    needed = rollout.request.approvers
    verbs = ["approve", *rollout.actions] if rollout.state == "awaiting_approval" else [*rollout.actions]
    summary = {
        "rollout": rollout.id,
        "name": rollout.name,
        "state": rollout.state.replace("_", " "),
        "reason": rollout.reason,
        "verdicts": [f"{number} {level}" for level, number in rollout.verdict_counts.items()],
        "policy": rollout.request.describe_policy(),
        "approvals": f"{len(rollout.approvals)} of {needed}" if needed else "",
        "approved by": [approval.email for approval in rollout.approvals],
        "request expires": age(rollout.approval_expires_at),
        "window ends": age(rollout.window_end),
        "actions": verbs,
    }
    show_one(summary, as_json=False)
    print()
    show([asdict(ring) for ring in rollout.rings], RINGS, as_json=False)
    if notable := _left_broken(client, rollout) + _targets_in(client, rollout, "failed", "missed", "running"):
        print()
        show_targets(rollout, notable)


def show_state(rollout: Rollout, *, as_json: bool) -> None:
    """Print the ID and the state of a rollout that was started or steered, and the command that comes next."""
    if as_json:
        show_one(asdict(rollout), as_json=True)
        return
    print_lines([_headline(rollout, rollout.id)])
    print_lines([rollout.reason], indent=2)
    key = shortened(rollout.id)
    if rollout.state == "awaiting_approval":
        print_lines([f"Approve it: nanny-ops rollout approve {key}"])
    elif rollout.state not in {*FINAL_STATES, "halted", "paused"}:
        print_lines([f"Follow it: nanny-ops rollout show {key} --watch"])


def _show_end(client: Client, rollout: Rollout) -> None:
    """Print how a rollout has ended or halted, with each target that failed."""
    print_lines([_headline(rollout, rollout.name or "The rollout")])
    # The reason of a halt names the failures.
    failed = [] if rollout.state == "halted" else _targets_in(client, rollout, "failed", "missed")
    lines = [f"{_target_label(target)}: {_reason(target) or target.outcome or target.state}" for target in failed]
    lines += [f"{_target_label(target)} is still broken. {_reason(target)}" for target in _left_broken(client, rollout)]
    lines += _rollbacks(client, rollout)
    marked = [f"{number} {level}" for level, number in rollout.verdict_counts.items() if level in {*DOWN, "warning"}]
    if marked:
        lines.append(f"Health results: {', '.join(marked)}.")
    print_lines(lines if rollout.state == "completed" else [rollout.reason, *lines], indent=2)
    key = shortened(rollout.id)
    if rollout.state == "halted":
        print_lines(
            f"{'Or' if number else 'Continue'}: nanny-ops rollout {action} {key}"
            for number, action in enumerate(rollout.actions)
        )
    show_report_hint(rollout.id, needs_attention=bool(rollout.needs_attention))


def show_report_hint(report_id: str, *, needs_attention: bool) -> None:
    """Print the command for a run's report, then whether anything needs attention."""
    print_lines([f"Report: nanny-ops report {shortened(report_id)}"])
    if needs_attention:
        print_lines(["Something needs attention. The report says what happened, and what to do."], err=True)


def _headline(rollout: Rollout, name: str) -> str:
    what = "" if rollout.request.policy.mode == "apply" else " (dry run)"
    counts = format_counts(rollout.counts) + repair_note(rollout.to_repair)
    return f"{name}{what} is {rollout.state.replace('_', ' ')}: {counts}."


def _targets_in(client: Client, rollout: Rollout, *states: str) -> list[RolloutTarget]:
    present = [state for state in states if state in rollout.counts]
    return [target for state in present for target in client.rollout_targets(rollout.id, MAX_LISTED, state=state)]


def _rollbacks(client: Client, rollout: Rollout) -> list[str]:
    """Return a line for each target that has succeeded only after a rollback or a downgrade."""
    if "succeeded" not in rollout.counts:
        return []
    lines = []
    for target in client.rollout_targets(rollout.id, MAX_TARGETS, state="succeeded"):
        search = target.verdict.search if target.verdict else None
        if search and search.rollbacks:
            names = [one.name for one in search.held]
            held = f" Held: {join_first(names, MAX_NAMED)}." if names else ""
            got = counted(search.installed, "update")
            lines.append(f"{_target_label(target)} was rolled back, and then got {got}.{held}")
        elif target.verdict and target.verdict.repair and target.verdict.repair.has_worked:
            lines.append(f"{_target_label(target)} was {target.verdict.repair.headline}.")
    return lines[:MAX_LISTED]


def _left_broken(client: Client, rollout: Rollout) -> list[RolloutTarget]:
    if "warning" not in rollout.verdict_counts:
        return []
    succeeded = client.rollout_targets(rollout.id, MAX_TARGETS, state="succeeded")
    return [target for target in succeeded if target.is_left_broken][:MAX_LISTED]


def show_targets(rollout: Rollout, targets: Sequence[RolloutTarget]) -> None:
    """Print targets, each with its last order."""
    rows = [
        asdict(target)
        | {
            "where": _target_label(target),
            "ring": rollout.rings[target.ring].name,
            "order": [*target.orders.values()][-1:],
            "state": _state(target),
            "reason": _reason(target),
        }
        for target in targets
    ]
    show(rows, TARGETS, as_json=False)


def _state(target: RolloutTarget) -> str:
    """Return the state with the marks of the verdict; a pipe gets only the states that the API has."""
    state: str = "left broken" if target.is_left_broken and is_window() else target.state
    if state == "succeeded" and target.condition and target.condition.has_fault and is_window():
        state += f", now {target.condition.words}"
    return ", ".join([state, *(target.verdict.marks() if target.verdict else ())])


def _reason(target: RolloutTarget) -> str:
    verdict = target.verdict
    return " ".join(verdict.lines()) if verdict and (verdict.breakage or verdict.marks()) else target.reason


def follow(client: Client, rollout: Rollout, *, as_json: bool) -> None:
    """Print each change until the rollout ends or halts.

    The exit code is 1 if the run needs attention, or if it has not completed.
    """
    shown = None
    try:
        for _ in client.watch("orders", rollout.id):
            rollout = client.rollout(rollout.id)
            line, has_stopped = (
                f"{rollout.state}: {printable(rollout.reason)}",
                rollout.state in {*FINAL_STATES, "halted"},
            )
            if line != shown and rollout.reason and (as_json or not has_stopped):
                print(json.dumps(asdict(rollout)) if as_json else line, flush=True)
            shown = line
            if has_stopped:
                break
    except KeyboardInterrupt:
        typer.echo(
            f"The rollout keeps running; stop it with 'nanny-ops rollout pause {shortened(rollout.id)}'.", err=True
        )
        raise typer.Exit(exit_codes.INTERRUPTED) from None
    if not as_json:
        _show_end(client, rollout)
    warn_of_repairs(rollout.to_repair)
    if rollout.needs_attention or rollout.state != "completed":
        raise typer.Exit(exit_codes.FAILED)


def _section(title: str, rows: Sequence[dict[str, Any]], columns: dict[str, Column]) -> None:
    if rows:
        show(rows, columns, as_json=False, title=title)
        print()


def _planned(target: PlannedTarget) -> dict[str, Any]:
    return vars(target) | {
        "where": _target_label(target),
        "count": "unknown" if target.packages is None else len(target.packages),
        "age": age(target.dry_run_at) or "never",
        "protection": target.protection + ("?" if target.protection_gap and target.protection != "none" else ""),
        "estimate": format_duration(target.estimate_seconds)
        + (" (default)" if target.estimate_source == "default" else ""),
    }


def _show_skipped(skipped: list[Skipped]) -> None:
    listed, line = split_skipped(skipped)
    _section(
        for_people("left out").capitalize(),
        [{**asdict(one), "where": _target_label(one)} for one in listed],
        SKIPPED,
    )
    if line:
        print_lines([line])
        print()


def _target_label(target: PlannedTarget | RolloutTarget | Skipped) -> str:
    return f"{target_key.parse(target.target).vmid} {target.name}".strip()
