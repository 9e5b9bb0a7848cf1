"""``nanny-ops``: the operators' command line. One sub-command per noun, loaded when it is called."""

import importlib
import os
import sys
from typing import Any

import typer

from nanny_ops import __version__
from nanny_ops.cli import missing_extra
from nanny_ops.cli.operator.support import completion, shell
from nanny_ops.cli.operator.support.command_group import HELP_ALL, NounGroup
from nanny_ops.cli.operator.support.hints import command_hint, option_hint, typed_line
from nanny_ops.cli.operator.support.option_name import with_option_names
from nanny_ops.cli.terminal.exit_code import OPERATOR, exit_code
from nanny_ops.errors import LoginFailed, NannyError, SettingsError, Unauthorized, Unreachable

#: Commands by group, common ones first: the module, the attribute to use if it is not ``app``, and the help. Loading
#: all of them costs over a second, and the control plane is not installed on clients.
GROUPS: dict[str, dict[str, tuple[str, str]]] = {
    "Fleet": {
        "status": (
            "nanny_ops.cli.operator.fleet.status",
            "Show running tasks, what needs attention, and the next scheduled run.",
        ),
        "finding": (
            "nanny_ops.cli.operator.fleet.finding",
            "Problems that nanny-ops detected, such as missing backups and full storages.",
        ),
        "guest": ("nanny_ops.cli.operator.fleet.proxmox:guest", "Containers and virtual machines."),
        "node": ("nanny_ops.cli.operator.fleet.proxmox:node", "Proxmox VE nodes."),
        "cluster": ("nanny_ops.cli.operator.fleet.proxmox:cluster", "Proxmox VE clusters."),
        "storage": ("nanny_ops.cli.operator.fleet.proxmox:storage", "Storages of each node."),
        "task": (
            "nanny_ops.cli.operator.tasks.task",
            "Tasks of nanny-ops, such as patches and reboots, and failed Proxmox VE tasks.",
        ),
        "event": ("nanny_ops.cli.operator.fleet.event", "Changes in the fleet."),
        "notification": (
            "nanny_ops.cli.operator.notifications.notification",
            "Send reports and alerts by e-mail, push, chat or webhook; send a heartbeat.",
        ),
    },
    "Patching": {
        "updates": ("nanny_ops.cli.operator.fleet.updates", "Pending updates and restarts."),
        "package": ("nanny_ops.cli.operator.fleet.package", "Find where a package is installed."),
        "image": ("nanny_ops.cli.operator.fleet.image", "Container images of guests, and their updates."),
        "cve": ("nanny_ops.cli.operator.fleet.cve", "Known vulnerabilities in installed packages."),
        "patch": ("nanny_ops.cli.operator.patching.patch", "Patch hosts and guests."),
        "window": ("nanny_ops.cli.operator.windows.window", "Maintenance windows: times at which patching is allowed."),
        "schedule": ("nanny_ops.cli.operator.schedules.schedule", "Schedules for recurring patch runs."),
        "pause": ("nanny_ops.cli.operator.schedules.pause", "Stop all changes."),
        "resume": ("nanny_ops.cli.operator.schedules.pause:resume_app", "Allow changes again."),
        "rollout": ("nanny_ops.cli.operator.rollouts.rollout", "Follow, approve and stop staged rollouts."),
        "report": (
            "nanny_ops.cli.operator.notifications.report",
            "Show the report of the last patch run, rollout or node maintenance.",
        ),
        "release-upgrade": (
            "nanny_ops.cli.operator.patching.release_upgrade",
            "Check readiness for the next release, and upgrade Debian guests.",
        ),
        "hold": ("nanny_ops.cli.operator.patching.hold", "Hold packages at their installed version."),
        "reboot": ("nanny_ops.cli.operator.patching.reboot", "Reboot a guest or host."),
        "snapshot": ("nanny_ops.cli.operator.fleet.snapshot", "Snapshots and backups taken by nanny-ops."),
        "script": ("nanny_ops.cli.operator.scripts.script", "Patch scripts."),
        "signing-key": ("nanny_ops.cli.operator.scripts.signing_key", "Keys that sign scripts."),
    },
    "Diagnose": {
        "ask": ("nanny_ops.cli.operator.assistant.chat:single", "Ask a question about the fleet."),
        "chat": ("nanny_ops.cli.operator.assistant.chat", "Talk to the assistant, and approve its plans."),
        "mcp": ("nanny_ops.cli.operator.assistant.mcp", "Offer the assistant's tools to an MCP client."),
        "supply": ("nanny_ops.cli.operator.assistant.supply", "Prices and guest sizes for cost estimates."),
        "investigate": (
            "nanny_ops.cli.operator.investigations.investigation:start",
            "Find the cause of a problem of a guest or host.",
        ),
        "investigation": (
            "nanny_ops.cli.operator.investigations.investigation",
            "Read investigations, and approve their actions.",
        ),
    },
    "Ansible": {
        "playbook": ("nanny_ops.cli.operator.playbooks.playbook", "Run playbooks on the control plane."),
        "play": (
            "nanny_ops.cli.operator.playbooks.play_report",
            "Reports of Ansible plays that ran on other machines.",
        ),
    },
    "Agents": {
        "join": ("nanny_ops.cli.operator.accounts.join", "Print the command that joins a node."),
        "agent": ("nanny_ops.cli.operator.agents.agent", "Approve, list, update and revoke agents."),
        "release": ("nanny_ops.cli.operator.agents.release", "Releases of the agent."),
        "enrollment-token": ("nanny_ops.cli.operator.accounts.token:fleet", "Tokens that enroll machines."),
    },
    "Access": {
        "login": ("nanny_ops.cli.operator.accounts.login", "Sign in to a control plane."),
        "logout": ("nanny_ops.cli.operator.accounts.logout", "End the session."),
        "whoami": ("nanny_ops.cli.operator.accounts.whoami", "Show the account and its roles."),
        "user": ("nanny_ops.cli.operator.accounts.user", "Accounts."),
        "team": ("nanny_ops.cli.operator.accounts.team", "Teams and their members."),
        "token": ("nanny_ops.cli.operator.accounts.token:own", "Tokens for automation and single agents."),
        "audit": ("nanny_ops.cli.operator.accounts.audit", "The audit log: who did what, and when."),
        "undo": ("nanny_ops.cli.operator.accounts.undo", "Restore an object that a command removed or replaced."),
    },
    "Server": {
        "serve": ("nanny_ops.cli.operator.server.serve", "Run the control plane."),
        "db": ("nanny_ops.cli.operator.server.db", "Upgrade, back up and restore the database."),
        "certificate": ("nanny_ops.cli.operator.server.certificate", "Create and show the TLS certificate."),
        "lab": ("nanny_ops.cli.operator.server.lab", "A simulated cluster for tests."),
    },
}
NOUNS: dict[str, tuple[str, str]] = {name: held for group in GROUPS.values() for name, held in group.items()}
#: What ``--help`` shows, as it is typed: about twelve everyday commands. All others are in ``--help-all``.
EVERYDAY: dict[str, dict[str, str]] = {
    "View": {
        "status": "What needs attention, and the next run.",
        "report": "The report of the last run.",
        "updates": "Pending updates of hosts and guests.",
        "cve": "Known vulnerabilities (CVEs), most urgent first.",
        "guest list": "Containers and virtual machines.",
    },
    "Patch": {
        "patch GUEST": "Patch now, with snapshot and health check.",
        "patch downgrade": "Downgrade an update without a rollback.",
        "snapshot rollback": "Roll a guest back to a snapshot.",
        "reboot GUEST": "Reboot a guest or host.",
        "schedule add": "Schedule recurring patch runs.",
        "hold add PACKAGE": "Keep a package at its version.",
        "pause": "Stop all changes, until 'resume'.",
    },
    "Diagnose": {
        "investigate GUEST": "Find the cause of a problem.",
    },
    "Set up": {
        "join": "Print the command that joins a node.",
        "notification add": "Get reports by e-mail, push or chat.",
        "login": "Sign in to a control plane.",
    },
}
INSTALL, SHOW = "--install-completion", "--show-completion"
#: Options that the help explains, with their metavariables; the names of the others are self-explanatory.
MAIN = {"--team": " NAME", "--ca-file": " FILE"}
FORGOTTEN = " For a forgotten password, run 'nanny-ops-admin user password --email ADDRESS' on the control plane."
#: Advice for command-line users, which the errors themselves cannot give.
NEXT: tuple[tuple[type[NannyError], str], ...] = (
    (LoginFailed, ""),
    (Unauthorized, " Sign in with 'nanny-ops login'; if NANNY_TOKEN is set, renew or unset it." + FORGOTTEN),
    (Unreachable, " Check that the control plane is running, and that NANNY_URL is correct."),
)


