"""``nanny-ops schedule``: patch a selection in each occurrence of a window."""

# ruff: noqa: ARG001  options are read from the context, which knows whether they were typed

import sys
from dataclasses import asdict
from functools import cache, partial
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.maintenance import maintenance_option, maintenance_view
from nanny_ops.cli.operator.patching import patch_choice, rollout_view
from nanny_ops.cli.operator.patching.run_options import with_options
from nanny_ops.cli.operator.schedules import (
    exclusion_list,
    schedule_help,
    schedule_option,
    schedule_view,
)
from nanny_ops.cli.operator.support import guest_as_package, time_of_day
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun, typed_options
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import parse_duration
from nanny_ops.cli.operator.support.list_follower import Every, Watched
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.operator.windows.window_view import show_list
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal.table import AsJson, Limit, show_one, warn
from nanny_ops.cli.terminal.value_format import written
from nanny_ops.client import Client
from nanny_ops.errors import Forbidden, NannyError, SettingsError
from nanny_ops.protocol.schedule import ScheduleRun
from nanny_ops.protocol.text.choice import refusal

app = Noun("Schedules for recurring patch runs.")
PANEL = "Schedule"
ADD_SAFEGUARDS = "Add any missing canary, snapshot and health check."
Name = Annotated[str, typer.Argument(metavar="SCHEDULE", help="The schedule's name.")]
Only = Annotated[str, typer.Option("--schedule", help="Only this schedule.")]
Description = Annotated[str | None, typer.Option(help="What it is for.", rich_help_panel=PANEL)]
Offline = Annotated[
    bool | None, typer.Option(help="Let agents start the run without the control plane.", rich_help_panel=PANEL)
]
Maintenance = Annotated[
    bool | None, typer.Option(help="Drain and patch the selected nodes, as 'node patch' does.", rich_help_panel=PANEL)
]
Length = Annotated[
    str | None,
    typer.Option("--duration", help="Length of the window; 4h by default.", metavar="DURATION", rich_help_panel=PANEL),
]
Zone = Annotated[
    str | None,
    typer.Option("--time-zone", help="Time zone; by default that of the nodes.", rich_help_panel=PANEL),
]
DryRun = Annotated[
    bool,
    typer.Option("--preview", "--dry-run", help="Only show what would happen; store nothing.", rich_help_panel=PANEL),
]
Careful = Annotated[
    bool, typer.Option("--careful", help="Install, and reboot if required; the default.", rich_help_panel=PANEL)
]
Upgrade = Annotated[bool, typer.Option("--careful", help=ADD_SAFEGUARDS, rich_help_panel=PANEL)]
Apply = Annotated[
    bool | None,
    typer.Option(
        "--apply/--scan-only",
        help="Whether the runs install updates (the default), or only scan for them.",
        show_default=False,
        rich_help_panel=PANEL,
    ),
]
Start = Annotated[
    list[str] | None, typer.Argument(metavar="[TIME]", help="When it starts, such as sat 02:00; or give --window.")
]
Unset = Annotated[
    list[str] | None,
    typer.Option(
        help="Options to reset, such as security-only; or one exclusion to end, such as exclude-guest=web1.",
        rich_help_panel=PANEL,
    ),
]
NewTime = Annotated[list[str] | None, typer.Argument(metavar="[TIME]", help="Another time, such as sun 03:00.")]
#: The help of commands with the options of a rollout has no room for a line of its own.
Json = Annotated[bool, typer.Option("--json", help="Print JSON.", rich_help_panel=PANEL)]
NOT_STORED = "was not stored. It would run"
ADD_EXAMPLES = ("all-guests sat 02:00", "web mon..fri 03:00 --tag web --security-only")
CHANGE_EXAMPLES = ("all-guests sun 03:00", "all-guests --reboot never --unset security-only")
CHANGE_OPTIONS = schedule_help.EVERYDAY | {
    "--reboot WHEN": "never, if-required or always.",
    "--careful": ADD_SAFEGUARDS,
    "--unset OPTION": "Reset an option; exclude-guest=web1 ends one exclusion.",
}


