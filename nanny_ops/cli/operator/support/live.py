"""Live view of orders and playbook runs: progress bars, plain lines in a pipe, or JSON lines."""

import json
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, TextIO

import typer
from rich.console import Console
from rich.progress import BarColumn, Progress, TaskID, TextColumn, TimeElapsedColumn
from rich.text import Text

from nanny_ops.cli.terminal.exit_code import INTERRUPTED
from nanny_ops.cli.terminal.table import printable, shortened
from nanny_ops.client import Client
from nanny_ops.client.watch import StreamNoun
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.logic.progress import FOR_PROGRAMS, Meter
from nanny_ops.protocol.operation import ENDED, Status
from nanny_ops.protocol.watch import END, OUTPUT, RECORD, STATUS, STEP

#: Maximum characters kept of an unfinished line.
MAX_LINE = 16 * 1024


class Lines:
    """Splits chunks of a script's output into lines, and drops the machine-readable ones."""

    def __init__(self) -> None:
        """Begin at the start of a line."""
        self._rest = ""

    def feed(self, text: str) -> Iterator[str]:
        """Yield the complete lines; buffer the rest."""
        *lines, self._rest = (self._rest + text).split("\n")
        yield from (printable(line) for line in lines if not line.startswith(FOR_PROGRAMS))
        if len(self._rest) > MAX_LINE:
            line, self._rest = self._rest, ""
            yield printable(line)

    def end(self) -> Iterator[str]:
        """Yield a last line that has no newline."""
        if self._rest:
            yield from self.feed("\n")


@dataclass
class FollowedOrder:
    """One order and its progress."""

    name: str
    meter: Meter
    outputs: dict[str, Lines] = field(default_factory=lambda: {"stdout": Lines(), "stderr": Lines()})
    step: str = ""
    has_ended: bool = False
    bar: TaskID | None = None


