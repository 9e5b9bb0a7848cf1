"""``nanny-ops patch run``: one order, or with selection options one for each matching target."""

import sys
import uuid
from dataclasses import asdict, dataclass, fields, replace
from typing import Annotated, Any, TypeVar, get_args

import typer

from nanny_ops.cli.operator.patching import patch_choice
from nanny_ops.cli.operator.patching.patch_batch import EMPTY, follow_batch, show_batch
from nanny_ops.cli.operator.patching.patch_view import follow
from nanny_ops.cli.operator.patching.patch_wait import Waiter
from nanny_ops.cli.operator.support import guest_as_package, shared_options
from nanny_ops.cli.operator.support.choice import FAIL_ON_HELP, FAILING
from nanny_ops.cli.operator.support.choice import choice as one_of
from nanny_ops.cli.operator.support.command_group import typed_options
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.name_lookup import find_agent
from nanny_ops.cli.operator.support.short_id import prefix_callback
from nanny_ops.cli.operator.support.target import resolve_target, vmids_of
from nanny_ops.cli.terminal.table import AsJson, show_one, warn
from nanny_ops.client import Client
from nanny_ops.errors import NannyError, SettingsError
from nanny_ops.protocol.logic import careful as careful_defaults
from nanny_ops.protocol.logic import probe_text
from nanny_ops.protocol.operation import parse_vmid
from nanny_ops.protocol.patch import DEFAULT_TIMEOUT
from nanny_ops.protocol.patch_order import DECLARED, DEFAULT_LOCK_TIMEOUT, Conffiles, PatchOptions, Protect, Rollback

TARGETS_PANEL, METHOD_PANEL, SAFETY_PANEL = "Targets", "Upgrade", "Safety"
Words = list[str] | None
WEAKER = (
    "This command has no canary, no search for a faulty update, no repeated health check and no rollback for a "
    "failed web page or port. It can exit with 0 although a guest is broken. "
    "Use 'nanny-ops patch GUEST --careful' or 'nanny-ops patch --all' for those."
)
Careful = Annotated[bool, typer.Option("--careful", help="Install, with a snapshot, health check and rollback.")]


GUEST_FORMS = "names or VMIDs, a range such as 100-120, or a pattern such as 'web*'."
EXCLUDE_HELP = "Packages to skip; repeatable or comma-separated."
INCLUDE_HELD_HELP = "Install this suspected update although it is held; repeatable."
IMAGES_HELP = "Also update the images of Docker Compose projects."
UPDATERS_HELP = "Also run the updaters of applications, such as community-scripts' update."
OUTSIDE_DATA_HELP = "Update this project or application despite data outside the snapshot; no rollback then."
#: The selection of --cve without any other.
EVERY_KIND = {"kinds": ["host", "lxc", "qemu"]}
#: The flags that their declarations add to the command, with their help.
FLAGS = {name: option.help for name, option in DECLARED.items() if option.help}
#: Options whose names and values are those of the order.
PASSED_THROUGH = (
    "security_only", "script_args", "expires_at", "dist_upgrade", "autoremove", "conffiles", "repair", "protect",
    "backup_storage", "rollback", "snapshot_keep", "start_stopped", "restart_services", "rehearse", "keep_backups",
    *FLAGS,
)  # fmt: skip
T = TypeVar("T")


def _with_flags(options: type[T]) -> type[T]:
    for name, text in FLAGS.items():
        options.__annotations__[name] = Annotated[bool, typer.Option(help=text, rich_help_panel=SAFETY_PANEL)]
        setattr(options, name, getattr(PatchOptions(), name))
    return options


