"""``nanny-ops patch GUEST``: patch with a snapshot and a health check, after showing what will happen.

It starts a rollout, since only a rollout reboots where that is required. ``patch_careful.py`` has ``--careful``.
"""

import shlex
import uuid
from contextlib import suppress
from dataclasses import asdict, dataclass
from fnmatch import fnmatchcase
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.patching import (
    exclusion_prompt,
    patch_careful,
    patch_choice,
    patch_result,
    patch_run,
    patch_wait,
)
from nanny_ops.cli.operator.support import guest_as_package, shared_options
from nanny_ops.cli.operator.support.choice import FAIL_ON_HELP, FAILING, choice
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.target import HOST_HELP, NO_WAIT_HELP, Target, Yes, find_target
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import AsJson, print_lines, printable, shortened, show, show_one, warn
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NannyError, SettingsError, ValidationFailed
from nanny_ops.protocol.logic import careful, plan_words
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.patch_report import BY_PACKAGE_MANAGER
from nanny_ops.protocol.regression import FAILS, RegressionCheck
from nanny_ops.protocol.rollout import (
    MAX_RECHECK_MINUTES,
    MAX_TARGETS,
    SETTLED_STATES,
    Rollout,
    RolloutPlan,
    RolloutTarget,
)

DOING = {"patch": "Patching.", "reboot": "Rebooting.", "probe": "Running the health check."}
#: The options that the short help only names.
MORE = "More"
CHECKING = "Checking for updates."
DRY_RUN: dict[str, Any] = {"mode": "dry-run", "protect": "none", "probes": []}
#: The options that are declared in ``RawOptions``, each with its field of the policy.
SHARED = {
    **{name: name for name in ("only", "include_held", "autoremove", "repair", "start_stopped", "accept_outside_data")},
    "dist_upgrade": "dist_upgrade",
    "cve": "cves",
    "images": "update_images",
    "updaters": "run_updaters",
    "script": "script_id",
}
ExcludeGuest = Annotated[
    list[str] | None, typer.Option(metavar="GUEST", help="With --all or --tag: not this guest.", rich_help_panel=MORE)
]
IgnoreExclusion = Annotated[
    bool, typer.Option("--ignore-exclusion", help="Patch an excluded guest this once.", rich_help_panel=MORE)
]
AcceptLoss = Annotated[
    bool,
    typer.Option("--accept-failure", help="Accept a failure that an earlier patch caused.", rich_help_panel=MORE),
]
Rehearse = Annotated[
    bool, typer.Option("--rehearse", help="Test the updates on a clone of each container first.", rich_help_panel=MORE)
]
Names = Annotated[list[str] | None, typer.Argument(metavar="TARGET", help="Names or numbers of guests, or one host.")]
Careful = Annotated[bool, typer.Option("--careful", help="Add a canary, bisection, second health check and report.")]
Tags = Annotated[
    list[str] | None,
    typer.Option("--tag", help="Guests with this tag, a canary first; implies --careful.", rich_help_panel=MORE),
]
Quiet = Annotated[
    bool,
    typer.Option("--quiet", help="With --careful: print nothing unless a guest needs attention.", rich_help_panel=MORE),
]
Recheck = Annotated[
    int | None,
    duration(
        f"With --careful: wait before the second health check ({careful.SCHEDULE['recheck_minutes']}m); 0 for none.",
        unit="m",
        high=MAX_RECHECK_MINUTES,
        rich_help_panel=MORE,
    ),
]
Rollback = Annotated[
    str, choice(("auto", "never"), "Whether to roll back after a failed health check", rich_help_panel=MORE)
]


@dataclass(frozen=True)
class _Manner:
    """The options that say how the command asks, waits and prints."""

    yes: bool
    quiet: bool
    no_wait: bool
    as_json: bool
    fail_on: str


