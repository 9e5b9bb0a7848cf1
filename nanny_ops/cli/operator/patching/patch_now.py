"""``nanny-ops patch``: start a patch run now, after showing what will happen.

The request has only what was typed, and the control plane adds the safeguards. A run of named targets is followed step
by step, and its worst target decides the exit code. For any other run, the report decides. Each team gets a run of its
own, and the highest exit code applies.
"""

import dataclasses
import json
import shlex
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass
from fnmatch import fnmatchcase
from functools import partial
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.patching import (
    exclusion_prompt,
    patch_choice,
    patch_result,
    patch_teams,
    patch_wait,
    rollout_view,
    run_options,
)
from nanny_ops.cli.operator.patching.patch_teams import TeamRun
from nanny_ops.cli.operator.patching.run_options import ROLLOUT, SAFETY, TARGETS
from nanny_ops.cli.operator.support import guest_as_package
from nanny_ops.cli.operator.support.choice import FAIL_ON_HELP, FAILING, choice
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.emergency import Emergency
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.operator.support.report_view import show_report
from nanny_ops.cli.operator.support.target import HOST_HELP, NO_WAIT_HELP, Target, Yes, find_target
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import AsJson, print_lines, printable, shortened, warn
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NannyError, SettingsError, ValidationFailed
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.logic.remedy import NO_PROTECTION
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.patch_report import BY_PACKAGE_MANAGER
from nanny_ops.protocol.regression import FAILS, RegressionCheck
from nanny_ops.protocol.rollout import SETTLED_STATES, Rollout, RolloutPlan, RolloutTarget

DOING = {"patch": "Patching.", "reboot": "Rebooting.", "probe": "Running the health check."}
CHECKING = "Checking for updates."
RESULT = "Result"
#: The fields of a run that nobody watches; each implies ``--careful``.
UNATTENDED = frozenset({"rings", "approvers", "window", "until"})
#: The fields that a dry run keeps: it starts at once, and reboots nothing.
OF_DRY_RUN = ("name", "team_id", "select", "exclude", "all")
GUEST_FIELDS = frozenset({"names", "vmids", "ranges", "guest_ids"})
Names = Annotated[list[str] | None, typer.Argument(metavar="TARGET", help="Names or numbers of guests, or one host.")]
Careful = Annotated[bool, typer.Option("--careful", help="Run as a schedule does: second health check and report.")]
Preview = Annotated[bool, typer.Option("--preview", help="Only show the plan; start nothing.")]
AsHost = Annotated[bool, typer.Option("--host", help=HOST_HELP, rich_help_panel=TARGETS)]
IgnoreExclusion = Annotated[
    bool, typer.Option("--ignore-exclusion", help="Patch an excluded guest this once.", rich_help_panel=TARGETS)
]
AcceptFailure = Annotated[
    bool,
    typer.Option("--accept-failure", help="Accept a failure that an earlier patch caused.", rich_help_panel=SAFETY),
]
Window = Annotated[str, typer.Option(help="Run only in this maintenance window.", rich_help_panel=ROLLOUT)]
Until = Annotated[str, typer.Option(help="Run only until this time (ISO 8601).", rich_help_panel=ROLLOUT)]
PlanHash = Annotated[
    str,
    typer.Option(
        "--plan", metavar="HASH", help="Only if the plan still has the hash of --preview.", rich_help_panel=ROLLOUT
    ),
]
Quiet = Annotated[
    bool, typer.Option("--quiet", help="Print nothing unless a guest needs attention.", rich_help_panel=RESULT)
]


@dataclass(frozen=True)
class _Manner:
    """The options that say how the command asks, waits and prints."""

    yes: bool
    quiet: bool
    no_wait: bool
    as_json: bool
    fail_on: str
    #: What ``--json`` prints at the end, since the results of several teams make one list.
    results: list[dict[str, Any]] = dataclasses.field(default_factory=list)


