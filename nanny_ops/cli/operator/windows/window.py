"""``nanny-ops window``: the times in which schedules may work, and in which guests may be interrupted."""

import inspect
from collections.abc import Callable
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import parse_duration
from nanny_ops.cli.operator.support.list_follower import Every, Watched
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, pick
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.operator.windows import window_view
from nanny_ops.cli.terminal import text_input
from nanny_ops.cli.terminal.table import AsJson, Limit, print_lines
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError, ValidationFailed
from nanny_ops.protocol.text import printed_command, text_file
from nanny_ops.protocol.window import MAX_CALENDAR, WindowRequest

app = Noun("Maintenance windows: times at which patching is allowed.")
Name = Annotated[str, typer.Argument(metavar="WINDOW", help="The window's name.")]
SOURCE = "FILE|URL"
DETAILS, BLACKOUTS, GUESTS = "Details", "Blackouts", "Guests"


@dataclass(frozen=True, kw_only=True)
class Options:
    """The options that define a window; None where one is not given."""

    cron: Annotated[
        str | None, typer.Option(help="Start times, as in cron or Proxmox VE: '0 2 * * sat', 'sat 02:00'.")
    ] = None
    rrule: Annotated[str | None, typer.Option(help="Start times as an RRULE: 'FREQ=MONTHLY;BYDAY=2SA;BYHOUR=2'.")] = (
        None
    )
    at: Annotated[str | None, typer.Option(help="Start once: 2027-01-31T02:00.")] = None
    calendar: Annotated[str | None, typer.Option(metavar=SOURCE, help="Start with the events of an iCal calendar.")] = (
        None
    )
    summary: Annotated[
        str | None, typer.Option(help="Only events with these words in their title.", rich_help_panel=DETAILS)
    ] = None
    duration: Annotated[str | None, typer.Option(help="Length, such as 90m or 3h.", metavar="DURATION")] = None
    time_zone: Annotated[str | None, typer.Option(help="IANA name; by default that of the nodes.")] = None
    jitter: Annotated[
        str | None,
        typer.Option(help="Delay the start by up to this time.", metavar="DURATION", rich_help_panel=DETAILS),
    ] = None
    blackout: Annotated[
        list[str] | None,
        typer.Option(help="Add days without changes: 2027-12-24..2028-01-02=Freeze.", rich_help_panel=BLACKOUTS),
    ] = None
    holidays: Annotated[
        list[str] | None, typer.Option(help="Add public holidays: US, DE-BY.", rich_help_panel=BLACKOUTS)
    ] = None
    blackout_calendar: Annotated[
        list[str] | None,
        typer.Option(metavar=SOURCE, help="Add the events of a calendar as blackouts.", rich_help_panel=BLACKOUTS),
    ] = None
    guest: Annotated[
        list[str] | None, typer.Option(help="Add guests that are interrupted only in it.", rich_help_panel=GUESTS)
    ] = None
    tag: Annotated[list[str] | None, typer.Option(help="Add all guests with a tag.", rich_help_panel=GUESTS)] = None
    description: Annotated[str | None, typer.Option(help="What it is for.", rich_help_panel=DETAILS)] = None