@app.command("add", cls=schedule_help.with_examples(ADD_EXAMPLES))
@with_options
def add(
    context: typer.Context,
    schedule: Name,
    time: Start = None,
    window: Annotated[str, typer.Option(help="The name of its window.", rich_help_panel=PANEL)] = "",
    careful: Careful = False,
    length: Length = None,
    time_zone: Zone = None,
    only_preview: DryRun = False,
    description: Description = None,
    offline: Offline = None,
    maintenance: Maintenance = None,
    parallel: maintenance_option.Parallel = 2,
    restart_containers: maintenance_option.RestartContainers = False,
    with_local_disks: maintenance_option.WithLocalDisks = False,
    remove_snapshots: maintenance_option.RemoveSnapshots = False,
    allow_downtime: maintenance_option.AllowDowntime = False,
    allow_quorum_loss: maintenance_option.AllowQuorumLoss = False,
    ignore_services: maintenance_option.IgnoreServices = False,
    kernel_trial: maintenance_option.KernelTrial = False,
    migration_timeout: maintenance_option.MigrationTimeout = "2h",
    apply: Apply = None,
    as_json: Json = False,
    **given: Any,
) -> None:
    """Create a schedule from a name and a time.

    Each run patches a canary first, takes snapshots, and rolls back a guest that fails its health check.
    """
    name, start = (schedule, " ".join(time or ())) if window else schedule_option.name_and_time(schedule, time or ())
    if bool(window) == bool(start):
        raise SettingsError("Give either a time, as in 'nanny-ops schedule add all-guests sat 02:00', or --window.")
    request = schedule_option.to_new(typed_options(context)) | _when(window, start, length, time_zone)
    request |= _without_none(name=name, description=description, offline=offline, careful=careful or None)
    if not maintenance:
        patch_choice.explain(request.get("select", {}), request.get("policy", {}), installs=apply is not False)
    with connect() as client:
        guest_as_package.check(client, split_values(given["exclude"]), is_selection=True)
        added = client.add_schedule(request, dry=only_preview)
    if only_preview:
        schedule_view.show_preview(added, NOT_STORED, as_json=as_json)
    else:
        schedule_view.show_stored(added, "added", as_json=as_json)


@app.command("list")
def list_schedules(as_json: AsJson = False, limit: Limit = 500, watch: Watched = False, every: Every = 5) -> None:
    """List schedules with their next and last run."""
    with connect() as client:
        show_list(lambda: client.schedules(limit), schedule_view.to_row, every * watch, as_json=as_json, note="patches")


@app.command("show")
def show(schedule: Name, as_json: AsJson = False) -> None:
    """Show a schedule."""
    with connect() as client:
        schedule_view.show_schedule(client.schedule(schedule), as_json=as_json)


@app.command("preview")
def preview(schedule: Name, as_json: AsJson = False) -> None:
    """Show what the next run will do."""
    with connect() as client:
        found = client.preview_schedule(schedule)
    schedule_view.show_preview(found, "runs", as_json=as_json)


