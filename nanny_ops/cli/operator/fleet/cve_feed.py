"""The commands of ``nanny-ops cve`` for feeds: their age, fetching them, and bundles for sites without internet."""

import sys
import zipfile
import zlib
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from nanny_ops.cli import missing_extra
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.exit_code import FAILED
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, age, show, warn
from nanny_ops.cli.terminal.text_input import MAX_INPUT
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError, TooLarge, ValidationFailed
from nanny_ops.protocol.cve import MANIFEST, AdvisoryFeed, BundledFeed
from nanny_ops.protocol.text.clock import now
from nanny_ops.protocol.text.plural import counted

COLUMNS: dict[str, Column] = {
    "feed": "name",
    "state": "state",
    "fetched": ("fetched_at", age),
    "changed": Extra(("changed_at", age)),
    "entries": "entries",
    "source": "source",
}
Force = Annotated[
    bool, typer.Option("--force", help="Accept a feed even if it is older or much smaller than the stored one.")
]


def list_feeds(as_json: AsJson = False) -> None:
    """List the feeds of advisories with their age."""
    with connect() as client:
        _show(client.advisory_feeds(), as_json=as_json)


def enable() -> None:
    """Let the control plane fetch advisories from the internet, now and every six hours."""
    with connect() as client:
        is_on = {"name": "advisory_feeds", "value": "on"}.items()
        if not any(is_on <= row.items() for row in client.rows("/api/settings")):  # the configuration may say so
            client.switch_advisory_feeds(on=True)
    refresh()


def disable() -> None:
    """Stop fetching advisories; after a week the stored ones count as stale."""
    with connect() as client:
        client.switch_advisory_feeds(on=False)
    typer.echo("The control plane no longer fetches advisories.")


def refresh(force: Force = False, as_json: AsJson = False) -> None:
    """Fetch the feeds now, and match them."""
    print("Fetching the feeds; this may take a few minutes.", file=sys.stderr)
    with connect() as client:
        feeds = client.refresh_advisory_feeds(force=force)
    _show(feeds, as_json=as_json)
    if any(feed.error for feed in feeds):
        raise typer.Exit(FAILED)


def write_bundle(
    file: Annotated[Path, typer.Argument(help="The ZIP archive to write.")],
    release: Annotated[
        list[str] | None, typer.Option(help="Such as debian:13; may be repeated. Default: all supported releases.")
    ] = None,
    mirror: Annotated[str, typer.Option(help="Fetch the files from this URL instead of their publishers.")] = "",
) -> None:
    """Fetch the feeds into a bundle, on a machine with internet; it needs no control plane."""
    import asyncio

    try:
        from nanny_ops.control.advisories import bundle
    except ModuleNotFoundError as error:
        raise SettingsError(f"This command {missing_extra.advice(error, 'control')}") from error
    feeds, part = bundle.feeds_for(release or [], now().date()), file.with_name(f"{file.name}.part")
    try:
        with part.open("wb") as target:
            written = asyncio.run(bundle.write(target, feeds, mirror, lambda feed, error: _report(feed.name, error)))
        if written:
            part.replace(file)
    except OSError as error:
        raise SettingsError(f"{file} cannot be written: {error.strerror}.") from error
    finally:
        part.unlink(missing_ok=True)
    typer.echo(f"{file} has {written} of {counted(len(feeds), 'feed')}." if written else f"{file} was not written.")
    if written < len(feeds):
        raise typer.Exit(FAILED)


def import_file(
    file: Annotated[Path, typer.Argument(help="A bundle that 'cve bundle' has written, or the file of one feed.")],
    feed: Annotated[str, typer.Option(help="The file is this feed, such as debian, as its publisher offers it.")] = "",
    force: Force = False,
) -> None:
    """Import feeds into a control plane without internet, and match them."""
    options = {"source": file.name[:200], "force": str(force)}
    with connect() as client:
        try:
            if feed:
                with file.open("rb") as content:
                    feeds, refused = [client.import_advisory_feed(feed.lower(), content, **options)], 0
            else:
                feeds, refused = _import_bundle(client, file, options)
        except OSError as error:
            raise SettingsError(f"{file} cannot be read: {error.strerror}.") from error
        except (zipfile.BadZipFile, zlib.error, EOFError, KeyError, msgspec.DecodeError) as error:
            raise SettingsError(
                f"{file} is not a whole bundle of 'nanny-ops cve bundle'; copy it again. For one feed, add --feed NAME."
            ) from error
    if feeds:
        _show(feeds, as_json=False)
    if refused:
        raise typer.Exit(FAILED)


def _import_bundle(client: Client, file: Path, options: dict[str, str]) -> tuple[list[AdvisoryFeed], int]:
    """Return the feeds that were imported, and the number of those that were refused."""
    feeds = []
    with zipfile.ZipFile(file) as archive:
        with archive.open(MANIFEST) as manifest:
            listed = msgspec.json.decode(manifest.read(MAX_INPUT), type=list[BundledFeed])
        if archive.testzip() is not None:
            raise zipfile.BadZipFile
        for one in listed:
            with archive.open(one.file) as content:
                try:
                    feeds.append(client.import_advisory_feed(one.name, content, fetched_at=one.fetched_at, **options))
                except (ValidationFailed, TooLarge) as error:
                    _report(one.name, error.message)
    return feeds, len(listed) - len(feeds)


def _report(name: str, error: str) -> None:
    print(f"{name}: {error or 'fetched'}", file=sys.stderr)


def _show(feeds: Sequence[AdvisoryFeed], *, as_json: bool) -> None:
    show([asdict(feed) for feed in feeds], COLUMNS, as_json=as_json)
    warn(*(f"{feed.name}: {problem}" for feed in feeds for problem in (feed.error, feed.warning) if problem))