@run_options.with_options
def now(
    ctx: typer.Context,
    names: Names = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only check for updates, and list them.")] = False,
    preview: Preview = False,
    no_reboot: Annotated[bool, typer.Option("--no-reboot", help="Do not reboot, even if that is required.")] = False,
    is_careful: Careful = False,
    yes: Yes = False,
    host: AsHost = False,
    ignore_exclusion: IgnoreExclusion = False,
    emergency: Emergency = "",
    accept_loss: AcceptFailure = False,
    window: Window = "",
    until: Until = "",
    plan_hash: PlanHash = "",
    fail_on: Annotated[str, choice(FAILING, FAIL_ON_HELP, rich_help_panel=RESULT)] = "",
    quiet: Quiet = False,
    no_wait: Annotated[bool, typer.Option("--no-wait", help=NO_WAIT_HELP, rich_help_panel=RESULT)] = False,
    as_json: AsJson = False,
    **given: Any,
) -> None:
    """Patch guests with snapshot, health check and rollback; 'now' is optional.

    After a confirmation, each guest gets a snapshot or backup and its updates. A guest is repaired if it fails, and
    rebooted if an update requires that.
    """
    names, manner = split_values(names) or names or [], _Manner(yes, quiet, no_wait, as_json, fail_on)
    own = {"window": window, "until": until, "plan_hash": plan_hash, "accept_loss": accept_loss}
    request = run_options.to_terms(given) | {field: value for field, value in own.items() if value}
    if no_reboot and request.setdefault("reboot", "never") != "never":
        raise SettingsError(f"--no-reboot and --reboot {request['reboot']} contradict each other; keep one.")
    _check_targets(names, request, host=host)
    is_watched = bool(names) and not is_careful and not any(request.get(field) for field in UNATTENDED)
    _check_manner(manner, request, asks=not (yes or dry_run or preview), is_watched=is_watched)
    with connect() as client:
        named = [find_target(client, name, host=host, ctx=ctx) for name in names]
        targets = list({target.label: target for target in named}.values())
        guest_as_package.check(client, request["policy"].get("exclude", ()), is_selection=not names, is_quiet=quiet)
        request |= _named(targets, request, is_watched=is_watched) if targets else {}
        request |= {"careful": True} | ({"by_hand": True} if is_watched else {})
        request["policy"] |= {"ignore_exclusion": True} if ignore_exclusion else {}
        request["policy"] |= {"emergency": emergency} if emergency else {}
        if not (targets or quiet):
            patch_choice.explain(request["select"], request["policy"], installs=not dry_run)
        runs = _divide(client, request, targets, is_watched=is_watched)
        start = _look if dry_run else _patch if is_watched else _patch_unattended
        code = _preview(client, runs, manner, dry_run=dry_run) if preview else start(client, runs, manner)
    if manner.results:
        is_list = len(manner.results) > 1 or (dry_run and not (preview or targets or (no_wait and not fail_on)))
        typer.echo(json.dumps(manner.results if is_list else manner.results[0], indent=2))
    raise typer.Exit(code)


def _divide(client: Client, request: dict[str, Any], targets: list[Target], *, is_watched: bool) -> list[TeamRun]:
    """Return the run of each team, under a name that mentions only the guests of that team."""
    runs = patch_teams.divide(client, request, targets)
    for run in runs:
        run.request |= _named(run.targets, request, is_watched=is_watched) if targets else {"name": _title(run.request)}
    return runs


def _check_targets(names: list[str], request: dict[str, Any], *, host: bool) -> None:
    """Raise SettingsError unless the targets are given in exactly one way."""
    select, everything = request["select"], request.get("all")
    if names and (select or everything):
        raise SettingsError(
            f"'{printable(names[0])}' is not a command, and the name of a guest cannot be combined with --all or a "
            "selection. Use 'nanny-ops patch GUEST', 'nanny-ops patch --all' or 'nanny-ops patch --tag TAG'."
        )
    if not names and (host or bool(select) == bool(everything)):
        raise SettingsError(
            "Name the guests, as in 'nanny-ops patch 101', or give either --all or a selection such as --tag TAG."
        )
    if names and request["exclude"]:
        raise SettingsError(
            "--exclude-guest and the like are for --all and selections; name only the guests that you want to patch."
        )