class Live:
    """Shows the events of a stream. ``idle`` is called once if no agent has fetched an order after a while."""

    def __init__(
        self,
        followed: FollowedOrder | None,
        *,
        as_json: bool,
        to: TextIO | None = None,
        on_terminal: bool | None = None,
        idle: Callable[[], None] = lambda: None,
        with_output: bool = True,
        needs_person: Callable[[], bool] = lambda: False,
    ) -> None:
        """Initialize with an order, or None for a playbook run; without ``with_output`` only steps are shown.

        ``needs_person`` is asked when a running order has a new remark, and ends the view if it returns true.
        """
        self._with_output, self._needs_person = with_output, needs_person
        self._followed, self._as_json, self._idle = followed, as_json, idle
        self._to = to or sys.stderr
        terminal = self._to.isatty() if on_terminal is None else on_terminal
        self._console = Console(file=self._to, highlight=False, emoji=False, force_terminal=on_terminal)
        self._bars = Progress(
            TextColumn("{task.description}"),
            BarColumn(),
            TextColumn("{task.percentage:>3.0f}%"),
            TimeElapsedColumn(),
            TextColumn("{task.fields[state]}", markup=False),
            console=self._console,
            disable=not terminal or as_json,
        )
        self._may_be_idle = not as_json

    def show(self, events: Iterable[tuple[str, dict[str, Any]]]) -> None:
        """Show all events until the stream ends."""
        with self._bars:
            for name, data in events:
                self._apply(name, data)
                if name == STATUS and data["status"] == Status.RUNNING and data["reason"] and self._needs_person():
                    break
            if self._followed:
                self._print(line for lines in self._followed.outputs.values() for line in lines.end())

    def lost(self, reason: str, seconds: float) -> None:
        """Report that the connection was lost and will be retried."""
        self.print_message(f"The connection is lost ({reason}); resuming in {seconds:.0f} s.")

    def print_message(self, line: str) -> None:
        """Print a message above the bars."""
        if not self._bars.disable:
            self._console.print(Text(printable(line)), soft_wrap=True)
        else:
            print(printable(line), file=self._to, flush=True)

    def _apply(self, name: str, data: dict[str, Any]) -> None:
        if not name:
            self._wait()
            return
        if self._as_json and name != END:
            print(json.dumps({"event": name, **data}), flush=True)
        if name == RECORD:
            self._print_line(playbook_line(data))
        followed = self._followed
        if followed is None:
            return
        if name == STATUS:
            self._status(followed, data)
        elif name == STEP:
            self._step(followed, data)
        elif name == OUTPUT:
            self._print(self._read(followed, data))
        self._draw(followed)

    def _wait(self) -> None:
        if self._may_be_idle:
            self._may_be_idle = False
            self._idle()

    def _status(self, followed: FollowedOrder, data: Mapping[str, Any]) -> None:
        followed.has_ended = data["status"] in ENDED
        if data["status"] != "pending":
            self._may_be_idle = False
        silent = "its agent is not responding" if data["silent_since"] else ""
        words = [
            shortened(data["operation_id"]),
            followed.name,
            data["status"],
            data["outcome"],
            data["reason"],
            silent,
        ]
        if self._with_output or silent:
            self._print_line(" ".join(word for word in words if word))
        if followed.has_ended and followed.bar is not None:
            self._bars.remove_task(followed.bar)
            followed.bar = None

    def _step(self, followed: FollowedOrder, data: Mapping[str, Any]) -> None:
        followed.meter.record_step(data)
        if data["outcome"] == "skipped":
            return
        if self._with_output:
            reason = f": {data['reason']}" if data["reason"] else ""
            self._print_line(f"{data['name']} {data['outcome']}{reason}")
        elif self._bars.disable and data["name"] != followed.step:  # a bar names the step itself
            self._print_line(f"Step: {data['name']}")
        followed.step = data["name"]

    def _read(self, followed: FollowedOrder, data: Mapping[str, Any]) -> Iterator[str]:
        for line in followed.outputs[data["stream"]].feed(data["text"]):
            followed.meter.read(line)
            yield line

    def _print(self, lines: Iterable[str]) -> None:
        for line in lines:  # reading them moves the bar
            if self._with_output:
                self._print_line(line)

    def _print_line(self, line: str) -> None:
        if not self._as_json:
            self.print_message(line)

    def _draw(self, followed: FollowedOrder) -> None:
        if self._bars.disable or followed.has_ended:
            return
        if followed.bar is None:
            followed.bar = self._bars.add_task(followed.name, total=1.0, state="")
        self._bars.update(followed.bar, completed=followed.meter.share, state=followed.meter.words)


def playbook_line(event: Mapping[str, Any]) -> str:
    """Format an event of a playbook run."""
    kind = event["kind"]
    if kind == "play":
        text = f"PLAY {event['play']}"
    elif kind == "task":
        text = f"  TASK {event['task']}"
    elif kind == "host":
        seconds = "" if event["seconds"] is None else f" {event['seconds']} s"
        message = f": {event['message']}" if event["message"] else ""
        text = f"    {event['host']} {event['state']}{seconds}{message}"
    elif kind == "excluded":
        text = f"  {event['message']}"
    elif kind == "ended":
        text = f"ENDED {event['outcome']}"
    else:
        text = {"no_hosts": "  no host matched", "stats": "RECAP"}.get(kind, kind)
    return printable(text.replace("\n", " "))


def follow(client: Client, noun: StreamNoun, key: str, live: Live) -> None:
    """Show events until the end. Ctrl-C leaves the order running, and prints how to follow or cancel it."""
    try:
        live.show(client.watch(noun, key, live.lost))
    except KeyboardInterrupt:
        watch, cancel = Action.WATCH_TASK(key), Action.CANCEL_TASK(key)
        live.print_message(f"{key} keeps running. {watch.quoted} shows it again; {cancel.quoted} cancels it.")
        raise typer.Exit(INTERRUPTED) from None