@dataclass(frozen=True, kw_only=True)
@_with_flags
class RawOptions:
    """Every option of the command, as typed."""

    agent: Annotated[str, typer.Option(help="The agent's host name or id; not needed with --guest.")] = ""
    guest: Annotated[Words, typer.Option("--guest", "--lxc", help="A guest's number or name; repeatable.")] = None
    vmid: Annotated[
        Words, typer.Option(help="Guests by number: 100, or 100-120.", hidden=True, rich_help_panel=TARGETS_PANEL)
    ] = None
    name: Annotated[
        Words, typer.Option(help="By name; 'web*' is a pattern.", hidden=True, rich_help_panel=TARGETS_PANEL)
    ] = None
    tag: Annotated[Words, typer.Option(help="With a tag.", rich_help_panel=TARGETS_PANEL)] = None
    pool: Annotated[Words, typer.Option(help="In a pool or its nested pools.", rich_help_panel=TARGETS_PANEL)] = None
    node: Annotated[Words, typer.Option(help="The guests on a node, not the node.", rich_help_panel=TARGETS_PANEL)] = (
        None
    )
    cluster: Annotated[Words, typer.Option(help="In a cluster.", rich_help_panel=TARGETS_PANEL)] = None
    os: Annotated[Words, typer.Option(help="By distribution or family.", rich_help_panel=TARGETS_PANEL)] = None
    kind: Annotated[
        Words, one_of(("host", "lxc", "qemu"), "By kind (guests by default)", rich_help_panel=TARGETS_PANEL)
    ] = None
    security_updates: Annotated[
        bool,
        typer.Option(
            "--security-updates",
            help="Targets with known security updates; see --security-only.",
            rich_help_panel=TARGETS_PANEL,
        ),
    ] = False
    updates: Annotated[
        str, one_of(("security", "any", "unknown"), "With known updates", rich_help_panel=TARGETS_PANEL)
    ] = ""
    every: Annotated[bool, typer.Option("--all", help="All guests.", rich_help_panel=TARGETS_PANEL)] = False
    preview: Annotated[
        bool, typer.Option("--preview", help="Only list the selected targets.", rich_help_panel=TARGETS_PANEL)
    ] = False
    exclude_guest: Annotated[
        Words, typer.Option(metavar="GUEST", help=f"Not these guests: {GUEST_FORMS}", rich_help_panel=TARGETS_PANEL)
    ] = None
    exclude_vmid: Annotated[
        Words, typer.Option(help="Exclude guests by ID.", hidden=True, rich_help_panel=TARGETS_PANEL)
    ] = None
    exclude_name: Annotated[
        Words, typer.Option(help="Exclude by name.", hidden=True, rich_help_panel=TARGETS_PANEL)
    ] = None
    exclude_tag: Annotated[Words, typer.Option(help="Exclude by tag.", rich_help_panel=TARGETS_PANEL)] = None
    exclude_pool: Annotated[
        Words, typer.Option(help="Exclude a pool and its nested pools.", rich_help_panel=TARGETS_PANEL)
    ] = None
    exclude_node: Annotated[Words, typer.Option(help="Exclude by node.", rich_help_panel=TARGETS_PANEL)] = None
    exclude: Annotated[Words, typer.Option(help=EXCLUDE_HELP)] = None
    include_held: Annotated[
        Words, typer.Option(metavar="PACKAGE", help=INCLUDE_HELD_HELP, rich_help_panel=METHOD_PANEL)
    ] = None
    only: Annotated[
        Words, typer.Option(help="Only these packages; repeatable or comma-separated.", rich_help_panel=METHOD_PANEL)
    ] = None
    cve: Annotated[
        Words,
        typer.Option(
            help="Only the targets with this CVE, and the packages that fix it.", rich_help_panel=METHOD_PANEL
        ),
    ] = None
    security_only: Annotated[
        bool, typer.Option("--security-only", help="Install only security updates.", rich_help_panel=METHOD_PANEL)
    ] = False
    dist_upgrade: Annotated[
        bool, typer.Option("--dist-upgrade", help="Allow removal of packages.", rich_help_panel=METHOD_PANEL)
    ] = False
    autoremove: Annotated[
        bool, typer.Option("--autoremove", help="Remove unused dependencies.", rich_help_panel=METHOD_PANEL)
    ] = False
    conffiles: Annotated[
        str,
        one_of(
            get_args(Conffiles),
            "Keep modified config files, or hold back their packages",
            rich_help_panel=METHOD_PANEL,
        ),
    ] = "keep"
    repair: Annotated[
        bool, typer.Option("--repair", help="Repair an interrupted run first.", rich_help_panel=METHOD_PANEL)
    ] = False
    lock_timeout: Annotated[int, duration("Time to wait for a lock.", rich_help_panel=METHOD_PANEL)] = (
        DEFAULT_LOCK_TIMEOUT
    )
    as_shown: Annotated[
        str,
        typer.Option(
            help="Install only what this dry run listed.",
            callback=prefix_callback("patches"),
            rich_help_panel=METHOD_PANEL,
        ),
    ] = ""
    script: Annotated[
        str,
        typer.Option(
            help="A script's id; by default the shipped one for the target.",
            callback=prefix_callback("scripts"),
            rich_help_panel=METHOD_PANEL,
        ),
    ] = ""
    images: Annotated[bool, typer.Option(help=IMAGES_HELP, rich_help_panel=METHOD_PANEL)] = False
    updaters: Annotated[bool, typer.Option(help=UPDATERS_HELP, rich_help_panel=METHOD_PANEL)] = False
    accept_outside_data: Annotated[
        Words, typer.Option(metavar="NAME", help=OUTSIDE_DATA_HELP, rich_help_panel=METHOD_PANEL)
    ] = None
    script_args: Annotated[
        str, typer.Option(help="Additional arguments for the script.", rich_help_panel=METHOD_PANEL)
    ] = ""
    timeout: Annotated[int, duration("Time the script may run.", low=1, rich_help_panel=METHOD_PANEL)] = DEFAULT_TIMEOUT
    expires_at: Annotated[
        str, typer.Option(help="Expiry time if it has not started (UTC, ISO 8601).", rich_help_panel=METHOD_PANEL)
    ] = ""
    apply: Annotated[
        bool,
        typer.Option(
            "--apply/--dry-run",
            help="Install, by default with no snapshot and no rollback; or only list the updates.",
            rich_help_panel=SAFETY_PANEL,
        ),
    ] = False
    protect: Annotated[
        str,
        one_of(get_args(Protect), "Snapshot or backup before the patch", rich_help_panel=SAFETY_PANEL),
    ] = "none"
    backup_max_age: Annotated[int, duration("Maximum age of a backup.", unit="h", rich_help_panel=SAFETY_PANEL)] = 24
    backup_storage: Annotated[str, typer.Option(help="Storage for a new backup.", rich_help_panel=SAFETY_PANEL)] = ""
    keep_backups: Annotated[
        bool,
        typer.Option(
            "--keep-backups", help="Never remove the backups that the patch creates.", rich_help_panel=SAFETY_PANEL
        ),
    ] = False
    snapshot_keep: Annotated[
        int | None, typer.Option(min=0, max=100, help="Snapshots of nanny-ops to keep.", rich_help_panel=SAFETY_PANEL)
    ] = None
    snapshot_max_age: Annotated[
        int | None, duration("Time to keep snapshots.", unit="h", high=8760, rich_help_panel=SAFETY_PANEL)
    ] = None
    rollback: Annotated[str, one_of(get_args(Rollback), "When to roll back", rich_help_panel=SAFETY_PANEL)] = "auto"
    start_stopped: Annotated[
        bool,
        typer.Option("--start-stopped", help="Start a stopped guest, and stop it again.", rich_help_panel=METHOD_PANEL),
    ] = False
    rehearse: Annotated[
        bool,
        typer.Option(
            "--rehearse", help="Test the updates on a clone of the container first.", rich_help_panel=SAFETY_PANEL
        ),
    ] = False
    restart_services: Annotated[
        bool, typer.Option(help="Restart services that use replaced files.", rich_help_panel=SAFETY_PANEL)
    ] = False
    restart_except: Annotated[
        Words, typer.Option(help="Services not to restart; 'postgresql*' is a pattern.", rich_help_panel=SAFETY_PANEL)
    ] = None
    bake: Annotated[int, duration("Time to wait before health checks.", rich_help_panel=SAFETY_PANEL)] = 0
    pre_hook: Annotated[
        Words,
        typer.Option(
            help="SCRIPT or SCRIPT:ignore, run before.",
            callback=prefix_callback("scripts"),
            rich_help_panel=SAFETY_PANEL,
        ),
    ] = None
    post_hook: Annotated[
        Words,
        typer.Option(
            help="SCRIPT, SCRIPT:ignore or SCRIPT:always, run after.",
            callback=prefix_callback("scripts"),
            rich_help_panel=SAFETY_PANEL,
        ),
    ] = None
    probe: Annotated[Words, typer.Option(help=f"{probe_text.FORMS}.", rich_help_panel=SAFETY_PANEL)] = None
    watch: Annotated[bool, typer.Option("--watch", help="Follow it to its end.")] = False
    wait: Annotated[
        bool, typer.Option("--wait", help="Wait; the exit code shows the result.", rich_help_panel=SAFETY_PANEL)
    ] = False
    quiet: Annotated[
        bool, typer.Option("--quiet", help="Wait, and print only failures.", rich_help_panel=SAFETY_PANEL)
    ] = False
    fail_on: Annotated[str, one_of(FAILING, FAIL_ON_HELP, rich_help_panel=METHOD_PANEL)] = ""
    as_json: AsJson = False


