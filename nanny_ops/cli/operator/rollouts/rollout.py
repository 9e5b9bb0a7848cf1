"""``nanny-ops rollout``: patch many targets ring by ring."""

from dataclasses import asdict
from typing import Annotated, get_args

import typer

from nanny_ops.cli.operator.patching import rollout_view
from nanny_ops.cli.operator.patching.rollout_totals import format_counts, repair_note
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.short_id import BY_NAME, id_argument
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, Note, age, in_order, is_piped, show
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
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
Hash = Annotated[str, typer.Option("--plan", metavar="HASH", help="Only if the plan still has this hash.")]
Watch = Annotated[bool, typer.Option("--watch", help="Follow it until it ends or halts.")]


@app.command("list")
def list_rollouts(
    state: Annotated[str, choice(get_args(RolloutState), "Only in this state")] = "",
    name: Annotated[str, typer.Option(help="Only with this name, or of this schedule.")] = "",
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List rollouts, newest first."""
    # A patch by hand is no rollout to people. Programs get it in the list, and so does a search by name.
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


def _report(client: Client, rollout: Rollout, *, watch: bool, as_json: bool) -> None:
    if watch:
        rollout_view.follow(client, rollout, as_json=as_json)
    else:
        rollout_view.show_state(rollout, as_json=as_json)


def _add_action(action: RolloutAction) -> None:
    @app.command(action, help=ACTIONS[action])
    def steer(rollout: Key, watch: Watch = False, as_json: AsJson = False) -> None:
        with connect() as client:
            _report(client, client.steer_rollout(rollout, action), watch=watch, as_json=as_json)


for _action in ACTIONS:
    _add_action(_action)
