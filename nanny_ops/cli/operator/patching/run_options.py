"""The options of a patch run, which ``patch`` and ``schedule`` share; ``node patch`` takes some of the policy's.

An option that was not typed is None, and its field is not sent: only the control plane has defaults.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Annotated, Any, TypeVar, get_args

import typer

from nanny_ops.cli.operator.patching import patch_choice
from nanny_ops.cli.operator.support import repetition, shared_options
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration, parse_duration
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, pick
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.operator.support.short_id import prefix_callback
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic import probe_text
from nanny_ops.protocol.patch_order import DECLARED, Conffiles, Protect, Rollback, UntestedRule
from nanny_ops.protocol.rollout import MAX_RECHECK_MINUTES, AfterFailure, RebootRule, Versions

#: The headings in the help.
TARGETS, UPGRADE, SAFETY, ROLLOUT = "Targets", "Upgrade", "Safety", "Rollout"
Words = list[str] | None
Flag = bool | None
Number = int | None
Text = str | None
GUEST_FORMS = "names or VMIDs, a range such as 100-120, or a pattern such as 'web*'."
RING = (
    "canary, tag=TAG, name=PATTERN or N%, then any of concurrency=N, widen, bake=30m, failures=N or N%, "
    "accept=OUTCOME, label=TEXT"
)
#: As the only value of ``--probe``, it switches the health check off.
NO_PROBE = "none"
#: The flags that their declarations in ``PatchOptions`` add, with their help.
FLAGS = {name: option.help for name, option in DECLARED.items() if option.help}
T = TypeVar("T")
#: Marks the id of a guest among names, which cannot contain a colon.
_BY_ID = "id:"


def _option(text: str, panel: str, *names: str, **more: Any) -> Any:
    return typer.Option(*names, help=text, rich_help_panel=panel, **more)


def _script(text: str, panel: str) -> Any:
    return _option(text, panel, callback=prefix_callback("scripts"))


def _with_flags(options: type[T]) -> type[T]:
    for name, text in FLAGS.items():
        options.__annotations__[name] = Annotated[Flag, _option(text, SAFETY)]
        setattr(options, name, None)
    return options


def _of_one_form(context: typer.Context, guests: Words) -> Words:
    """Return only names, or only numbers and ids: a selection with both would take the guests that match both."""
    numbers, names = patch_choice.numbers_and_names(guests)
    if context.resilient_parsing or not (numbers and names):
        return guests
    if any(re.search(r"[*?\[]", name) for name in names):
        raise SettingsError("--guest cannot mix a pattern with VMIDs; give the names of those guests.")
    with connect() as client:
        known = client.inventory("guests", ALL)
    return [*numbers, *(_BY_ID + pick(known, name, GUEST_NAMES, "guest")["id"] for name in names)]


@dataclass(frozen=True, kw_only=True)
@_with_flags
class PolicyOptions:
    """The options that say how each target is patched."""

    security_only: Annotated[Flag, typer.Option("--security-only", help="Install only security updates.")] = None
    exclude: Annotated[Words, typer.Option(help="Packages to skip; repeatable or comma-separated.")] = None
    only: Annotated[Words, _option("Only these packages; repeatable or comma-separated.", UPGRADE)] = None
    include_held: Annotated[
        Words, _option("Install this suspected update although it is held; repeatable.", UPGRADE, metavar="PACKAGE")
    ] = None
    cve: Annotated[Words, _option("Only the targets with this CVE, and the packages that fix it.", UPGRADE)] = None
    dist_upgrade: Annotated[Flag, _option("Allow removal of packages.", UPGRADE, "--dist-upgrade")] = None
    autoremove: Annotated[Flag, _option("Remove unused dependencies.", UPGRADE, "--autoremove")] = None
    conffiles: Annotated[
        Text,
        choice(
            get_args(Conffiles),
            "Keep modified config files (the default), or hold back their packages",
            rich_help_panel=UPGRADE,
        ),
    ] = None
    repair: Annotated[Flag, _option("Repair an interrupted run first.", UPGRADE, "--repair")] = None
    lock_timeout: Annotated[Number, duration("Time to wait for a lock; 5m by default.", rich_help_panel=UPGRADE)] = None
    script: Annotated[Text, _script("A script's id; by default the shipped one for the target.", UPGRADE)] = None
    script_args: Annotated[Text, _option("Additional arguments for the script.", UPGRADE)] = None
    timeout: Annotated[Number, duration("Time the script may run.", low=1, rich_help_panel=UPGRADE)] = None
    images: Annotated[Flag, _option("Also update the images of Docker Compose projects.", UPGRADE)] = None
    updaters: Annotated[
        Flag, _option("Also run the updaters of applications, such as community-scripts' update.", UPGRADE)
    ] = None
    accept_outside_data: Annotated[
        Words,
        _option(
            "Update this project or application despite data outside the snapshot; no rollback then.",
            UPGRADE,
            metavar="NAME",
        ),
    ] = None
    start_stopped: Annotated[Flag, _option("Start a stopped guest, and stop it again.", UPGRADE, "--start-stopped")] = (
        None
    )
    protect: Annotated[
        Text,
        choice(
            get_args(Protect),
            "Snapshot or backup before the patch (prefer-snapshot by default)",
            rich_help_panel=SAFETY,
        ),
    ] = None
    backup_max_age: Annotated[
        Number, duration("Maximum age of a backup; 24h by default.", unit="h", rich_help_panel=SAFETY)
    ] = None
    backup_storage: Annotated[Text, _option("Storage for a new backup; by default one with space.", SAFETY)] = None
    keep_backups: Annotated[
        Flag, _option("Never remove the backups that the patch creates.", SAFETY, "--keep-backups")
    ] = None
    snapshot_keep: Annotated[Number, _option("Snapshots of nanny-ops to keep.", SAFETY, min=0, max=100)] = None
    snapshot_max_age: Annotated[
        Number, duration("Time to keep snapshots.", unit="h", high=8760, rich_help_panel=SAFETY)
    ] = None
    rollback: Annotated[
        Text,
        choice(get_args(Rollback), "Roll back after a failed health check (auto by default)", rich_help_panel=SAFETY),
    ] = None
    rehearse: Annotated[Flag, _option("Test the updates on a clone of the container first.", SAFETY, "--rehearse")] = (
        None
    )
    restart_services: Annotated[Flag, _option("Restart services that use replaced files (the default).", SAFETY)] = None
    restart_except: Annotated[Words, _option("Services not to restart; 'postgresql*' is a pattern.", SAFETY)] = None
    bake: Annotated[Number, duration("Time to wait before health checks.", rich_help_panel=SAFETY)] = None
    pre_hook: Annotated[Words, _script("SCRIPT or SCRIPT:ignore, run before.", SAFETY)] = None
    post_hook: Annotated[Words, _script("SCRIPT, SCRIPT:ignore or SCRIPT:always, run after.", SAFETY)] = None
    probe: Annotated[
        Words, _option(f"Add to the health check: {probe_text.FORMS}. '{NO_PROBE}' switches it off.", SAFETY)
    ] = None


@dataclass(frozen=True, kw_only=True)
class RunOptions(PolicyOptions):
    """All options: also those that select the targets, and those for rings, reboots and approvals."""

    every: Annotated[Flag, typer.Option("--all", help="All running guests.")] = None
    tag: Annotated[Words, typer.Option(help="The guests with this tag.")] = None
    guest: Annotated[
        Words, _option(f"Only these guests: {GUEST_FORMS}", TARGETS, metavar="GUEST", callback=_of_one_form)
    ] = None
    pool: Annotated[Words, _option("In a pool or its nested pools.", TARGETS)] = None
    node: Annotated[Words, _option("The guests on a node, not the node.", TARGETS)] = None
    cluster: Annotated[Words, _option("In a cluster.", TARGETS)] = None
    os: Annotated[Words, _option("By distribution or family.", TARGETS)] = None
    kind: Annotated[Words, choice(("host", "lxc", "qemu"), "By kind (guests by default)", rich_help_panel=TARGETS)] = (
        None
    )
    updates: Annotated[Text, choice(("security", "any", "unknown"), "With known updates", rich_help_panel=TARGETS)] = (
        None
    )
    exclude_guest: Annotated[Words, _option(f"Not these guests: {GUEST_FORMS}", TARGETS, metavar="GUEST")] = None
    exclude_tag: Annotated[Words, _option("Exclude by tag.", TARGETS)] = None
    exclude_pool: Annotated[Words, _option("Exclude a pool and its nested pools.", TARGETS)] = None
    exclude_node: Annotated[Words, _option("Exclude by node.", TARGETS)] = None
    ring: Annotated[
        Words, _option(f"Add a ring, in place of the canary and the rest; comma-separated: {RING}.", ROLLOUT)
    ] = None
    versions: Annotated[
        Text,
        choice(
            get_args(Versions),
            "What later rings install; tested, the default, is what the canary got",
            rich_help_panel=ROLLOUT,
        ),
    ] = None
    if_gone: Annotated[
        Text,
        choice(
            get_args(UntestedRule),
            "If a tested version is not offered any more (skip by default)",
            rich_help_panel=ROLLOUT,
        ),
    ] = None
    if_untested: Annotated[
        Text,
        choice(
            get_args(UntestedRule),
            "If a target needs an update that no canary got (install by default)",
            rich_help_panel=ROLLOUT,
        ),
    ] = None
    min_age: Annotated[
        Number,
        duration(
            "Minimum time since an update check first found a version.", unit="h", high=90 * 24, rich_help_panel=ROLLOUT
        ),
    ] = None
    after_failure: Annotated[
        Text,
        choice(
            get_args(AfterFailure), "What later runs do after a failure (continue by default)", rich_help_panel=ROLLOUT
        ),
    ] = None
    recheck: Annotated[
        Number,
        duration(
            "Delay after the last patch until the health check is repeated; 0 for never.",
            unit="m",
            high=MAX_RECHECK_MINUTES,
            rich_help_panel=ROLLOUT,
        ),
    ] = None
    reboot: Annotated[
        Text, choice(get_args(RebootRule), "When to reboot a guest (if-required by default)", rich_help_panel=ROLLOUT)
    ] = None
    reboot_timeout: Annotated[Text, _option("Timeout of a reboot; 15m by default.", ROLLOUT, metavar="DURATION")] = None
    service_tag: Annotated[Words, _option("Tags that name a service; 'service-*' by default.", ROLLOUT)] = None
    max_wait: Annotated[
        Text,
        _option("Time after which a target that cannot start is missed; 15m by default.", ROLLOUT, metavar="DURATION"),
    ] = None
    approvers: Annotated[Number, _option("Users who must approve the plan.", ROLLOUT, min=0, max=2)] = None
    approval_hours: Annotated[
        Number,
        duration(
            "Time until the request for approval expires; 72h by default.",
            unit="h",
            low=1,
            high=720,
            rich_help_panel=ROLLOUT,
        ),
    ] = None


NAMES = tuple(field.name for field in fields(RunOptions))
with_options = shared_options.from_fields(RunOptions, NAMES)

_POLICY = frozenset(field.name for field in fields(PolicyOptions))
_SELECT = frozenset({"guest", "tag", "pool", "node", "cluster", "os", "kind", "updates"})
_EXCLUDE = frozenset({"exclude_guest", "exclude_tag", "exclude_pool", "exclude_node"})
#: The fields that are not named like their options.
_FIELDS = {
    "cve": "cves", "images": "update_images", "updaters": "run_updaters", "script": "script_id",
    "timeout": "timeout_seconds", "lock_timeout": "lock_timeout_seconds", "bake": "bake_seconds",
    "backup_max_age": "backup_max_age_hours", "snapshot_max_age": "snapshot_max_age_hours",
    "pre_hook": "hooks", "post_hook": "hooks", "probe": "probes",
    "every": "all", "tag": "tags", "pool": "pools", "node": "nodes", "cluster": "clusters", "kind": "kinds",
    "exclude_tag": "tags", "exclude_pool": "pools", "exclude_node": "nodes",
    "ring": "rings", "min_age": "min_age_hours", "recheck": "recheck_minutes", "service_tag": "service_tags",
    "reboot_timeout": "reboot_timeout_seconds", "max_wait": "wait_seconds",
}  # fmt: skip
_GUEST_OPTIONS = ("guest", "exclude_guest")
_RING_LISTS = {"tag": "tags", "name": "names", "accept": "accept"}
_RING_NUMBERS = {
    "%": "percent",
    "concurrency": "concurrency",
    "failures": "max_failures",
    "failures%": "max_failure_percent",
}


def to_terms(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of ``RolloutTerms`` for the typed options among ``given``. Raises SettingsError.

    ``policy``, ``select`` and ``exclude`` are there even if they are empty.
    """
    terms: dict[str, Any] = {"policy": {}, "select": {}, "exclude": {}}
    for option in NAMES:
        if (value := given.get(option)) is None:
            continue
        holder = terms[part] if (part := _part(option)) else terms
        if option in _GUEST_OPTIONS:
            numbers, names = patch_choice.numbers_and_names(value)
            holder |= patch_choice.numbers(numbers)
            for name in names:
                field = "guest_ids" if name.startswith(_BY_ID) else "names"
                holder.setdefault(field, []).append(name.removeprefix(_BY_ID))
        elif option in {"pre_hook", "post_hook"}:
            holder.setdefault("hooks", []).extend(
                patch_choice.hook(option.removesuffix("_hook"), text) for text in value
            )
        else:
            holder[_FIELDS.get(option, option)] = _read(option, value)
    return terms