@shared_options.from_fields(RawOptions, [field.name for field in fields(RawOptions)])
def run(context: typer.Context, careful: Careful = False, **given: Any) -> None:
    """Scan for updates; --careful installs them with snapshot and rollback. May exit with 0 on a broken guest."""
    typed = _checked(RawOptions(**given))
    order, select, exclusions = parse(typed)
    if careful:
        order = careful_defaults.policy(patch_choice.for_careful(order, typed_options(context)))
    if not typed.quiet:
        patch_choice.warn_if_unprotected(order, "" if careful else "--careful")
    if careful and sys.stderr is not None and sys.stderr.isatty() and not typed.quiet:  # cron would mail the line
        warn(WEAKER)
    guests = list(dict.fromkeys(patch_choice.split_values(typed.guest)))
    if guests and (select or typed.every):
        raise SettingsError("--guest names guests one by one; with selection options give --vmid or --name.")
    if typed.cve and not (guests or select or typed.every or typed.agent):
        select = EVERY_KIND
    if not (typed.every or typed.preview or exclusions) and _is_single(select, guests):
        bound = {"as_shown": typed.as_shown} if typed.as_shown else {}
        _run_one(typed, str((guests or select.get("vmids") or [""])[0]), order | bound)
        return
    if typed.as_shown:
        raise SettingsError("--as-shown is for one target: give one --guest, or --agent for a host.")
    if not typed.quiet:
        patch_choice.explain(select, order)
    body = {"order": order, "select": select, "exclude": exclusions, "all": typed.every, "dry": typed.preview}
    _run_many(typed, body)


