"""``nanny-ops node patch``: drain, patch, reboot and refill nodes, one after the other."""

import inspect
import shlex
import uuid
from dataclasses import asdict, dataclass
from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.maintenance import maintenance_option, maintenance_view
from nanny_ops.cli.operator.maintenance.maintenance_option import PANEL
from nanny_ops.cli.operator.patching import run_options
from nanny_ops.cli.operator.support import shared_options
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import WORDS, Noun, NounGroup
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import parse_duration
from nanny_ops.cli.operator.support.emergency import Emergency
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.operator.support.short_id import id_argument
from nanny_ops.cli.terminal.table import AsJson, Limit, show, show_one
from nanny_ops.protocol.maintenance import MaintenanceAction
from nanny_ops.protocol.rollout import RebootRule

Key = Annotated[str, id_argument("MAINTENANCE", "maintenances", text="A node's name, an id or a unique id prefix.")]
Nodes = Annotated[list[str], typer.Argument(metavar="NODE", help="Names of the nodes.")]
Watch = Annotated[bool, typer.Option("--watch", help="Follow it until it ends, halts or is paused.")]
#: Options of ``patch`` that apply to a node.
PATCH_OPTIONS = (
    "exclude", "only", "security_only", "dist_upgrade", "autoremove", "conffiles", "repair", "lock_timeout", "script",
    "script_args", "timeout", "bake", "pre_hook", "post_hook", "probe", "save_packages",
)  # fmt: skip