@app.command("change", cls=schedule_help.with_examples(CHANGE_EXAMPLES, CHANGE_OPTIONS))
@with_options
def change(
    context: typer.Context,
    schedule: Name,
    start: NewTime = None,
    rename: Annotated[str | None, typer.Option(help="A new name.", rich_help_panel=PANEL)] = None,
    window: Annotated[str | None, typer.Option(help="Another window.", rich_help_panel=PANEL)] = None,
    time: Annotated[str | None, typer.Option(help="Another time, such as 'sun 03:00'.", rich_help_panel=PANEL)] = None,
    length: Length = None,
    time_zone: Zone = None,
    only_preview: DryRun = False,
    unset: Unset = None,
    careful: Upgrade = False,
    description: Description = None,
    offline: Offline = None,
    maintenance: Maintenance = None,
    parallel: maintenance_option.Parallel = 2,
    restart_containers: maintenance_option.RestartContainers = False,
    with_local_disks: maintenance_option.WithLocalDisks = False,
    remove_snapshots: maintenance_option.RemoveSnapshots = False,
    allow_downtime: maintenance_option.AllowDowntime = False,
    allow_quorum_loss: maintenance_option.AllowQuorumLoss = False,
    ignore_services: maintenance_option.IgnoreServices = False,
    kernel_trial: maintenance_option.KernelTrial = False,
    migration_timeout: maintenance_option.MigrationTimeout = "2h",
    apply: Apply = None,
    as_json: Json = False,
    **given: Any,
) -> None:
    """Change the time or the given options, and show the differences.

    Exclusions are added; other options replace their list. A run in progress is not affected.
    """
    time = schedule_option.new_time(start or (), time)
    typed, (reset, ended) = typed_options(context), _to_unset(context, unset)
    with connect() as client:
        stored = client.schedule(schedule)
        guest_as_package.check(client, split_values(given["exclude"]), is_selection=True)
        request = schedule_option.to_change(asdict(stored), typed, reset, ended)
        request |= _when(window or "", time_of_day.moved(stored.time or "", time) if time else "", length, time_zone)
        request |= _without_none(name=rename, description=description, offline=offline)
        changed = client.replace_schedule(stored.id, request, dry=only_preview)
    if only_preview:
        schedule_view.show_preview(changed, NOT_STORED, as_json=as_json)
    else:
        schedule_view.show_stored(changed, "changed", as_json=as_json)


@app.command("pause")
def pause(
    schedule: Name,
    until: Annotated[str, typer.Option(help="A date or time in the zone of its window: 2027-01-07.")] = "",
    as_json: AsJson = False,
) -> None:
    """Pause a schedule; no further target starts."""
    with connect() as client:
        try:
            skip_at = client.schedule(schedule).skip_at
        except Forbidden:  # a token may pause a schedule without the right to read it
            skip_at = None
        paused = client.pause_schedule(schedule, until)
    end = f" until {written(paused.paused_until)}" if paused.paused_until else ""
    schedule_view.show_state(paused, f"is paused{end}", as_json=as_json)
    if skip_at and paused.next and paused.next.start < skip_at:
        warn(f"The run of {written(skip_at)} is no longer skipped. Skip it again when it is the next one.")


@app.command("resume")
def resume(schedule: Name, as_json: AsJson = False) -> None:
    """End a pause, or undo a skip."""
    with connect() as client:
        schedule_view.show_state(client.resume_schedule(schedule), "is resumed", as_json=as_json)


@app.command("skip")
def skip(schedule: Name, as_json: AsJson = False) -> None:
    """Skip the next run."""
    with connect() as client:
        schedule_view.show_state(client.skip_schedule(schedule), "skips one run", as_json=as_json)


@app.command("run")
def run_now(
    schedule: Name,
    duration: Annotated[str, typer.Option(help="Length of the window that opens now.", metavar="DURATION")] = "4h",
    force: Annotated[bool, typer.Option("--force", help="Run even during a blackout.")] = False,
    watch: Annotated[bool, typer.Option("--watch", help="Follow the run; exit code 1 if it needs attention.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what the next run will do.")] = False,
    as_json: AsJson = False,
) -> None:
    """Run a schedule now."""
    if dry_run:
        preview(schedule, as_json=as_json)
        return
    with connect() as client:
        started = client.run_schedule(schedule, duration_seconds=parse_duration(duration), force=force)
        run = started.last_run
        if watch and run and run.rollout_id:
            rollout_view.follow(client, client.rollout(run.rollout_id), as_json=as_json)
        elif watch and run and run.maintenance_id:
            maintenance_view.follow(client, run.maintenance_id, as_json=as_json)
            needs_attention = bool(client.report(run.id).needs_attention)
            if not as_json:
                rollout_view.show_report_hint(run.id, needs_attention=needs_attention)
            if needs_attention:
                raise typer.Exit(exit_codes.FAILED)
        else:
            schedule_view.show_started(started, as_json=as_json)
            if run and (run.state in {"blocked", "failed"} or (watch and client.report(run.id).needs_attention)):
                raise typer.Exit(exit_codes.FAILED)


