"""``nanny-ops rollout``: patch many targets ring by ring."""

import uuid
from dataclasses import asdict
from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.patching import patch_choice
from nanny_ops.cli.operator.patching.patch_batch import format_counts, repair_note
from nanny_ops.cli.operator.patching.patch_run import EVERY_KIND, Careful
from nanny_ops.cli.operator.rollouts import rollout_view
from nanny_ops.cli.operator.rollouts.rollout_terms import PANEL, to_terms, with_terms
from nanny_ops.cli.operator.support import guest_as_package
from nanny_ops.cli.operator.support.choice import FAIL_ON_HELP, FAILING, choice
from nanny_ops.cli.operator.support.command_group import Noun, typed_options
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.short_id import BY_NAME, id_argument
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, Note, age, in_order, is_piped, show
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic import careful as careful_defaults
from nanny_ops.protocol.rollout import MAX_TARGETS, Rollout, RolloutAction, RolloutState, TargetState

app = Noun("Follow, approve and stop staged rollouts.\n\nA schedule or 'nanny-ops patch' starts them.")
COLUMNS: dict[str, Column] = {
    "rollout": "id",
    "name": "name",
    "state": "state",
    "created": ("created_at", age),
    "targets": Note("result"),
}
PIPED = in_order(COLUMNS, "rollout", "name", "state", "targets", "created")
ACTIONS: dict[RolloutAction, str] = {
    "pause": "Pause a rollout; no further task starts.",
    "halt": "Halt a rollout and send its alert, as if a ring had failed.",
    "resume": "Continue; the failures that halted it are accepted.",
    "retry": "Try the failed and missed targets again.",
    "skip-ring": "Skip the rest of the current ring and its bake time.",
    "abort": "End a rollout permanently; running tasks finish.",
}
Key = Annotated[str, id_argument("ROLLOUT", "rollouts", text=BY_NAME)]
Title = Annotated[str, typer.Argument(metavar="NAME", help="A name for the rollout, shown in lists.")]
Window = Annotated[str, typer.Option(help="Run only in this maintenance window.")]
Until = Annotated[str, typer.Option(help="Run only until this time (ISO 8601).", rich_help_panel=PANEL)]
Hash = Annotated[
    str, typer.Option("--plan", metavar="HASH", help="Only if the plan still has this hash.", rich_help_panel=PANEL)
]
Watch = Annotated[bool, typer.Option("--watch", help="Follow it until it ends or halts.")]


@app.command("plan")
@with_terms
def plan(
    context: typer.Context,
    title: Title = "",
    careful: Careful = False,
    window: Window = "",
    until: Until = "",
    as_json: AsJson = False,
    **given: Any,
) -> None:
    """Show what 'rollout start' would do with the same options."""
    request = _terms(given) | {"name": title, "window": window, "until": until}
    with connect() as client:
        request = _completed(client, request, context, careful=careful)
        rollout_view.show_plan(client.plan_rollout(request), as_json=as_json)


@app.command("start")
@with_terms
def start(
    context: typer.Context,
    title: Title = "",
    careful: Careful = False,
    window: Window = "",
    until: Until = "",
    plan_hash: Hash = "",
    watch: Watch = False,
    fail_on: Annotated[str, choice(FAILING, FAIL_ON_HELP, rich_help_panel=PANEL)] = "",
    as_json: AsJson = False,
    **given: Any,
) -> None:
    """Start a staged rollout that scans for updates; --careful installs them with canary, snapshot and rollback."""
    request = _terms(given) | {"name": title, "window": window, "until": until}
    with connect() as client:
        request = _completed(client, request, context, careful=careful) | {"plan_hash": plan_hash}
        started = client.start_rollout(request, key=str(uuid.uuid4()))
        if not as_json:
            rollout_view.print_warnings(client.rollout_plan(started.id))
            if watch or fail_on:
                typer.echo(f"{started.id} has started.")
        _report(client, started, watch=watch, as_json=as_json, fail_on=fail_on)


def _terms(given: dict[str, Any]) -> dict[str, Any]:
    terms = to_terms(given)
    if terms["select"] or terms["all"]:
        return terms
    if not given["cve"]:
        raise SettingsError("Select the targets with --guest, --tag, --node or the like, or give --all.")
    return terms | {"select": EVERY_KIND}


