"""The command line accepts each action that a message offers."""

import shlex

import pytest
import typer

from nanny_ops.cli.operator import main
from nanny_ops.protocol.action import MORE, ONE, Action

#: It passes for a name too. The parser would ask the control plane to complete a shorter ID.
FULL_ID = "patch-bf428e1d-f221-55de-a77f-a61755a4d727"
#: The arguments with which messages use the actions that take options.
ARGUMENTS = {
    Action.ADD_HOLD: ["nginx --reason TEXT"],
    Action.ADD_NOTIFICATION: ["me --mail ADDRESS --server HOST"],
    Action.ADD_RELEASE: ["pyproject.toml"],
    Action.ADD_SCHEDULE: ["NAME --window WINDOW --guest GUEST"],
    Action.ADD_TOKEN: ["NAME --scope read --scope patch"],
    Action.BOOT_PINNED_KERNEL: ["pve1 --allow-downtime", "pve1 --restart-containers"],
    Action.CHANGE_NOTIFICATION: [
        "me --enable",
        "me --url-file -",
        "me --mail a@example.com --server h:25 --security starttls --from b@example.com --user USER",
    ],
    Action.CHANGE_SCHEDULE: ["weekly sat 02:00"],
    Action.CHANGE_WINDOW: ["night --calendar URL", "night --blackout-calendar URL"],
    Action.DOWNGRADE: ["101", "101 shop lib --allow-vendor --ignore-exclusion"],
    Action.LIST: ["chat", "finding --state open", "signing-key", "supply", "task"],
    Action.PATCH_NODES: ["pve1", "pve1 pve2"],
    Action.PATCH_WITH_OPTIONS: [
        "101 --dist-upgrade --only a,b --include-held a,b --ignore-exclusion --repair",
        "101 --images --exclude 'lib*' --protect none",
    ],
    Action.REINSTALL: ["101 --dist-upgrade --only a,b --include-held a,b", "101 --images --include-held a"],
    Action.RELEASE_HOLD: ["'shop 2.4.0' 'lib 1' --guest 101", "'shop 2.4.0' --host pve1"],
    Action.REPAIR: ["101", "101 --ignore-exclusion"],
    Action.RESTART_SERVICE: ["101 unit=shop.service"],
    Action.SEARCH: ["101", "101 --allow-vendor --ignore-exclusion"],
    Action.SEARCH_BY_HAND: ["101", "101 --ignore-exclusion"],
    Action.SEARCH_WITH_COMMAND: ["101", "101 --ignore-exclusion"],
    Action.SEARCH_WITH_PROBE: ["101", "101 --ignore-exclusion"],
    Action.UNDO: ["", FULL_ID],
}


def parse(line: str) -> None:
    """Parse a command line as the program does, without running the command."""
    program, *words = shlex.split(line)
    command = typer.main.get_command(main.app)
    context = command.context_class(command, info_name=program)
    while hasattr(command, "resolve_command"):
        name, command, words = command.resolve_command(context, words)
        context = command.make_context(name, list(words), parent=context)
        if hasattr(command, "resolve_command"):
            words = [*context._protected_args, *context.args]
            if not words:
                return


@pytest.mark.parametrize("action", Action, ids=lambda action: action.code)
def test_the_command_line_accepts_the_action(action: Action) -> None:
    assert action in ARGUMENTS or MORE not in action.value
    for arguments in ARGUMENTS.get(action, [f"{FULL_ID} " * action.value.count(ONE)]):
        parse(action(*shlex.split(arguments)).command)


@pytest.mark.parametrize("line", ["reboot 101 --fast", "hold drop x", "rollout resume", "patch 101 --accept"])
def test_a_wrong_command_is_refused(line: str) -> None:
    with pytest.raises(Exception, match=r"No such|Missing"):
        parse(f"nanny-ops {line}")
