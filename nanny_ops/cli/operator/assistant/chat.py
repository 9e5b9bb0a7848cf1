"""``nanny-ops ask`` and ``nanny-ops chat``: ask about the fleet, and approve what the assistant proposes."""

import contextlib
import importlib
import json
import sys
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Annotated, Literal

import typer

from nanny_ops.cli.operator.assistant import chat_view
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal import text_input
from nanny_ops.cli.terminal.exit_code import FAILED, INTERRUPTED
from nanny_ops.cli.terminal.prompt import confirm
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, age, printable, show
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NannyError, NotFound, SettingsError, Unauthorized
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.run import AgentAnswer, PendingAction
from nanny_ops.protocol.text.clock import from_seconds, stamp

single = Noun()
app = Noun(
    "Talk to the assistant, and approve its plans.\n\nWithout a command, start a conversation.",
    subcommand_metavar="[COMMAND [ARGS]...]",
)
#: Characters of a thread's id, and of its short form; threads among which a short form is looked up.
FULL_ID_LENGTH, SHORT_ID_LENGTH, SEARCHED = 39, 15, 1000
#: Maximum bytes read from a pipe.
PIPE_CAP = 4 * 1024 * 1024
InThread = Annotated[str, typer.Option("--thread", metavar="THREAD", help="Continue this conversation.")]
Continue = Annotated[bool, typer.Option("--continue", "-c", help="Continue the latest conversation.")]
ThreadId = Annotated[str, typer.Argument(metavar="THREAD", help="Title, id or unique id prefix.")]
RunId = Annotated[str, typer.Argument(metavar="RUN", help="ID of the answer that proposed the actions.")]
Steps = Annotated[list[str] | None, typer.Argument(metavar="STEP...", help="Only these steps of the plan.")]
Reason = Annotated[str, typer.Option(help="Reason, recorded in the audit log.")]
COLUMNS: dict[str, Column] = {
    "ID": ("id", lambda whole: whole[:SHORT_ID_LENGTH]),
    "TITLE": "title",
    "MESSAGES": "message_count",
    "STATUS": ("metadata", lambda metadata: metadata["status"]),
    "UPDATED": ("updated_at", lambda seconds: age(stamp(from_seconds(seconds)))),
}


@single.command()
def ask(
    words: Annotated[list[str], typer.Argument(metavar="QUESTION", help="The question; - reads standard input.")],
    thread: InThread = "",
    latest: Continue = False,
    as_json: AsJson = False,
) -> None:
    """Ask a question about the fleet. Nothing is changed without your approval."""
    question = _read_pipe() if words == ["-"] else " ".join(words)
    if not question.strip():
        raise SettingsError("Write a question, such as 'Which guests need security updates?'")
    with connect() as client:
        answer = _answer(client, question, _find_thread(client, thread, latest=latest))
        if as_json:
            typer.echo(json.dumps(asdict(answer)))
            return
        _show(answer)
        if answer.pending_actions and sys.stdin.isatty() and confirm("Approve?", f"'chat approve {answer.run_id}'"):
            _decide(client, answer.run_id, answer.pending_actions, "approve")
        else:
            _show_postponed(answer)


@app.callback(invoke_without_command=True, no_args_is_help=False)
def chat_loop(context: typer.Context, thread: InThread = "", latest: Continue = False) -> None:
    """Talk to the assistant; without a command, start a conversation."""
    if context.invoked_subcommand is not None:
        return
    has_failed = False
    with connect() as client:
        conversation = Conversation(client, _find_thread(client, thread, latest=latest))
        for line in _lines():
            if line.lower() in {"/quit", "/exit", "quit", "exit"}:
                break
            try:
                conversation.handle_line(line)
            except Unauthorized:
                raise
            except NannyError as error:
                has_failed = True
                chat_view.note(error.message)
            except KeyboardInterrupt:
                if not sys.stdin.isatty():
                    raise typer.Exit(INTERRUPTED) from None
        conversation.postpone()
    if has_failed and not sys.stdin.isatty():
        raise typer.Exit(FAILED)


class Conversation:
    """Handles the user's input. Only the line directly after a plan can decide it."""

    def __init__(self, client: Client, thread_id: str) -> None:
        """Continue a thread, or start one with the first question."""
        self._client, self._thread_id = client, thread_id
        self._plan: AgentAnswer | None = None

    def handle_line(self, line: str) -> None:
        """Approve or deny the plan, start a new thread, or ask a question."""
        word, plan = line.lower(), self._plan
        if plan is not None and word in {"y", "yes", "n", "no"}:
            self._plan = None
            _decide(self._client, plan.run_id, plan.pending_actions, "approve" if word[0] == "y" else "deny")
            return
        self.postpone()
        if word == "/new":
            self._thread_id = ""
            chat_view.note("New conversation started.")
        elif line:
            answer = _answer(self._client, line, self._thread_id)
            self._thread_id = answer.thread_id
            _show(answer)
            if answer.pending_actions:
                self._plan = answer
                chat_view.note("Approve? Type yes or no; anything else leaves it open.")

    def postpone(self) -> None:
        """Leave the plan undecided."""
        if self._plan is not None:
            _show_postponed(self._plan)
        self._plan = None