def to_policy(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of ``PatchTerms`` for the typed options among ``given``. Raises SettingsError."""
    return dict(to_terms({option: value for option, value in given.items() if option in _POLICY})["policy"])


def fields_of(option: str) -> set[tuple[str, str]]:
    """Return the fields that an option sets, each after its part of the terms, which is empty at the top level."""
    names = ("vmids", "ranges", "names") if option in _GUEST_OPTIONS else (_FIELDS.get(option, option),)
    return {(_part(option), name) for name in names}


def _part(option: str) -> str:
    parts = {"policy": _POLICY, "select": _SELECT, "exclude": _EXCLUDE}
    return next((part for part, options in parts.items() if option in options), "")


def _read(option: str, value: Any) -> Any:
    if option == "ring":
        return [parse_ring(text) for text in value]
    if option == "probe":
        return _probes(value)
    if option in {"reboot_timeout", "max_wait"}:
        return parse_duration(value)
    return split_values(value) if isinstance(value, list | tuple) else value


def _probes(texts: list[str]) -> list[dict[str, Any]]:
    if NO_PROBE in texts and len(texts) > 1:
        raise SettingsError(f"'--probe {NO_PROBE}' switches the health check off; give either that or other probes.")
    return [probe_text.parse(text) for text in texts if text != NO_PROBE]


def parse_ring(text: str) -> dict[str, Any]:
    """Parse a ring such as ``tag=canary,bake=30m`` or ``50%,concurrency=8``. Raises SettingsError."""
    lists: dict[str, list[str]] = {}
    single: list[tuple[str, Any]] = []
    for part in text.split(","):
        key, _, value = (name.strip() for name in part.rpartition("="))
        number = re.fullmatch(r"([0-9]{1,9}) ?(%?)", value)
        if key in _RING_LISTS and value:
            lists.setdefault(_RING_LISTS[key], []).append(value)
        elif not key and value in {"canary", "widen"}:
            single.append((value, True))
        elif key == "label":
            single.append(("name", value))
        elif key == "bake":
            single.append(("bake_seconds", parse_duration(value)))
        elif number and key + number[2] in _RING_NUMBERS:
            single.append((_RING_NUMBERS[key + number[2]], int(number[1])))
        else:
            raise SettingsError(f"--ring: '{part}' is not understood; write {RING}.")
    return lists | repetition.to_fields("--ring", single)