def _check_manner(manner: _Manner, request: dict[str, Any], *, asks: bool, is_watched: bool) -> None:
    """Raise SettingsError for options that do not go together."""
    if asks and (manner.as_json or manner.quiet):
        option = "--json" if manner.as_json else "--quiet"
        raise SettingsError(f"{option} cannot ask for confirmation; add --yes or --dry-run.")
    if request.get("accept_loss") and not is_watched:
        raise SettingsError(
            "--accept-failure cannot be combined with --careful or a selection; "
            "run 'nanny-ops patch GUEST --accept-failure'."
        )
    if manner.fail_on and not is_watched:
        raise SettingsError(
            "--fail-on cannot be combined with --careful or a selection, which fail whenever a guest needs attention."
        )


def _title(request: dict[str, Any]) -> str:
    """Return the name of a run of a selection, such as ``tag web, db`` or ``CVE-2024-3094 on all guests``."""
    parts = []
    for field, value in request["select"].items():
        noun = field if field in {"os", "updates"} else "guest" if field in GUEST_FIELDS else ""
        parts.append(f"{noun or field[:-1]} {value if isinstance(value, str) else ', '.join(map(str, value))}")
    cves = ", ".join(request["policy"].get("cves", ())).upper()
    return " on ".join(filter(None, (cves, "; ".join(parts) or "all guests")))[:128]


def _named(targets: list[Target], request: dict[str, Any], *, is_watched: bool) -> dict[str, Any]:
    """Return the name and the selection of a run of these targets. Raises SettingsError for what a host cannot get."""
    name, guests = ", ".join(target.name for target in targets)[:128], [one.guest for one in targets if one.guest]
    if len(guests) == len(targets):
        return {"name": name, "select": {"guest_ids": sorted(guest["id"] for guest in guests)}}
    if len(targets) > 1:
        raise SettingsError("Name several guests, or one host. 'nanny-ops node patch' patches several nodes.")
    if not is_watched:
        raise SettingsError("--careful is for guests, since a host has no snapshot. Use 'nanny-ops node patch NODE'.")
    if request.get("reboot", "never") != "never":
        raise SettingsError("A reboot would stop the guests of a node. 'nanny-ops node patch NODE' moves them first.")
    return {"name": name, "select": {"agents": [targets[0].agent_id]}}


def _as_dry_run(request: dict[str, Any]) -> dict[str, Any]:
    kept = {field: request[field] for field in OF_DRY_RUN if field in request}
    return kept | {"policy": request["policy"] | {"mode": "dry-run"}, "by_hand": True}


def _preview(client: Client, runs: list[TeamRun], manner: _Manner, *, dry_run: bool) -> int:
    """Print the plans, and return the exit code."""

    def show(run: TeamRun) -> None:
        plan = _plan_as_agreed(client, _as_dry_run(run.request) if dry_run else run.request)
        run.print_heading()
        if manner.as_json:
            warn(*plan.unmatched)
            manner.results.append(asdict(plan))
        else:
            rollout_view.show_plan(plan, as_json=False)

    return exit_codes.FAILED if patch_teams.for_each(runs, show, quiet=manner.quiet)[1] else exit_codes.DONE