class Nouns(NounGroup):
    """Finds a noun's commands in its module."""

    def list_commands(self, ctx: Any) -> list[str]:
        """Return all nouns, in the order of the table."""
        del ctx
        return list(NOUNS)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Load a noun's module. Raises SettingsError where a needed library is not installed."""
        if cmd_name not in NOUNS and ctx.resilient_parsing:  # completion, which then offers nothing
            raise SettingsError(f"No such command '{cmd_name}'.")
        if cmd_name not in NOUNS:
            ctx.fail(f"No such command '{cmd_name}'.")
        name, _, attribute = NOUNS[cmd_name][0].partition(":")
        try:
            module = importlib.import_module(name)
        except ModuleNotFoundError as error:
            raise SettingsError(f"'{cmd_name}' {missing_extra.advice(error, 'control')}") from error
        command: Any = typer.main.get_command(getattr(module, attribute or "app"))
        command.name = cmd_name
        for param in command.params:
            param.hidden = (
                param.hidden or INSTALL in param.opts or SHOW in param.opts
            )  # of 'login'; the program has them
        return command

    def check_command(self, ctx: Any, args: list[str]) -> None:
        """Fail with a hint for an unknown option before the command; ``resolve_command`` checks the command."""
        line = typed_line.read(self, ctx, args)
        if line.unknown:
            ctx.fail(option_hint.before_command(ctx, line.unknown))

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Return the command that a line begins with, or fail with a hint."""
        if args[0] not in NOUNS and not ctx.resilient_parsing:
            ctx.fail(f"No such command '{typed_line.shown(args[0])}'. {command_hint.for_noun(ctx, args)}")
        return super().resolve_command(ctx, args)

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Write the everyday commands on one screen, or all commands and options; none of them is loaded."""
        self.format_usage(ctx, formatter)
        self.format_help_text(ctx, formatter)
        formatter.write_paragraph()
        if not ctx.meta.get(HELP_ALL):
            _write_groups(EVERYDAY, formatter)
            formatter.write(f"\n'nanny-ops {HELP_ALL}' lists all commands, and '--help' after one explains it.\n")
            return
        about = {title: {name: text for name, (_, text) in group.items()} for title, group in GROUPS.items()}
        _write_groups(about, formatter)
        formatter.write_paragraph()
        shown: dict[str, Any] = {
            name: option for option in self.get_params(ctx) for name in option.opts if name in MAIN
        }
        formatter.write("".join(f"{name + MAIN[name]:<28}{option.help}\n" for name, option in shown.items()))
        formatter.write(
            " ".join(name for parameter in self.get_params(ctx) for name in parameter.opts if name not in MAIN) + "\n"
        )

    def shell_complete(self, ctx: Any, incomplete: str) -> list[Any]:
        """Return the nouns with this prefix, without loading them, or the options."""
        if incomplete.startswith("-"):
            return super().shell_complete(ctx, incomplete)
        return completion.items({name: about for name, (_, about) in NOUNS.items()}, incomplete)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Also accept the name of a shell after the completion options, and the usual ways to ask for the version."""
        if args in (["version"], ["-v"], ["-V"]):
            args = ["--version"]
        if args[:1] in ([INSTALL], [SHOW]) and args[1:2] and args[1] in shell.SCRIPTS:
            complete(args[0], args[1])
        return super().parse_args(ctx, args)


def _write_groups(groups: dict[str, dict[str, str]], formatter: Any) -> None:
    width = max(len(name) for group in groups.values() for name in group) + 2
    for title, group in groups.items():
        for place, (name, about) in enumerate(group.items()):
            formatter.write(f"{'' if place else title + ':':<10}{name:<{width}}{about}\n")


app = typer.Typer(
    cls=Nouns, no_args_is_help=True, add_completion=False, pretty_exceptions_enable=False, rich_markup_mode=None
)


@app.callback(invoke_without_command=True)
def version(
    ctx: typer.Context,
    everything: bool = typer.Option(False, HELP_ALL, help="List all commands and exit."),
    show: bool = typer.Option(False, "--version", help="Show the version and exit."),
    team: str = typer.Option("", "--team", help="Only this team; by default NANNY_TEAM."),
    ca_file: str = typer.Option("", "--ca-file", help="CA of the control plane, in PEM; or NANNY_CA_FILE."),
    install: bool = typer.Option(False, INSTALL, help="Install completion for this shell: bash, zsh or fish."),
    script: bool = typer.Option(False, SHOW, help="Print the completion script of this shell."),
) -> None:
    """Patch Proxmox VE clusters safely, and diagnose faults in guests."""
    if team:
        os.environ["NANNY_TEAM"] = team  # where every command reads it
    if ca_file:
        os.environ["NANNY_CA_FILE"] = ca_file
    if everything:
        ctx.meta[HELP_ALL] = True
        typer.echo(ctx.get_help())
        raise typer.Exit
    if show:
        typer.echo(__version__)
        raise typer.Exit
    if install or script:
        complete(INSTALL if install else SHOW)


def complete(request: str, name: str = "") -> None:
    """Install or print the completion of a shell, by default of the calling one, and exit."""
    if request == SHOW:
        typer.echo(shell.script(name), nl=False)
    else:
        typer.echo(f"Completion is installed in {shell.install(name, os.environ)}; new shells have it.")
    raise typer.Exit


def main() -> None:
    """Run the command; a named error is one line on stderr, with its exit code."""
    if completion.is_requested():
        sys.stdout.write(completion.answer(typer.main.get_command(app), " ".join(sys.argv[1:])))
        return
    try:
        app()
    except ModuleNotFoundError as error:  # a library that only some calls of a command need
        reported = missing_extra.advice(error, "control")
        sys.stderr.write(f"nanny-ops: This {reported}; or sign in to a control plane: nanny-ops login\n")
        sys.exit(2)
    except NannyError as error:
        message = with_option_names(error.message, error.details, sys.argv[1:], typer.main.get_command(app))
        sys.stderr.write(f"nanny-ops: {message}{advice(error)}\n")
        sys.exit(exit_code(error, OPERATOR))
    except BrokenPipeError:  # the reader of its output has left
        sys.exit(1)
    except OSError as error:  # a folder that cannot be made, a disk that is full
        sys.stderr.write(f"nanny-ops: {error.filename or 'system'}: {error.strerror or error}.\n")
        sys.exit(1)


def advice(error: NannyError) -> str:
    """Return advice on what to do next; empty if the message includes it."""
    if error.details.get("explained"):
        return ""
    return next((text for kind, text in NEXT if isinstance(error, kind)), "")


if __name__ == "__main__":
    main()