class RunByDefault(NounGroup):
    """Treats ``node patch pve1`` as ``node patch run pve1``."""

    def implied_verb(self, _args: list[str]) -> str:
        """Return the verb of a line that begins with none."""
        return "run"

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Insert the command where none is named."""
        named = not args or args[0] in self.commands or args[0] in {"-h", *ctx.help_option_names}
        return super().parse_args(ctx, args if named else ["run", *args])


app = Noun("Drain, patch and reboot nodes. 'node patch NODE...' is short for 'run'.", name="patch", cls=RunByDefault)


@dataclass(frozen=True, kw_only=True)
class RawOptions(run_options.PolicyOptions):
    """The options, as typed."""

    as_json: AsJson = False
    reboot: Annotated[str, choice(get_args(RebootRule), "When to reboot")] = "if-required"
    restart_containers: maintenance_option.RestartContainers = False
    with_local_disks: maintenance_option.WithLocalDisks = False
    remove_snapshots: maintenance_option.RemoveSnapshots = False
    allow_downtime: maintenance_option.AllowDowntime = False
    allow_quorum_loss: maintenance_option.AllowQuorumLoss = False
    ignore_services: maintenance_option.IgnoreServices = False
    kernel_trial: maintenance_option.KernelTrial = False
    emergency: Emergency = ""
    service_tag: Annotated[
        run_options.Words, typer.Option(help="Tags that name a service; 'service-*' by default.", rich_help_panel=PANEL)
    ] = None
    parallel: maintenance_option.Parallel = 2
    migration_timeout: maintenance_option.MigrationTimeout = "2h"
    reboot_timeout: Annotated[
        str, typer.Option(help="Timeout of a reboot.", metavar="DURATION", rich_help_panel=PANEL)
    ] = "15m"
    max_wait: Annotated[
        str,
        typer.Option(help="Time to wait for a safety check (gate) to pass.", metavar="DURATION", rich_help_panel=PANEL),
    ] = "15m"
    until: Annotated[str, typer.Option(help="Time by which it must end (UTC, ISO 8601).", rich_help_panel=PANEL)] = ""


with_options = shared_options.from_fields(RawOptions, [*inspect.get_annotations(RawOptions), *PATCH_OPTIONS])


@app.command("run")
@with_options
def run(
    ctx: typer.Context,
    nodes: Nodes,
    apply: Annotated[bool, typer.Option("--apply/--dry-run", help="Run it, or only show the plan.")] = False,
    watch: Watch = False,
    **given: Any,
) -> None:
    """Show the plan, or with --apply run it."""
    typed = RawOptions(**given)
    request = _request(nodes, typed, apply=apply)
    with connect() as client:
        started = client.start_maintenance(request, key=str(uuid.uuid4()))
        if watch or not apply:
            maintenance_view.follow(client, started.id, as_json=typed.as_json, new=True, command=_applying(ctx))
        elif typed.as_json:
            show_one(asdict(started), as_json=True)
        else:
            typer.echo(started.id)


@app.command("list")
def list_maintenances(as_json: AsJson = False, limit: Limit = 50) -> None:
    """List maintenance runs and plans, newest first."""
    with connect() as client:
        found = client.maintenances(limit)
    show(
        [asdict(item) if as_json else maintenance_view.summary(item) for item in found],
        maintenance_view.COLUMNS,
        as_json=as_json,
    )


@app.command("show")
def show_maintenance(maintenance: Key, watch: Watch = False, as_json: AsJson = False) -> None:
    """Show the steps, safety checks and guests of a maintenance."""
    with connect() as client:
        if watch:
            maintenance_view.follow(client, maintenance, as_json=as_json)
        else:
            maintenance_view.show_maintenance(client.maintenance(maintenance), as_json=as_json)


@app.command("pause")
def pause(maintenance: Key, as_json: AsJson = False) -> None:
    """Start no further step; running steps finish."""
    _act(maintenance, "pause", watch=False, as_json=as_json)


@app.command("resume")
def resume(maintenance: Key, watch: Watch = False, as_json: AsJson = False) -> None:
    """Repeat the safety checks and continue."""
    _act(maintenance, "resume", watch=watch, as_json=as_json)


@app.command("abort")
def abort(
    maintenance: Key,
    force: Annotated[
        bool, typer.Option("--force", help="Do not undo any step; for a node that stays offline.")
    ] = False,
    watch: Watch = False,
    as_json: AsJson = False,
) -> None:
    """Migrate all guests back and end the maintenance."""
    _act(maintenance, "abort", watch=watch, as_json=as_json, force=force)


def _act(key: str, action: MaintenanceAction, *, watch: bool, as_json: bool, force: bool = False) -> None:
    with connect() as client:
        found = client.act_on_maintenance(key, action, force=force)
        if watch:
            maintenance_view.follow(
                client, key, as_json=as_json, wanted="aborted" if "abort" in found.state else "completed"
            )
        elif as_json:
            show_one(asdict(found), as_json=True)
        else:
            show_one({"maintenance": found.id, "state": found.state, "reason": found.reason}, as_json=False)
            maintenance_view.show_left(found)


def _applying(ctx: typer.Context) -> str:
    """Return the command that runs what was planned, with all nodes and options as they were typed."""
    words = [word for word in ctx.meta[WORDS] if word != "--dry-run"]
    words.insert(words.index("--") if "--" in words else len(words), "--apply")
    return f"nanny-ops node patch run {shlex.join(words)}"


def _request(nodes: list[str], typed: RawOptions, *, apply: bool) -> dict[str, Any]:
    as_typed = ["reboot", "restart_containers", "with_local_disks", "allow_downtime", "ignore_services", "parallel"]
    as_typed += ["allow_quorum_loss", "remove_snapshots", "kernel_trial", "until"]
    return {
        "nodes": split_values(nodes),
        "policy": run_options.to_policy(vars(typed))
        | {"mode": "apply" if apply else "dry-run", "emergency": typed.emergency},
        "migration_timeout_seconds": parse_duration(typed.migration_timeout),
        "reboot_timeout_seconds": parse_duration(typed.reboot_timeout),
        "wait_seconds": parse_duration(typed.max_wait),
        **({"service_tags": split_values(typed.service_tag)} if typed.service_tag else {}),
        **{name: getattr(typed, name) for name in as_typed},
    }