@shared_options.from_fields(patch_run.RawOptions, SHARED)
def now(
    ctx: typer.Context,
    names: Names = None,
    everything: Annotated[
        bool, typer.Option("--all", help="All running guests, a canary first; implies --careful.")
    ] = False,
    tags: Tags = None,
    exclude_guest: ExcludeGuest = None,
    is_careful: Careful = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only check for updates, and list them.")] = False,
    security_only: Annotated[bool, typer.Option("--security-only", help="Install only security updates.")] = False,
    exclude: Annotated[list[str] | None, typer.Option(help="Packages to skip; repeatable.")] = None,
    ignore_exclusion: IgnoreExclusion = False,
    accept_loss: AcceptLoss = False,
    no_reboot: Annotated[bool, typer.Option("--no-reboot", help="Do not reboot, even if that is required.")] = False,
    rollback: Rollback = "auto",
    rehearse: Rehearse = False,
    recheck: Recheck = None,
    fail_on: Annotated[str, choice(FAILING, FAIL_ON_HELP, rich_help_panel=MORE)] = "",
    host: Annotated[bool, typer.Option("--host", help=HOST_HELP, rich_help_panel=MORE)] = False,
    yes: Yes = False,
    quiet: Quiet = False,
    no_wait: Annotated[bool, typer.Option("--no-wait", help=NO_WAIT_HELP, rich_help_panel=MORE)] = False,
    as_json: AsJson = False,
    **given: Any,
) -> None:
    """Patch guests with snapshot, health check and rollback; 'now' is optional.

    After a confirmation, each guest gets a snapshot or backup and its updates. The guest is rolled back if the health
    check fails, and rebooted if an update requires a reboot.
    """
    names, tags = patch_choice.split_values(names) or names or [], patch_choice.split_values(tags)
    if sum(map(bool, (names, tags, everything))) != 1 or (host and not names):
        raise SettingsError("Name the guests, as in 'nanny-ops patch 101', or give either --all or --tag TAG.")
    if names and exclude_guest:
        raise SettingsError("--exclude-guest is for --all and --tag; name only the guests that you want to patch.")
    is_careful, manner = is_careful or not names, _Manner(yes, quiet, no_wait, as_json, fail_on)
    _check_options(manner, is_careful=is_careful, dry_run=dry_run, accept_loss=accept_loss, recheck=recheck)
    order, _, left_out = patch_run.parse(patch_run.RawOptions(exclude=exclude, exclude_guest=exclude_guest, **given))
    policy = {field: order[field] for field in ("exclude", *SHARED.values())}
    policy |= {"security_only": security_only, "rehearse": rehearse, "rollback": rollback}
    if policy["dist_upgrade"] and policy["only"]:  # apt's own full upgrade may keep the named package back
        policy["replace_packages"] = True
    with connect() as client:
        named = [find_target(client, name, host=host, ctx=ctx) for name in names]
        found = list({target.label: target for target in named}.values())
        guest_as_package.check(client, policy["exclude"], is_selection=not names, is_quiet=quiet)
        if dry_run:
            code = _look(client, found, _selection([], tags, left_out), policy, manner)
        elif is_careful:
            request = _selection(found, tags, left_out) | {"policy": policy | {"ignore_exclusion": ignore_exclusion}}
            if recheck is not None:
                request["recheck_minutes"] = recheck
            code = _patch_carefully(client, request | {"reboot": "never"} if no_reboot else request, manner)
        else:
            guests = [one.guest for one in found]
            policy |= exclusion_prompt.for_patch(guests, ignores=ignore_exclusion, may_ask=not yes)
            request = _request(found, policy, reboots=not no_reboot) | {"accept_loss": accept_loss}
            code = _patch(client, found, request, manner)
    raise typer.Exit(code)


def _check_options(manner: _Manner, *, is_careful: bool, dry_run: bool, accept_loss: bool, recheck: int | None) -> None:
    """Raise SettingsError for options that do not go together."""
    if (manner.as_json or manner.quiet) and not (manner.yes or dry_run):
        option = "--json" if manner.as_json else "--quiet"
        raise SettingsError(f"{option} cannot ask for confirmation; add --yes or --dry-run.")
    if manner.quiet and not is_careful:
        raise SettingsError("--quiet requires --careful.")
    if recheck is not None and not is_careful:
        raise SettingsError("--recheck requires --careful.")
    if is_careful and accept_loss:
        raise SettingsError(
            "--accept-failure cannot be combined with --careful; run 'nanny-ops patch GUEST --accept-failure'."
        )
    if is_careful and manner.fail_on:
        raise SettingsError(
            "--fail-on cannot be combined with --careful, which fails whenever a guest needs attention."
        )


def _selection(targets: list[Target], tags: list[str], left_out: dict[str, Any]) -> dict[str, Any]:
    """Return the name and the selection of a rollout of these guests, of those with the tags, or else of all."""
    if tags:
        return {"name": f"tag {', '.join(tags)}"[:128], "select": {"tags": tags}, "exclude": left_out}
    if not targets:
        return {"name": "all guests", "select": {}, "all": True, "exclude": left_out}
    guests = [target.guest for target in targets if target.guest]
    if len(guests) < len(targets):
        raise SettingsError("--careful is for guests, since a host has no snapshot. Use 'nanny-ops node patch NODE'.")
    return {
        "name": ", ".join(target.name for target in targets)[:128],
        "select": {"guest_ids": _distinct(guests, "id")},
    }