def _with_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options to a command, which gets them as ``**given``."""
    own = [item for item in inspect.signature(command).parameters.values() if item.kind is not item.VAR_KEYWORD]
    command.__signature__ = inspect.Signature([*own, *inspect.signature(Options).parameters.values()])  # type: ignore[attr-defined]
    command.__annotations__ |= Options.__annotations__
    return command


@app.command("add")
@_with_options
def add(window: Name, as_json: AsJson = False, **given: Any) -> None:
    """Create a window. Its guests are patched, rebooted and migrated only in their windows, whoever asks."""
    options = Options(**given)
    request = _define(WindowRequest(name=window, time_zone=""), options)
    with connect() as client:
        added = client.add_window(_with_guests(client, request, options))
    window_view.show_window(added, as_json=as_json)
    if added.guests and not as_json:
        command = f"nanny-ops schedule add NAME --window {printed_command.quote(added.name)} --guest GUEST"
        print_lines([f"These guests now get updates only from a run during this window. To add one, run '{command}'."])


@app.command("list")
def list_windows(as_json: AsJson = False, limit: Limit = 500, watch: Watched = False, every: Every = 5) -> None:
    """List windows."""
    with connect() as client:
        window_view.show_list(lambda: client.windows(limit), window_view.to_row, every * watch, as_json=as_json)


@app.command("show")
def show_window(window: Name, as_json: AsJson = False) -> None:
    """Show a window."""
    with connect() as client:
        window_view.show_window(client.window(window), as_json=as_json)


@app.command("preview")
@_with_options
def preview(
    window: Name = "",
    count: Annotated[int, typer.Option(min=1, max=500, help="Number of occurrences.")] = 10,
    as_json: AsJson = False,
    **given: Any,
) -> None:
    """Show the next occurrences of a window, or of one that the options define."""
    options = Options(**given)
    if bool(window) == (options != Options()):
        raise SettingsError("Give either the name of a window, or options such as --cron and --duration.")
    request = window or _define(WindowRequest(name="preview", time_zone=""), options)
    with connect() as client:
        window_view.show_preview(client.preview_window(request, count), as_json=as_json)


@app.command("change")
@_with_options
def change(
    window: Name,
    rename: Annotated[str, typer.Option(help="A new name.", rich_help_panel=DETAILS)] = "",
    clear_blackouts: Annotated[
        bool, typer.Option("--clear-blackouts", help="Remove its blackouts first.", rich_help_panel=BLACKOUTS)
    ] = False,
    clear_guests: Annotated[
        bool, typer.Option("--clear-guests", help="Remove its guests and tags first.", rich_help_panel=GUESTS)
    ] = False,
    as_json: AsJson = False,
    **given: Any,
) -> None:
    """Change the given options; this also affects a window that is open now."""
    with connect() as client:
        old = client.window(window)
        kept = {field.name: getattr(old, field.name) for field in fields(WindowRequest)} | {"name": rename or old.name}
        if clear_blackouts:
            del kept["blackouts"]
        if clear_guests:
            del kept["guest_ids"], kept["tags"]
        options = Options(**given)
        request = _with_guests(client, _define(WindowRequest(**kept), options), options)
        window_view.show_window(client.replace_window(old.id, request), as_json=as_json)


@app.command("remove", cls=WithDryRun)
def remove(window: Name) -> None:
    """Delete a window that no schedule uses."""
    with connect() as client:
        client.remove_window(window)
    typer.echo(f"The window {window} was removed.")


def _define(base: WindowRequest, options: Options) -> dict[str, Any]:
    """Return a definition with the given options in it; a start rule replaces the one that it had."""
    request = asdict(base)
    if options.cron or options.rrule or options.at or options.calendar:
        summary = {"summary": base.calendar.summary if base.calendar else ""}
        calendar = _read_calendar(options.calendar) | summary if options.calendar else None
        request |= {"cron": "", "rrule": "", "at": "", "calendar": calendar}
    for name, value in vars(options).items():
        if value is not None and name in {"cron", "rrule", "at", "time_zone", "description"}:
            request[name] = value
        elif value is not None and name in {"duration", "jitter"}:
            request[f"{name}_seconds"] = parse_duration(value)
    if options.summary is not None:
        if request["calendar"] is None:
            raise SettingsError("--summary selects events of --calendar; give that too.")
        request["calendar"]["summary"] = options.summary
    added: dict[str, list[Any]] = {
        "dates": [_parse_dates(text) for text in options.blackout or ()],
        "holidays": split_values(options.holidays),
        "calendars": [_read_calendar(source) for source in options.blackout_calendar or ()],
    }
    for name, items in request["blackouts"].items():
        items.extend(item for item in added[name] if item not in items)
    return request


def _with_guests(client: Client, request: dict[str, Any], options: Options) -> dict[str, Any]:
    """Return a definition with the given guests and tags added. Raises NotFound, Conflict."""
    names, tags = split_values(options.guest), split_values(options.tag)
    known = client.inventory("guests", ALL) if names else []
    guest_ids = [pick(known, name, GUEST_NAMES, "guest")["id"] for name in names]
    added = {"guest_ids": guest_ids, "tags": tags}
    return request | {name: list(dict.fromkeys([*request[name], *values])) for name, values in added.items()}


def _parse_dates(text: str) -> dict[str, str]:
    days, _, reason = text.partition("=")
    start, dots, end = (word.strip() for word in days.partition(".."))
    if dots and not end:
        raise SettingsError(f"--blackout: '{days}' has no last day; add one, or pause the schedule.")
    return {"start": start, "end": end, "reason": reason.strip()}


def _read_calendar(source: str) -> dict[str, str]:
    """Return a calendar by its URL or file; the file may hold a secret URL, to keep it out of the arguments."""
    if "://" in source:
        return {"url": source}
    try:
        text = text_file.decode_ical(text_input.read_bytes(Path(source), MAX_CALENDAR))
    except ValidationFailed as error:
        raise SettingsError(f"{source}: {error.message}") from None
    if not text:
        raise SettingsError(f"{source} is empty; export the calendar again.")
    return {"url": text.strip()} if text.startswith(("http://", "https://", "webcal://")) else {"content": text}
