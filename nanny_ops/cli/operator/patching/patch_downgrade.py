"""``nanny-ops patch downgrade``: list the recent updates of a guest, downgrade one, or search for the faulty one."""

import shlex
import uuid
from dataclasses import asdict
from typing import Annotated, Any, NoReturn

import typer

from nanny_ops.cli.operator.patching import patch_wait, search_session, search_tester
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.emergency import Emergency
from nanny_ops.cli.operator.support.hints.typed_line import TypedLine
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.operator.support.target import HOST_HELP, TargetName, Yes, find_target
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import AsJson, Column, Note, age, print_lines, printable, show, show_one
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound, SettingsError
from nanny_ops.protocol import record_text
from nanny_ops.protocol.downgrade_run import MAX_RUN_TIMEOUT, DowngradeChoice, DowngradePlan, DowngradeRun
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.logic import probe_text
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.text.plural import counted, first_of

VERB = "downgrade"
COLUMNS: dict[str, Column] = {
    "update": "source",
    "used by": "used_by",
    "version": "version",
    "installed": ("installed_at", age),
    "details": Note("details"),
}
#: The services that a row names, and the source packages that the plan of a search names.
NAMED, NAMED_SOURCES = 4, 12
PACKAGES_HELP = (
    "Packages, image:NAME, 'kernel' for a node, or NAME=VERSION with the version to remove. "
    "Without any, list the updates."
)
PROBE_HELP = "Test with a URL, check:NAME, unit:NAME or tcp:PORT."
RUN_HELP = "Test with a local command, as 'git bisect run' does."
VENDOR_HELP = "Include upstream releases and Compose images, which may have migrated data."
EXCLUDED_HELP = "Downgrade even if the guest is excluded."
TIMEOUT_HELP = "Time limit for each run of the command."
MORE = "More"
Words = list[str] | None
Search = Annotated[
    bool,
    typer.Option("--search", help="Find the faulty update by bisection. The default test is the reported failure."),
]
Run = Annotated[str | None, typer.Option("--run", metavar="COMMAND", help=RUN_HELP)]
#: A search waits 30 minutes for each answer, so the command must end before that.
RunTimeout = Annotated[int, duration(TIMEOUT_HELP, "--run-timeout", low=1, high=MAX_RUN_TIMEOUT, rich_help_panel=MORE)]
IgnoreExclusion = Annotated[bool, typer.Option("--ignore-exclusion", help=EXCLUDED_HELP, rich_help_panel=MORE)]
OfHost = Annotated[bool, typer.Option("--host", help=HOST_HELP, rich_help_panel=MORE)]
Ask = Annotated[bool, typer.Option("--ask", help="Test by hand, and answer after each step.")]


def downgrade(
    target: TargetName,
    packages: Annotated[Words, typer.Argument(metavar="[PACKAGE]", help=PACKAGES_HELP)] = None,
    search: Search = False,
    probe: Annotated[Words, typer.Option(help=PROBE_HELP)] = None,
    run: Run = None,
    run_timeout: RunTimeout = 600,
    ask: Ask = False,
    allow_vendor: Annotated[bool, typer.Option("--allow-vendor", help=VENDOR_HELP, rich_help_panel=MORE)] = False,
    ignore_exclusion: IgnoreExclusion = False,
    emergency: Emergency = "",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the plan, and change nothing.")] = False,
    host: OfHost = False,
    yes: Yes = False,
    as_json: AsJson = False,
) -> None:
    """Downgrade a recent update, or search for the faulty update; data is kept.

    Shows the plan, asks for confirmation, and waits. The exit code is 18 if the failure continues.
    """
    tester = search_tester.choose(search=search, has_probes=bool(probe), command=run, seconds=run_timeout, ask=ask)
    if ask and not (dry_run or search_tester.has_terminal()):
        raise SettingsError("--ask needs a terminal. In a script, give --run COMMAND or --probe instead.")
    is_list = not (packages or search)
    if is_list and yes:  # a script whose variable is empty must not pass for a downgrade
        raise SettingsError("Name a package, or give --search. Without --yes, this lists the recent updates.")
    if as_json and not (is_list or dry_run or yes):
        raise SettingsError("--json cannot ask for confirmation; add --yes.")
    terms = {
        "packages": split_values(packages),
        "search": search,
        "probes": [probe_text.parse(text) for text in probe or ()],
        "allow_vendor": allow_vendor,
        "ignore_exclusion": ignore_exclusion,
        "ask": tester is not None,
        **({} if run is None else {"run_timeout": run_timeout}),
        "emergency": emergency,
    }
    with connect() as client:
        request = {**find_target(client, target, host=host).address, **terms}
        plan = _plan(client, request)
        if as_json and (is_list or dry_run):
            show_one(asdict(plan), as_json=True)
        elif is_list:
            _show_updates(plan, [target, "--host"] if host else [target])
        elif dry_run:
            print_lines(_describe(plan))
        else:
            _confirm(plan, yes=yes)
            order_id = client.place_downgrade(request, key=str(uuid.uuid4())).id
            ended, code = (
                search_session.Session(client, order_id, tester).run() if tester else (_follow(client, order_id), 0)
            )
            _finish(ended, code, as_json=as_json)