def _completed(client: Client, request: dict[str, Any], context: typer.Context, *, careful: bool) -> dict[str, Any]:
    """Return a request with the careful defaults if they are wanted; say on stderr what it lacks and means."""
    guest_as_package.check(client, request["policy"]["exclude"], is_selection=True)
    if careful:
        typed = typed_options(context)
        policy = patch_choice.for_careful(request["policy"], typed)
        request = careful_defaults.terms(patch_choice.for_careful(request, typed) | {"policy": policy})
        may_reboot_host = "reboot" in request and "reboot" not in typed and "host" in request["select"].get("kinds", ())
        if may_reboot_host and client.plan_rollout(request | {"reboot": "never"}).has_host():
            typer.echo("A host is among the targets, so nothing is rebooted unless you give --reboot.", err=True)
            request["reboot"] = "never"
    patch_choice.warn_if_unprotected(request["policy"], "" if careful else "--careful")
    patch_choice.explain(request["select"], request["policy"])
    return request


@app.command("list")
def list_rollouts(
    state: Annotated[str, choice(get_args(RolloutState), "Only in this state")] = "",
    name: Annotated[str, typer.Option(help="Only with this name, or of this schedule.")] = "",
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List rollouts, newest first."""
    # A patch by hand is no rollout to people. Programs of earlier releases look for it here, also by its name.
    by_hand = "" if as_json or is_piped() or name else "omit"
    with connect() as client:
        found = client.rollouts(limit, state=state, name=name, by_hand=by_hand)
    rows = [asdict(rollout) for rollout in found]
    for row in () if as_json else rows:
        row["result"] = format_counts(row["counts"]) + repair_note(row["to_repair"])
    show(rows, COLUMNS, as_json=as_json, piped=PIPED)


@app.command("show")
def show_rollout(
    rollout: Key,
    its_plan: Annotated[bool, typer.Option("--plan", help="Show its plan.")] = False,
    watch: Watch = False,
    as_json: AsJson = False,
) -> None:
    """Show a rollout with its rings and failures, and the plan if that awaits approval."""
    with connect() as client:
        if its_plan:
            rollout_view.show_plan(client.rollout_plan(rollout), as_json=as_json)
            return
        found = client.rollout(rollout)
        if found.state == "awaiting_approval" and not as_json:
            rollout_view.show_plan(client.rollout_plan(rollout), as_json=False)
            print()
        if watch:
            rollout_view.follow(client, found, as_json=as_json)
        else:
            rollout_view.show_rollout(client, found, as_json=as_json)


@app.command("targets")
def list_targets(
    rollout: Key,
    state: Annotated[str, choice(get_args(TargetState), "Only in this state")] = "",
    as_json: AsJson = False,
    limit: Limit = MAX_TARGETS,
) -> None:
    """List the targets of a rollout."""
    with connect() as client:
        targets = client.rollout_targets(rollout, limit, state=state)
        if as_json:
            show([asdict(target) for target in targets], {}, as_json=True)
        else:
            rollout_view.show_targets(client.rollout(rollout), targets)


@app.command("approve")
def approve(rollout: Key, plan_hash: Hash = "", watch: Watch = False, as_json: AsJson = False) -> None:
    """Approve a plan; without --plan it is shown first."""
    if as_json and not plan_hash:
        raise SettingsError("With --json give --plan HASH; 'nanny-ops rollout show ROLLOUT --plan' shows it.")
    with connect() as client:
        if not plan_hash:
            shown = client.rollout_plan(rollout)
            rollout_view.show_plan(shown, as_json=False)
            if not prompt.confirm("Approve this plan?", f"--plan {shown.hash[:12]}"):
                raise typer.Exit(exit_codes.FAILED)
            plan_hash = shown.hash
        _report(client, client.approve_rollout(rollout, plan_hash), watch=watch, as_json=as_json)


def _report(client: Client, rollout: Rollout, *, watch: bool, as_json: bool, fail_on: str = "") -> None:
    if watch or fail_on:
        rollout_view.follow(client, rollout, as_json=as_json, fail_on=fail_on)
    else:
        rollout_view.show_state(rollout, as_json=as_json)


def _add_action(action: RolloutAction) -> None:
    @app.command(action, help=ACTIONS[action])
    def steer(rollout: Key, watch: Watch = False, as_json: AsJson = False) -> None:
        with connect() as client:
            _report(client, client.steer_rollout(rollout, action), watch=watch, as_json=as_json)


for _action in ACTIONS:
    _add_action(_action)