def _checked(typed: RawOptions) -> RawOptions:
    """Return the options, in which --fail-on implies --wait. Raises SettingsError if they ask for two outputs."""
    if typed.fail_on and (typed.watch or typed.preview):
        raise SettingsError("--fail-on cannot be combined with --watch or --preview.")
    if (typed.wait or typed.quiet) and (typed.watch or typed.preview):
        raise SettingsError("--wait and --quiet cannot be combined with --watch or --preview.")
    if typed.quiet and typed.as_json:
        raise SettingsError("--quiet prints no result; use --wait with --json.")
    return replace(typed, wait=typed.wait or bool(typed.fail_on))


def parse(typed: RawOptions) -> tuple[dict[str, Any], dict[str, Any], dict[str, Any]]:
    """Return the terms of the order, the selection and the exclusion. Raises SettingsError."""
    return _order(typed), _select(typed), _exclusions(typed)


def _order(typed: RawOptions) -> dict[str, Any]:
    hooks = [patch_choice.hook("pre", text) for text in typed.pre_hook or ()]
    return {
        "mode": "apply" if typed.apply else "dry-run",
        "exclude": patch_choice.split_values(typed.exclude),
        "only": patch_choice.split_values(typed.only),
        "include_held": patch_choice.split_values(typed.include_held),
        "cves": patch_choice.split_values(typed.cve),
        "restart_except": patch_choice.split_values(typed.restart_except),
        "update_images": typed.images,
        "run_updaters": typed.updaters,
        "accept_outside_data": patch_choice.split_values(typed.accept_outside_data),
        "script_id": typed.script,
        "timeout_seconds": typed.timeout,
        "lock_timeout_seconds": typed.lock_timeout,
        "backup_max_age_hours": typed.backup_max_age,
        "snapshot_max_age_hours": typed.snapshot_max_age,
        "bake_seconds": typed.bake,
        "hooks": [*hooks, *(patch_choice.hook("post", text) for text in typed.post_hook or ())],
        "probes": [probe_text.parse(text) for text in typed.probe or ()],
        **{name: getattr(typed, name) for name in PASSED_THROUGH},
    }