def _look(client: Client, runs: list[TeamRun], manner: _Manner) -> int:
    """Make a dry run in place of the requested patch, and return the exit code."""
    for run in runs:
        if run.targets:
            _plan(client, _as_dry_run(run.request), len(run.targets))

    def finish(run: TeamRun, rollout: Rollout) -> int:
        targets, request = run.targets, run.request
        _, ended = _follow(client, rollout, DOING | {"patch": CHECKING}, quiet=manner.quiet)
        if manner.as_json or manner.quiet:
            return _report(client, targets, ended, manner, request["policy"])
        lines = exclusion_prompt.describe([target.guest for target in targets])
        if lines:
            request["policy"]["ignore_exclusion"] = True
        plan = None  # a dry run also lists suspects, and only the plan of the patch shows which it would leave
        with suppress(NannyError):  # the dry run has its result, and the patch will say why it is refused
            plan = client.plan_rollout(request)
            lines += [*plan_words.left_updates(plan), *_how_to_install(plan)]
        code = _report(client, targets, ended, manner, request["policy"], plan)
        if targets:
            print_lines(lines, err=True)
        return code

    return _start(client, runs, manner, finish, dry_run=True)


def _patch(client: Client, runs: list[TeamRun], manner: _Manner) -> int:
    """Patch while somebody watches, and return the exit code."""
    plans = {}
    for run in runs:
        policy, guests = run.request["policy"], [target.guest for target in run.targets]
        policy |= exclusion_prompt.for_patch(guests, ignores="ignore_exclusion" in policy, may_ask=not manner.yes)
        plans[run.team] = _unrefused(_plan(client, run.request, len(run.targets)))
        if not manner.quiet:
            run.print_heading()
            _describe(plans[run.team], run.targets[0], asks=not manner.yes)
    _confirm(f"Patch {plan_words.join(target.label for run in runs for target in run.targets)} now?", yes=manner.yes)

    def finish(run: TeamRun, rollout: Rollout) -> int:
        rollout, ended = _follow(client, rollout, DOING, quiet=manner.quiet)
        code = _report(client, run.targets, ended, manner, run.request["policy"])
        if not manner.as_json and (code or not manner.quiet):
            print_lines(_repairs(plans[run.team], ended, accepts_loss="accept_loss" in run.request))
        if rollout.needs_attention and not code:
            print_lines([f"Something needs attention; see 'nanny-ops report {shortened(rollout.id)}'."], err=True)
            return patch_wait.WARNED
        return code

    return _start(client, runs, manner, finish)


def _patch_unattended(client: Client, runs: list[TeamRun], manner: _Manner) -> int:
    """Patch as a schedule does, print the reports, and return the exit code."""

    def describe(run: TeamRun) -> None:
        plan = _unrefused(_plan_as_agreed(client, run.request))
        if plan.unmatched or not manner.quiet:
            run.print_heading()
        warn(*plan.unmatched)  # also if quiet: a misspelt tag leaves guests unpatched, and no report names them
        if not manner.quiet:
            lines = [*plan_words.brief(plan), *plan_words.planned_snapshots(plan)]
            print_lines(lines, err=True)
            warn(*plan_words.unsaid(plan.warnings(brief=True), lines))

    try:
        runs, has_failed = patch_teams.for_each(runs, describe, quiet=manner.quiet)
    except ValidationFailed as error:
        if patch_teams.why_empty(error) != "window":  # closed windows are no failure
            raise
        print_lines([] if manner.quiet else [error.message], err=True)
        return exit_codes.DONE
    if runs:
        _confirm("Patch now?", yes=manner.yes)
    code = _start(client, runs, manner, partial(_await_report, client, manner))
    return max(code, exit_codes.FAILED if has_failed else exit_codes.DONE)


def _await_report(client: Client, manner: _Manner, run: TeamRun, rollout: Rollout) -> int:
    """Print the report of a run when it has ended, and return the exit code."""
    with patch_wait.report_if_interrupted(f"nanny-ops report {shortened(rollout.id)}"):
        for _ in client.watch("orders", rollout.id):
            shown, rollout = rollout.reason, client.rollout(rollout.id)
            if rollout.state in SETTLED_STATES:
                break
            if rollout.reason != shown and not manner.quiet:
                print_lines([rollout.reason], err=True)
        report = client.report(rollout.id)
    has_failed = report.needs_attention or rollout.state != "completed"
    if manner.as_json:
        manner.results.append(asdict(report))
    elif has_failed or not manner.quiet:
        if manner.quiet:
            run.print_heading()
        show_report(report, client.url)
    return exit_codes.FAILED if has_failed else exit_codes.DONE