def is_patch_of_namesake(line: TypedLine) -> bool:
    """Return whether the verb and all further words name guests or hosts, so that the line is a patch."""
    if line.unknown or line.arguments[:1] != [VERB]:
        return False
    try:
        with connect() as client:
            for name in split_values(line.arguments):
                find_target(client, name, host="--host" in line.options)
    except (NotFound, SettingsError):  # without a login, a mistake of usage is still told first
        return False
    return True


def _plan(client: Client, request: dict[str, Any]) -> DowngradePlan:
    """Return the plan of a request. Raises Conflict if the control plane would refuse the request."""
    plan = client.plan_downgrade(request)
    if plan.refusal:
        raise Conflict(plan.refusal)
    return plan


def _show_updates(plan: DowngradePlan, target: list[str]) -> None:
    print_lines(plan.symptoms)
    if plan.updates:
        title = f"Recent updates of {plan.name}: suspected updates first, then those that services use"
        show([_row(one) for one in plan.updates], COLUMNS, as_json=False, title=printable(title))
    print_lines([*plan.notes, plan.advice])
    if plan.way_back:
        print_lines([f"Next: {plan.way_back}"])
    elif not all(one.refusal for one in plan.updates):
        command = f"nanny-ops patch downgrade {shlex.join(target)}"
        print_lines([f"To downgrade an update: {command} UPDATE"])
        print_lines([f"To search for the faulty update, testing by hand: {command} --search --ask"], err=True)


def _row(update: DowngradeChoice) -> dict[str, str]:
    details = []
    if update.is_suspect:
        details.append("Likely cause." if update.is_likely else "Suspected.")
    if update.security:
        details.append(f"Fixes {counted(len(update.cves), 'CVE')}." if update.cves else "Security update.")
    return {
        "source": update.source,
        "used_by": first_of([name.removesuffix(".service") for name in update.services], NAMED),
        "version": short(update.packages[0].version) if update.packages else "",
        "installed_at": update.installed_at,
        "details": " ".join([*details, update.refusal]).strip(),
    }


def _describe(plan: DowngradePlan) -> list[str]:
    if plan.steps:  # the warnings and notes of a search also cover ``restarts`` and ``left_out``
        candidates = f"Updates to test: {first_of(plan.chosen, NAMED_SOURCES)}."
        return [f"{candidates} --dry-run --json lists all packages and versions.", *plan.warnings, *plan.notes]
    packages = [package for update in plan.updates if update.source in plan.chosen for package in update.packages]
    steps = [
        f"{one.name}: {short(one.version) or 'not installed'} -> {short(one.old_version) or 'removed'}"
        for one in packages
    ]
    return [*plan.warnings, *steps, *plan.notes]


def _confirm(plan: DowngradePlan, *, yes: bool) -> None:
    typer.echo("\n".join(map(printable, _describe(plan))), err=True)
    if not (yes or prompt.confirm(f"Continue on {printable(plan.name)}?")):
        typer.echo("Nothing was changed.", err=True)
        raise typer.Exit(1)


def _follow(client: Client, order_id: str) -> DowngradeRun:
    with patch_wait.report_if_interrupted(f"nanny-ops task show {order_id}"):
        for _, event in client.watch("orders", order_id):
            if event.get("status") == Status.RUNNING and event.get("reason"):
                typer.echo(printable(event["reason"]), err=True)
        return client.downgrade(order_id)


def _finish(ended: DowngradeRun, code: int, *, as_json: bool) -> NoReturn:
    """Print the result, and exit with ``code``, or with the code of the outcome if that is 0."""
    if as_json:
        show_one(asdict(ended), as_json=True)
    elif ended.record is None:  # it has not ended, or stored only its reason
        print_lines([f"{ended.name}: {ended.reason}"])
    else:
        print_lines([f"{ended.name}: {ended.record.headline}", *record_text.lines(ended.record, indent="  ")])
    raise typer.Exit(code or patch_wait.CODES.get(ended.outcome or "unknown", patch_wait.FAILED))
