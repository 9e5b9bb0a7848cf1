"""``nanny-ops pause|resume``: stop all changes, and allow them again."""

from dataclasses import asdict
from datetime import timedelta
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.terminal.table import AsJson, print_lines, show_one
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text.clock import now, stamp
from nanny_ops.protocol.text.plural import counted

app, resume_app = Noun(), Noun()


@app.command()
def pause(
    reason: Annotated[str, typer.Option(help="Reason, shown in status and in each refusal.")] = "",
    until: Annotated[
        str, typer.Option("--until", metavar="TIME", help="End, such as 2027-01-07 or 2027-01-07T18:00 (UTC).")
    ] = "",
    lifetime: Annotated[int, duration("How long; 0 for no end.", "--for", plain="h", high=366 * 86_400)] = 0,
    as_json: AsJson = False,
) -> None:
    """Stop all changes.

    No patch, reboot or node maintenance starts, whoever asks. Work that has begun finishes, and is listed.
    Scans, and the repair of a guest that a patch has broken, continue.
    """
    if lifetime and until:
        raise SettingsError("Give one of --until and --for.")
    with connect() as client:
        before = client.pause_status()
        status = client.pause_changes(reason, stamp(now() + timedelta(seconds=lifetime)) if lifetime else until)
    if as_json:
        show_one(asdict(status), as_json=True)
        return
    texts = dict.fromkeys(one.text for one in status.pauses)
    print_lines(texts)
    print_lines(dict.fromkeys(f"This replaces: {one.text}" for one in before.pauses if one.text not in texts))
    print_lines(["These tasks finish their present steps:" if status.running else "No task is in progress."])
    print_lines([f"{task.title}: {task.progress}" for task in status.running], indent=2)
    if others := status.running_count - len(status.running):
        print_lines([f"and {counted(others, 'more task')}; 'nanny-ops task history' shows all tasks"], indent=2)
    print_lines(["To allow changes again, run 'nanny-ops resume'."])


@resume_app.command()
def resume(as_json: AsJson = False) -> None:
    """Allow changes again.

    This ends the pause that 'nanny-ops pause' or a restore has begun.
    """
    with connect() as client:
        before = client.pause_status()
        status = client.resume_changes()
    if as_json:
        show_one(asdict(status), as_json=True)
    elif not before.paused:
        print_lines(["Changes were not paused. To resume one schedule, run 'nanny-ops schedule resume NAME'."])
    elif status.paused:
        print_lines(["Teams in which you are no operator stay paused:", *(one.text for one in status.pauses)])
    else:
        print_lines(["Changes are allowed again. A run that the pause has skipped is not repeated."])