def _look(
    client: Client, targets: list[Target], selection: dict[str, Any], policy: dict[str, Any], manner: _Manner
) -> int:
    """Make a dry run of the targets, or else of the selection, and return the exit code."""
    if targets:
        request = _request(targets, policy | DRY_RUN, reboots=False)
        _plan(client, request, len(targets))
    else:
        request = selection | {"policy": policy | DRY_RUN, "by_hand": True}
        request["rings"] = [careful.ring_by_hand(MAX_TARGETS)]
    ended = _run(client, request, manner, DOING | {"patch": CHECKING})
    if ended is None:
        return exit_codes.DONE
    if manner.as_json:
        return _report(client, targets, ended, manner, policy)
    lines = exclusion_prompt.describe([target.guest for target in targets])
    if lines:
        policy = policy | {"ignore_exclusion": True}
    patch = _request(targets, policy, reboots=False) if targets else request | {"policy": policy | {"mode": "apply"}}
    plan = None  # a dry run also lists suspects, and only the plan of the patch shows which it would leave
    with suppress(NannyError):  # the dry run has its result, and the patch will say why it is refused
        plan = client.plan_rollout(patch)
        lines += [*plan_words.left_updates(plan), *_how_to_install(plan)]
    code = _report(client, targets, ended, manner, policy, plan)
    if targets:
        print_lines(lines, err=True)
    return code


def _patch(client: Client, targets: list[Target], request: dict[str, Any], manner: _Manner) -> int:
    """Patch while somebody watches, and return the exit code."""
    plan = _plan(client, request, len(targets))
    _confirm(plan, targets, yes=manner.yes)
    ended = _run(client, request, manner, DOING)
    if ended is None:
        return exit_codes.DONE
    code = _report(client, targets, ended, manner, request["policy"])
    if not manner.as_json:
        print_lines(_repairs(plan, ended, accepts_loss=request["accept_loss"]))
    return code


def _patch_carefully(client: Client, request: dict[str, Any], manner: _Manner) -> int:
    rollout = patch_careful.start(client, request, yes=manner.yes, quiet=manner.quiet)
    if not manner.no_wait:
        return patch_careful.finish(client, rollout, quiet=manner.quiet, as_json=manner.as_json)
    if manner.as_json or not manner.quiet:
        _show_started(rollout, as_json=manner.as_json)
    return exit_codes.DONE


def _run(client: Client, request: dict[str, Any], manner: _Manner, doing: dict[str, str]) -> list[RolloutTarget] | None:
    """Start a rollout, and return its targets at its end; None if the command does not wait."""
    rollout = client.start_rollout(request, key=str(uuid.uuid4()))
    if manner.fail_on or not manner.no_wait:
        return _follow(client, rollout.id, sum(rollout.counts.values()), doing)
    _show_started(rollout, as_json=manner.as_json)
    return None


def _show_started(rollout: Rollout, *, as_json: bool) -> None:
    if as_json:
        show_one(asdict(rollout), as_json=True)
    else:
        typer.echo(rollout.id)


def _request(targets: list[Target], policy: dict[str, Any], *, reboots: bool) -> dict[str, Any]:
    guests = [target.guest for target in targets if target.guest]
    select: dict[str, Any] = {"agents": [targets[0].agent_id]}
    if len(targets) > 1 and len(guests) < len(targets):
        raise SettingsError("Name several guests, or one host. 'nanny-ops node patch' patches several nodes.")
    if guests:  # not by their agents: the one that reports a guest may be that of another node
        select = {"vmids": _distinct(guests, "vmid"), "nodes": _distinct(guests, "node")}
        select |= {"clusters": _distinct(guests, "cluster")} if all(guest["cluster"] for guest in guests) else {}
    names = [target.name for target in targets]
    return careful.by_hand(names, select, policy, reboots=reboots and bool(guests))  # a node's would stop its guests


def _distinct(guests: list[dict[str, Any]], field: str) -> list[Any]:
    return sorted({guest[field] for guest in guests})


def _plan(client: Client, request: dict[str, Any], count: int) -> RolloutPlan:
    """Return the plan. Raises Conflict unless it has the ``count`` targets that were named, and no other."""
    try:
        plan = client.plan_rollout(request)
    except ValidationFailed as error:
        if error.field != "select":
            raise
        warnings, left_out = error.details.get("warnings", []), error.details.get("left_out")
        reasons = [*warnings, _why_not(left_out)] if left_out else warnings
        raise Conflict(" ".join(reasons) or error.problem) from error
    planned = sum(len(ring.targets) for ring in plan.rings)
    if planned > count or (count > 1 and planned + len(plan.skipped) > count):
        raise Conflict("Other nodes have guests with these numbers; add --careful, which tells them apart.")
    if planned < count:
        raise Conflict(" ".join([*(_why_not(asdict(item)) for item in plan.skipped), "Nothing was changed."]))
    return plan