def _plan_as_agreed(client: Client, request: dict[str, Any]) -> RolloutPlan:
    """Return the plan. Of the hashes that ``--plan`` gives for several teams, the request keeps the one that fits."""
    if len(hashes := split_values([request.get("plan_hash", "")])) > 1:
        own = client.plan_rollout(request | {"plan_hash": ""}).hash
        request["plan_hash"] = next((given for given in hashes if own.startswith(given.lower())), hashes[0])
    return client.plan_rollout(request)


def _unrefused(plan: RolloutPlan) -> RolloutPlan:
    """Return a plan. Raises Conflict if its start would be refused, so that nobody is asked in vain."""
    if plan.refusal:
        raise Conflict(plan.refusal)
    return plan


def _start(
    client: Client,
    runs: list[TeamRun],
    manner: _Manner,
    finish: Callable[[TeamRun, Rollout], int],
    *,
    dry_run: bool = False,
) -> int:
    """Start all runs, and then ``finish`` each unless the command does not wait; return the highest exit code."""
    started: dict[str, Rollout] = {}

    def start(run: TeamRun) -> None:
        request = _as_dry_run(run.request) if dry_run else run.request
        rollout = started[run.team] = client.start_rollout(request, key=str(uuid.uuid4()))
        if manner.no_wait and not manner.fail_on:
            if manner.as_json:
                manner.results.append(asdict(rollout))
            elif not manner.quiet:
                typer.echo(rollout.id)
        elif rollout.state == "awaiting_approval" and not manner.quiet:
            print_lines([f"Waiting for approval: nanny-ops rollout approve {shortened(rollout.id)}"], err=True)
        elif run.team and not manner.quiet:
            print_lines([f"The run {shortened(rollout.id)} of the team {run.team} has started."], err=True)

    runs, has_failed = patch_teams.for_each(runs, start, quiet=manner.quiet)
    codes = [exit_codes.FAILED if has_failed else exit_codes.DONE]
    for run in runs if manner.fail_on or not manner.no_wait else ():
        if not manner.quiet:
            run.print_heading()
        codes.append(finish(run, started[run.team]))
    return max(codes)


def _plan(client: Client, request: dict[str, Any], count: int) -> RolloutPlan:
    """Return the plan. Raises Conflict unless it has the ``count`` targets that were named."""
    try:
        plan = _plan_as_agreed(client, request)
    except ValidationFailed as error:
        if error.field != "select":
            raise
        warnings, left_out = error.details.get("warnings", []), error.details.get("left_out")
        reasons = [*warnings, _why_not(left_out)] if left_out else warnings
        raise Conflict(" ".join(reasons) or error.problem) from error
    if len(plan.targets) < count:
        raise Conflict(" ".join([*(_why_not(asdict(item)) for item in plan.skipped), "Nothing was changed."]))
    return plan


def _why_not(left_out: dict[str, Any]) -> str:
    """Return why a target cannot be patched, without the advice to change a selection that nobody has typed."""
    reason = left_out["reason"]
    if left_out["why"] == "stopped":  # the reason names the field of the API
        reason = "The guest is not running; start it, or add --start-stopped."
    return f"{left_out['name']} is skipped: {reason}"


def _confirm(question: str, *, yes: bool) -> None:
    """Exit unless the admin agrees."""
    if not (yes or prompt.confirm(question)):
        typer.echo("Nothing was changed.", err=True)
        raise typer.Exit(exit_codes.FAILED)


