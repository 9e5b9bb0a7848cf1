"""The options of a rollout: those of ``patch run``, with rings, reboots and approvals."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.patching import patch_choice, patch_run
from nanny_ops.cli.operator.patching.patch_run import METHOD_PANEL, TARGETS_PANEL, Words
from nanny_ops.cli.operator.support import repetition, shared_options
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration, parse_duration
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.patch_order import UntestedRule
from nanny_ops.protocol.rollout import MAX_RECHECK_MINUTES, MAX_ROLLBACKS, AfterFailure, RebootRule, Versions
from nanny_ops.protocol.verdict import HaltOn

PANEL = "Rollout"
#: Options of ``patch run`` that are about a single order or about that command's output.
LEFT_OUT = frozenset({"agent", "preview", "as_shown", "expires_at", "watch", "wait", "quiet", "fail_on", "as_json"})
RING = (
    "canary, tag=TAG, name=PATTERN or N%, then any of concurrency=N, widen, bake=30m, failures=N or N%, "
    "accept=OUTCOME, label=TEXT"
)
LISTS = {"tag": "tags", "name": "names", "accept": "accept"}
NUMBERS = {"%": "percent", "concurrency": "concurrency", "failures": "max_failures", "failures%": "max_failure_percent"}


def _of_one_form(context: typer.Context, guests: Words) -> Words:
    """Return only names, or only numbers: a selection with both would take the guests that match both."""
    numbers, names = patch_choice.numbers_and_names(guests)
    if context.resilient_parsing or not guests:
        return guests
    if not (numbers or names):  # as from an unset variable; without a selection, a schedule takes all guests
        raise SettingsError("--guest is empty; give a guest's name or VMID.")
    if not (numbers and names):
        return guests
    if any(re.search(r"[*?\[]", name) for name in names):
        raise SettingsError("--guest cannot mix a pattern with VMIDs; give the names of those guests.")
    with connect() as client:
        return [*numbers, *map(str, patch_run.vmids_of(client, "", names))]


@dataclass(frozen=True, kw_only=True)
class Terms(patch_run.RawOptions):
    """The options, as typed."""

    guest: Annotated[
        Words,
        typer.Option(
            "--guest",
            metavar="GUEST",
            help=f"Only these guests: {patch_run.GUEST_FORMS}",
            callback=_of_one_form,
            rich_help_panel=TARGETS_PANEL,
        ),
    ] = None
    # A common option in "patch run"; here the help has no room for it.
    exclude: Annotated[Words, typer.Option(help=patch_run.EXCLUDE_HELP, rich_help_panel=METHOD_PANEL)] = None
    ring: Annotated[Words, typer.Option(help=f"Add a ring; comma-separated: {RING}.", rich_help_panel=PANEL)] = None
    versions: Annotated[
        str,
        choice(get_args(Versions), "What later rings install; tested is what the canary got", rich_help_panel=PANEL),
    ] = "newest"
    if_gone: Annotated[
        str, choice(get_args(UntestedRule), "If a tested version is not offered any more", rich_help_panel=PANEL)
    ] = "skip"
    if_untested: Annotated[
        str, choice(get_args(UntestedRule), "If a target needs an update that no canary got", rich_help_panel=PANEL)
    ] = "install"
    min_age: Annotated[
        int,
        duration(
            "Minimum time since an update check first found a version.", unit="h", high=90 * 24, rich_help_panel=PANEL
        ),
    ] = 0
    after_failure: Annotated[
        str, choice(get_args(AfterFailure), "What later runs do after a failure", rich_help_panel=PANEL)
    ] = "wait"
    max_rollbacks: Annotated[
        int,
        typer.Option(
            min=1,
            max=MAX_ROLLBACKS,
            help="Maximum rollbacks of a guest in the search for a faulty update; needs --after-failure continue.",
            rich_help_panel=PANEL,
        ),
    ] = 1
    recheck: Annotated[
        int,
        duration(
            "Delay after the last patch until the health check is repeated; 0 for never.",
            unit="m",
            high=MAX_RECHECK_MINUTES,
            rich_help_panel=PANEL,
        ),
    ] = 0
    halt_on: Annotated[
        str,
        choice(
            get_args(HaltOn),
            "What counts as a failure: the task result (outcome), or also the health result (verdict)",
            rich_help_panel=PANEL,
        ),
    ] = "outcome"
    reboot: Annotated[str, choice(get_args(RebootRule), "When to reboot", rich_help_panel=PANEL)] = "never"
    reboot_timeout: Annotated[
        str, typer.Option(help="Timeout of a reboot.", metavar="DURATION", rich_help_panel=PANEL)
    ] = "15m"
    service_tag: Annotated[
        Words, typer.Option(help="Tags that name a service; 'service-*' by default.", rich_help_panel=PANEL)
    ] = None
    max_wait: Annotated[
        str,
        typer.Option(
            help="Time after which a target that cannot start is missed.", metavar="DURATION", rich_help_panel=PANEL
        ),
    ] = "15m"
    approvers: Annotated[
        int, typer.Option(min=0, max=2, help="Users who must approve the plan.", rich_help_panel=PANEL)
    ] = 0
    approval_hours: Annotated[
        int, duration("Time until the request for approval expires.", unit="h", low=1, high=720, rich_help_panel=PANEL)
    ] = 72


with_terms = shared_options.from_fields(Terms, [field.name for field in fields(Terms) if field.name not in LEFT_OUT])


def to_terms(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of RolloutTerms for the options. Raises SettingsError."""
    typed = Terms(**given)
    numbers, names = patch_choice.numbers_and_names(typed.guest)
    typed = replace(typed, vmid=[*(typed.vmid or ()), *numbers], name=[*(typed.name or ()), *names])
    policy, select, exclude = patch_run.parse(typed)
    return {
        "policy": policy,
        "select": select,
        "exclude": exclude,
        "all": typed.every,
        "rings": [parse_ring(text) for text in typed.ring or ()],
        "versions": typed.versions,
        "if_gone": typed.if_gone,
        "if_untested": typed.if_untested,
        "min_age_hours": typed.min_age,
        "after_failure": typed.after_failure,
        "recheck_minutes": typed.recheck,
        "max_rollbacks": typed.max_rollbacks,
        "halt_on": typed.halt_on,
        "reboot": typed.reboot,
        "reboot_timeout_seconds": parse_duration(typed.reboot_timeout),
        "wait_seconds": parse_duration(typed.max_wait),
        "approvers": typed.approvers,
        "approval_hours": typed.approval_hours,
        **({"service_tags": patch_choice.split_values(typed.service_tag)} if typed.service_tag else {}),
    }


def parse_ring(text: str) -> dict[str, Any]:
    """Parse a ring such as ``tag=canary,bake=30m`` or ``50%,concurrency=8``. Raises SettingsError."""
    lists: dict[str, list[str]] = {}
    single: list[tuple[str, Any]] = []
    for part in text.split(","):
        key, _, value = (name.strip() for name in part.rpartition("="))
        number = re.fullmatch(r"([0-9]{1,9}) ?(%?)", value)
        if key in LISTS and value:
            lists.setdefault(LISTS[key], []).append(value)
        elif not key and value in {"canary", "widen"}:
            single.append((value, True))
        elif key == "label":
            single.append(("name", value))
        elif key == "bake":
            single.append(("bake_seconds", parse_duration(value)))
        elif number and key + number[2] in NUMBERS:
            single.append((NUMBERS[key + number[2]], int(number[1])))
        else:
            raise SettingsError(f"--ring: '{part}' is not understood; write {RING}.")
    return lists | repetition.to_fields("--ring", single)