def _why_not(left_out: dict[str, Any]) -> str:
    """Return why a target cannot be patched, without the advice to change a selection that nobody has typed."""
    reason = left_out["reason"]
    if "start_stopped" in reason:  # that is the name in the API
        reason = "The guest is not running; start it, or add --start-stopped."
    return f"{left_out['name']} is skipped: {reason}"


def _confirm(plan: RolloutPlan, targets: list[Target], *, yes: bool) -> None:
    """Describe a plan, and exit unless the admin agrees to it."""
    _describe(plan, targets[0], asks=not yes)
    if not (yes or prompt.confirm(f"Patch {plan_words.join(target.label for target in targets)} now?")):
        typer.echo("Nothing was changed.", err=True)
        raise typer.Exit(exit_codes.FAILED)


def _describe(plan: RolloutPlan, target: Target, *, asks: bool) -> None:
    """Print what is peculiar to this plan; before a question, also the updates and whether a reboot may follow."""
    lines = [*(plan_words.outline(plan) if asks else ()), *plan_words.exceptions(plan)]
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


def _follow(client: Client, rollout_id: str, count: int, doing: dict[str, str]) -> list[RolloutTarget]:
    """Print each step until the rollout ends or stops, and return its targets."""
    shown: dict[tuple[str, str | None], str] = {}
    with patch_wait.report_if_interrupted(f"nanny-ops report {shortened(rollout_id)}"):
        for _ in client.watch("orders", rollout_id):
            state = client.rollout(rollout_id).state
            for target in client.rollout_targets(rollout_id, count):
                is_check = target.step == "patch" and target.orders.get("check", "") == target.orders.get("patch")
                running = CHECKING if is_check else doing[target.step]
                line = {"running": running, "pending": target.reason}.get(target.state, "")
                if line and line != shown.get((target.target, target.node)):
                    typer.echo(printable(f"{target.name}: {line}" if count > 1 else line), err=True)
                    shown[target.target, target.node] = line
            if state in SETTLED_STATES:
                break
        return client.rollout_targets(rollout_id, count, records="true")


def _report(
    client: Client,
    targets: list[Target],
    ended: list[RolloutTarget],
    manner: _Manner,
    policy: dict[str, Any],
    next_patch: RolloutPlan | None = None,
) -> int:
    """Print how each target ended, and return the highest exit code of ``patch run --wait``."""
    results = [(one, client.patch(one.orders["patch"]) if "patch" in one.orders else None) for one in ended]
    rows = [{**asdict(one), "order": order and asdict(order)} for one, order in results]
    if not manner.as_json:
        for one, order in results:
            patch_result.show_target(_label(targets, one), one, order, _held_back(next_patch, one))
            warn(*_not_included(order, policy["include_held"]))
            if one.condition and one.condition.state == "regressed":
                warn(f"{one.name} {one.condition.words}; 'nanny-ops status' shows the failure.")
            if order and order.report and order.report.regression_check:
                print_lines(_findings(one, order.report.regression_check), err=True)
    elif len(targets) == 1:
        show_one(rows[0], as_json=True)
    else:
        show(rows, {}, as_json=True)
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
    damaged = {(one.target, one.name) for ring in plan.rings for one in ring.targets if one.needs_repair}
    regressed = {(one.target, one.name) for ring in plan.rings for one in ring.targets if one.has_regression}
    failing = {(one.target, one.name) for ring in plan.rings for one in ring.targets if one.has_failure}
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
    return max(code, _code_by_verdict(ended, fail_on)) if ended.state == "succeeded" else code


def _code_by_verdict(ended: RolloutTarget, fail_on: str) -> int:
    """Return the exit code of a target whose outcome is good; a control plane before 0.3.0 has no verdicts."""
    if ended.verdict is None and not fail_on:
        return exit_codes.DONE
    return patch_wait.code_by_verdict(ended.verdict, fail_on or "degraded")


def _label(targets: list[Target], ended: RolloutTarget) -> str:
    if len(targets) == 1:
        return targets[0].on(ended.node).label
    return printable(f"{ended.target.partition(':')[2]} {ended.name} on {ended.node}")


def _code(ended: RolloutTarget, order: PatchOperation | None) -> int:
    if ended.state == "succeeded":
        return patch_wait.PARTIAL if order is not None and patch_wait.has_failed_updates(order) else exit_codes.DONE
    if ended.outcome is None or ended.outcome in GOOD:  # it was skipped, or stopped between two steps
        return patch_wait.NOT_STARTED if order is None else patch_wait.UNKNOWN
    if order is not None and ended.step == "patch" and order.outcome == ended.outcome:
        return patch_wait.code_of(order)
    code = patch_wait.CODES.get(ended.outcome, patch_wait.FAILED)
    return code if ended.step == "patch" else max(code, patch_wait.PARTIAL)  # the updates are installed