def _describe(plan: RolloutPlan, target: Target, *, asks: bool) -> None:
    """Print what is peculiar to this plan; before a question, also the updates and whether a reboot may follow."""
    lines = [NO_PROTECTION] if target.guest and plan.request.policy.protect == "none" else []
    lines += [*(plan_words.outline(plan) if asks else ()), *plan_words.exceptions(plan)]
    lines += _how_to_install(plan)
    if target.guest is None:
        lines.append(f"To move the guests away and reboot a node, use 'nanny-ops node patch {target.name}'.")
    print_lines(lines, err=True)
    warn(*plan_words.unsaid(plan.warnings(brief=True), lines))


def _how_to_install(plan: RolloutPlan) -> list[str]:
    """Return a line with the option that installs the suspects which a plan leaves; none if it leaves none."""
    names = ",".join(plan.held_suspects())
    return [f"To install the held updates anyway, add --include-held {shlex.quote(names)}."] if names else []


def _not_included(order: PatchOperation | None, patterns: list[str]) -> list[str]:
    """Return a warning for each package that --include-held names in vain."""
    return [
        f"--include-held has no effect on {one.name}, which is {one.why} in the package manager; undo that first."
        for one in (order.report.left if order and order.report else ())
        if one.why in BY_PACKAGE_MANAGER and any(fnmatchcase(one.name, pattern) for pattern in patterns)
    ]


def _held_back(plan: RolloutPlan | None, ended: RolloutTarget) -> list[str]:
    for ring in plan.rings if plan else ():
        for target in ring.targets:
            if (target.target, target.node, target.name) == (ended.target, ended.node, ended.name):
                return [package.name for package in target.held_back]
    return []


def _follow(
    client: Client, rollout: Rollout, doing: dict[str, str], *, quiet: bool
) -> tuple[Rollout, list[RolloutTarget]]:
    """Print each step until the rollout ends or stops, and return it with its targets."""
    rollout_id, count = rollout.id, sum(rollout.counts.values())
    shown: dict[tuple[str, str | None], str] = {}
    with patch_wait.report_if_interrupted(f"nanny-ops report {shortened(rollout_id)}"):
        for _ in client.watch("orders", rollout_id):
            rollout = client.rollout(rollout_id)
            for target in () if quiet else client.rollout_targets(rollout_id, count):
                is_check = target.step == "patch" and target.orders.get("check", "") == target.orders.get("patch")
                running = CHECKING if is_check else doing[target.step]
                running = (target.orders.get("bisection") and target.reason) or running
                line = {"running": running, "pending": target.reason}.get(target.state, "")
                if line and line != shown.get((target.target, target.node)):
                    typer.echo(printable(f"{target.name}: {line}" if count > 1 else line), err=True)
                    shown[target.target, target.node] = line
            if rollout.state in SETTLED_STATES:
                break
        return rollout, client.rollout_targets(rollout_id, count, records="true")


def _report(
    client: Client,
    targets: list[Target],
    ended: list[RolloutTarget],
    manner: _Manner,
    policy: dict[str, Any],
    next_patch: RolloutPlan | None = None,
) -> int:
    """Print how each target ended, and return the highest of their exit codes."""
    results = [(one, client.patch(one.orders["patch"]) if "patch" in one.orders else None) for one in ended]
    rows = [{**asdict(one), "order": order and asdict(order)} for one, order in results]
    if not manner.as_json:
        for one, order in results:
            if manner.quiet and not _worst_code(one, order, manner.fail_on):
                continue
            patch_result.show_target(_label(targets, one), one, order, _held_back(next_patch, one))
            warn(*_not_included(order, policy.get("include_held", [])))
            if one.condition and one.condition.state == "regressed":
                warn(f"{one.name} {one.condition.words}; 'nanny-ops status' shows the failure.")
            if order and order.report and order.report.regression_check:
                print_lines(_findings(one, order.report.regression_check), err=True)
    else:
        manner.results.extend(rows)
    return max(_worst_code(one, order, manner.fail_on) for one, order in results)