def _select(typed: RawOptions) -> dict[str, Any]:
    named = {
        "names": typed.name,
        "tags": typed.tag,
        "pools": typed.pool,
        "nodes": typed.node,
        "clusters": typed.cluster,
        "os": typed.os,
        "kinds": typed.kind,
    }
    if typed.security_updates and typed.updates not in {"", "security"}:
        raise SettingsError(f"--security-updates and --updates {typed.updates} contradict each other; keep one.")
    updates = typed.updates or ("security" if typed.security_updates else "")
    return {**_split_options(named), **patch_choice.numbers(typed.vmid), **({"updates": updates} if updates else {})}


def _exclusions(typed: RawOptions) -> dict[str, Any]:
    numbers, names = patch_choice.numbers_and_names(typed.exclude_guest)
    named = {
        "names": [*(typed.exclude_name or ()), *names],
        "tags": typed.exclude_tag,
        "pools": typed.exclude_pool,
        "nodes": typed.exclude_node,
    }
    return {**_split_options(named), **patch_choice.numbers([*(typed.exclude_vmid or ()), *numbers])}


def _run_one(typed: RawOptions, guest: str, order: dict[str, Any]) -> None:
    agent, as_json = typed.agent, typed.as_json
    with connect() as client:
        agent_id, vmid = resolve_target(client, agent, guest)
        guest_as_package.check(client, order["exclude"], is_quiet=typed.quiet)
        if not typed.quiet:
            warn(*_forecast(client, agent_id, vmid, order))
        operation = client.place_patch({"agent_id": agent_id, "vmid": vmid, **order}, key=str(uuid.uuid4()))
        if typed.wait or typed.quiet:
            Waiter(client, typed.quiet, as_json, typed.fail_on).for_order(operation.id, guest or agent)
        elif typed.watch:
            follow(client, operation, as_json=as_json)
        elif as_json:
            show_one(asdict(operation), as_json=True)
        else:
            typer.echo(operation.id)


def _forecast(client: Client, agent_id: str, vmid: str, order: dict[str, Any]) -> list[str]:
    """Return what will not work in a single order; a dry run with a protection is judged as the patch that follows."""
    rehearsal = order["mode"] != "apply" and order["protect"] != "none"
    if order["mode"] != "apply" and not (rehearsal or order["exclude"] or order["only"]):
        return []
    terms = {name: value for name, value in order.items() if name != "as_shown"}
    terms |= {"mode": "apply"} if rehearsal else {}
    try:
        number = parse_vmid(vmid)
        target = {"kinds": ["lxc", "qemu"], "vmids": [number]} if number else {"kinds": ["host"]}
        found = client.place_batch({"order": terms, "select": {"agents": [agent_id], **target}, "dry": True})
    except NannyError:  # the order itself names what is wrong with it
        return []
    return [f"When it installs: {text}" if rehearsal else text for text in found.warnings] if found.placed else []


def _run_many(typed: RawOptions, body: dict[str, Any]) -> None:
    """Place a batch; the exit code is 4 if no target matches."""
    agent, as_json = typed.agent, typed.as_json
    with connect() as client:
        guest_as_package.check(client, body["order"]["exclude"], is_selection=True, is_quiet=typed.quiet)
        if typed.guest:
            body["select"] = {"vmids": vmids_of(client, agent, patch_choice.split_values(typed.guest))}
        if agent:
            select = {**body["select"], "agents": [find_agent(client, agent)["agent_id"]]}
            body["select"] = {"kinds": ["lxc", "qemu"], **select}
        batch = client.place_batch(body, key=str(uuid.uuid4()))
        warn(*batch.warnings)
        if typed.wait or typed.quiet:
            Waiter(client, typed.quiet, as_json, typed.fail_on).for_batch(batch)
        elif typed.watch and batch.placed and not batch.dry:
            follow_batch(client, batch, as_json=as_json)
            return
    show_batch(batch, as_json=as_json)
    if not batch.placed:
        raise typer.Exit(EMPTY)


def _is_single(select: dict[str, Any], guests: list[str]) -> bool:
    """Return whether the options name one guest, or with --agent one host, as they did before selections existed."""
    return len(guests) < 2 and (not select or (set(select) == {"vmids"} and len(select["vmids"]) == 1))


def _split_options(named: dict[str, Words]) -> dict[str, list[str]]:
    return {field: patch_choice.split_values(given) for field, given in named.items() if given}