@app.command("runs")
def list_runs(
    schedule: Name, as_json: AsJson = False, limit: Limit = 20, watch: Watched = False, every: Every = 5
) -> None:
    """List the result of each run, newest first."""
    with connect() as client:
        headline_of = cache(partial(_headline, client))  # --watch asks again and again

        def row_of(run: ScheduleRun) -> dict[str, Any]:
            return schedule_view.to_run_row(run, headline_of(run.id) if schedule_view.is_partial(run) else "")

        show_list(lambda: client.schedule_runs(schedule, limit), row_of, every * watch, as_json=as_json)


@app.command("calendar")
def show_calendar(
    month: Annotated[
        str, typer.Argument(metavar="[MONTH]", help="Month, such as 2027-01; the current one by default.")
    ] = "",
    schedule: Only = "",
    time_zone: Annotated[
        str, typer.Option(help="IANA name; by default the windows' zone, or UTC if they differ.")
    ] = "",
    as_json: AsJson = False,
) -> None:
    """Show a calendar of the runs in a month."""
    with connect() as client:
        calendar = client.schedule_calendar(month, time_zone, schedule)
    if as_json:
        show_one(asdict(calendar), as_json=True)
    else:
        schedule_view.show_month(calendar)


@app.command("ical")
def export(schedule: Only = "") -> None:
    """Print the last month and the next six as an iCal file."""
    with connect() as client:
        sys.stdout.buffer.write(client.schedule_feed(schedule))


@app.command("remove", cls=WithDryRun)
def remove(schedule: Name) -> None:
    """Delete a schedule and its own window, and abort a run in progress."""
    with connect() as client:
        client.remove_schedule(schedule)
    typer.echo(f"The schedule {schedule} was removed.")


def _headline(client: Client, run_id: str) -> str:
    """Return what the report of a run counts, such as ``2 rolled back, 3 patched``; empty if it cannot be read."""
    try:
        report = client.report(run_id)
    except NannyError:  # the row then has the run's own result
        return ""
    return report.headline


def _to_unset(context: typer.Context, unset: list[str] | None) -> tuple[list[str], list[tuple[str, str]]]:
    """Return the parameters that ``--unset`` resets, and the single exclusions that it ends. Raises SettingsError."""
    options = {option.opts[0][2:]: str(option.name) for option in context.command.params}
    names = {word: name for word, name in options.items() if schedule_option.can_unset(name)}
    reset, ended = list[str](), list[tuple[str, str]]()
    for text in split_values(unset):
        word, has_value, value = text.lstrip("-").partition("=")
        if word not in names:
            advice = " To end several exclusions, repeat --unset OPTION=VALUE." if ended else ""
            raise SettingsError(f"--unset: {refusal(word, names)}{advice}")
        if not has_value:
            reset.append(names[word])
        elif names[word] in exclusion_list.LISTS:
            ended.append((names[word], value))
        else:
            raise SettingsError(f"--unset: only an exclusion takes a value. Give '--unset {word}', or a new --{word}.")
    return reset, list(dict.fromkeys(ended))


def _when(window: str, time: str, length: str | None, time_zone: str | None) -> dict[str, Any]:
    """Return the fields of the given options that say when a schedule runs."""
    if length is not None and not parse_duration(length):
        raise SettingsError("--duration: a window needs a length, such as 4h.")
    seconds = parse_duration(length) if length else None
    return _without_none(window=window or None, time=time or None, duration_seconds=seconds, time_zone=time_zone)


def _without_none(**values: Any) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}