def _findings(target: RolloutTarget, check: RegressionCheck) -> list[str]:
    """Return the failures without a known cause, or that all failures have ended, and the unwatched parts."""
    lines = []
    if target.condition and target.condition.has_failure:
        failing = [one.text for one in check.regressions if one.state == FAILS]
        lines += [*failing[:3], f"{target.name} {target.condition.words}; 'nanny-ops status' shows the details."]
    elif check.regressions and not any(one.is_open for one in check.regressions):
        lines.append("The failure that monitoring found earlier is resolved.")
    return [*lines, *check.unwatched]


def _repairs(plan: RolloutPlan, ended: list[RolloutTarget], *, accepts_loss: bool) -> list[str]:
    """Return what has become of each target that needed repair before this patch."""
    damaged = {(one.target, one.name) for one in plan.targets if one.needs_repair}
    regressed = {(one.target, one.name) for one in plan.targets if one.has_regression}
    failing = {(one.target, one.name) for one in plan.targets if one.has_failure}
    lines = []
    for target in ended:
        if (target.target, target.name) not in damaged:
            if accepts_loss and (target.target, target.name) in regressed:
                lines.append(f"The regression of {target.name} is accepted.")
            elif accepts_loss and (target.target, target.name) in failing:
                lines.append(f"The failure of {target.name} is accepted.")
            elif accepts_loss:
                lines.append(f"{target.name} had no failure to accept.")
        elif accepts_loss:
            lines.append(f"The earlier failure of {target.name} is accepted, and needs no repair.")
        elif target.needs_repair:
            lines.append(
                f"{target.name} still needs repair: the failure from an earlier patch is not verified as fixed."
            )
            lines.append("'nanny-ops status' shows the failure. To accept the current state, add --accept-failure.")
        else:
            lines.append(f"{target.name} no longer needs repair.")
    return lines


def _worst_code(ended: RolloutTarget, order: PatchOperation | None, fail_on: str) -> int:
    code = _code(ended, order)
    # A degraded target counts as failed although its steps have a good outcome, so only its verdict has the cause.
    is_judged = ended.state == "succeeded" or (ended.state == "failed" and ended.outcome in GOOD)
    return max(code, _code_by_verdict(ended, fail_on)) if is_judged else code


def _code_by_verdict(ended: RolloutTarget, fail_on: str) -> int:
    """Return the exit code of a target whose outcome is good."""
    return patch_wait.code_by_verdict(ended.verdict, fail_on or "degraded")


def _label(targets: list[Target], ended: RolloutTarget) -> str:
    if len(targets) == 1:
        return targets[0].on(ended.node).label
    return printable(f"{ended.target.partition(':')[2]} {ended.name} on {ended.node}")


def _code(ended: RolloutTarget, order: PatchOperation | None) -> int:
    has_installed = ended.state == "succeeded" and order is not None and order.mode == "apply"
    if ended.is_left_broken or (has_installed and ended.needs_repair):
        return patch_wait.DAMAGED
    if ended.state == "succeeded":
        search = ended.verdict and ended.verdict.search
        if search and search.rollbacks:  # it works, but has lost the changes since its snapshot
            return patch_wait.ROLLED_BACK
        return patch_wait.PARTIAL if order is not None and patch_wait.has_failed_updates(order) else exit_codes.DONE
    if ended.outcome is None or ended.outcome in GOOD:  # it was skipped, or stopped between two steps
        return patch_wait.NOT_STARTED if order is None else patch_wait.UNKNOWN
    if order is not None and ended.step == "patch" and order.outcome == ended.outcome:
        return patch_wait.code_of(order)
    code = patch_wait.CODES.get(ended.outcome, patch_wait.FAILED)
    return code if ended.step == "patch" else max(code, patch_wait.PARTIAL)  # the updates are installed