@app.command("list")
def list_threads(
    archived: Annotated[bool, typer.Option("--all", help="Include archived conversations.")] = False,
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List your conversations, newest first."""
    with connect() as client:
        show([asdict(thread) for thread in client.threads(limit, archived=archived)], COLUMNS, as_json=as_json)


@app.command("show")
def show_thread(thread: ThreadId, as_json: AsJson = False) -> None:
    """Print a conversation."""
    with connect() as client:
        thread_id = _find_thread(client, thread)
        messages = client.thread_messages(thread_id)
        if as_json:
            typer.echo(json.dumps([asdict(message) for message in messages]))
            return
        for message in messages:
            if message.role == "user":
                typer.echo(printable(f"> {message.content}"))
            else:
                chat_view.show_markdown(message.content)
            typer.echo()
        for run in client.thread_runs(thread_id):
            if run.pending_actions:
                chat_view.note(f"A plan waits for: nanny-ops chat approve {run.run_id}")


@app.command()
def archive(thread: ThreadId) -> None:
    """Archive a conversation; it stays readable."""
    with connect() as client:
        client.archive_thread(_find_thread(client, thread))
    typer.echo("Archived.")


@app.command()
def approve(
    run: RunId,
    steps: Steps = None,
    reason: Reason = "",
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")] = False,
    as_json: AsJson = False,
) -> None:
    """Approve and run the plan of an answer."""
    with connect() as client:
        actions = _pending(client, run, steps or [])
        if not yes:
            chat_view.show_plan(actions)
            if not confirm("Approve?"):
                raise typer.Exit(FAILED)
        _decide(client, run, actions, "approve", reason, as_json=as_json)


@app.command()
def deny(run: RunId, steps: Steps = None, reason: Reason = "", as_json: AsJson = False) -> None:
    """Reject the plan of an answer."""
    with connect() as client:
        _decide(client, run, _pending(client, run, steps or []), "deny", reason, as_json=as_json)


def _answer(client: Client, question: str, thread_id: str) -> AgentAnswer:
    """Return the answer to a question; Ctrl-C cancels its run."""
    if question != question.encode(errors="replace").decode():
        raise SettingsError("The question is not UTF-8; check the encoding of your terminal.")
    run = client.start_run(question, thread_id)
    events = client.run_events(
        run.run_id, lambda reason, wait: chat_view.note(f"Reconnecting in {wait:.0f} s: {reason}")
    )
    try:
        with contextlib.closing(chat_view.with_progress(events)) as shown:
            return client.answer(run, shown)
    except KeyboardInterrupt:
        with contextlib.suppress(Conflict):
            client.stop_run(run.run_id)
            chat_view.note("Cancelled.")
        raise


def _show(answer: AgentAnswer) -> None:
    chat_view.show_markdown(answer.response)
    if answer.pending_actions:
        chat_view.show_plan(answer.pending_actions)


def _show_postponed(answer: AgentAnswer) -> None:
    if answer.pending_actions:
        chat_view.note(f"Nothing was changed. To approve within an hour: nanny-ops chat approve {answer.run_id}")


def _decide(
    client: Client,
    run_id: str,
    actions: Sequence[PendingAction],
    decision: Literal["approve", "deny"],
    reason: str = "",
    *,
    as_json: bool = False,
) -> None:
    decided = client.decide_actions(run_id, [action.id for action in actions], decision, reason)
    lines = "\n".join(outcome.message for outcome in decided.outcomes)
    typer.echo(json.dumps(asdict(decided)) if as_json else printable(lines))
    if failed := [outcome.step_id for outcome in decided.outcomes if outcome.status == "failed"]:
        raise Conflict(f"{', '.join(failed)} could not be started.")


def _pending(client: Client, run_id: str, steps: Sequence[str]) -> list[PendingAction]:
    run = client.run_status(run_id)
    if not run.pending_actions:
        raise Conflict(f"The run is {run.status} and has no pending action; ask again for a new plan.")
    known = {name.lower(): action for action in run.pending_actions for name in (action.step_id, action.id)}
    if unknown := [step for step in steps if step.lower() not in known]:
        waiting = ", ".join(action.step_id for action in run.pending_actions)
        raise NotFound(f"No step '{printable(unknown[0])}' waits for a decision; choose from {waiting}.")
    return [known[step.lower()] for step in steps] or run.pending_actions


def _find_thread(client: Client, typed: str, *, latest: bool = False) -> str:
    """Return the id of the thread that is named or was used last; empty if neither is wanted."""
    if typed and latest:
        raise SettingsError("Give either --thread or --continue.")
    if latest:
        if not (used := [thread for thread in client.threads() if thread.message_count]):
            raise NotFound("You have no conversation yet; leave out --continue.")
        return max(used, key=lambda thread: thread.updated_at or 0).id
    if not typed or (len(typed) == FULL_ID_LENGTH and typed.lower().startswith("thread_")):
        return typed.lower()
    beginning = "thread_" + typed.lower().removeprefix("thread_")
    known = client.threads(SEARCHED, archived=True)
    found = [thread.id for thread in known if thread.title == typed]
    found = found or [thread.id for thread in known if thread.id.startswith(beginning)]
    if len(found) != 1:
        problem = f"{len(found)} conversations begin with" if found else "There is no conversation"
        raise NotFound(Advice.of(f"{problem} '{printable(typed)}'; see ", Action.LIST("chat"), "."))
    return found[0]


def _read_pipe() -> str:
    content = sys.stdin.buffer.read(PIPE_CAP + 1)
    if len(content) > PIPE_CAP:
        raise SettingsError(f"Standard input has more than {PIPE_CAP} bytes; send less.")
    return text_input.decode(content, "Standard input").strip()


def _lines() -> Iterator[str]:
    if not sys.stdin.isatty():
        yield from (line.strip() for line in text_input.lines())
        return
    with contextlib.suppress(ImportError):
        importlib.import_module("readline")  # gives input() editing and history
    chat_view.note("Ask about your fleet. /help lists examples, /new starts over, Ctrl-D exits.")
    with contextlib.suppress(EOFError):
        while True:
            typer.echo()
            yield input("> ").strip()
    typer.echo()
