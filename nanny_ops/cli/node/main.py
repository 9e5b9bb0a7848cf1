"""The command ``nanny-agent``, which runs on the managed machine.

Exit codes are those of :mod:`nanny_ops.cli.terminal.exit_code`.
"""

import argparse
import asyncio
import contextlib
import json
import logging
import os
import secrets
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

import nanny_ops
from nanny_ops.agent import lock
from nanny_ops.agent.app import (
    Dependencies,
    make_anonymous_post,
    make_client,
    make_trust,
    proxmox_access,
    run_until_signal,
)
from nanny_ops.agent.collectors import COLLECTORS
from nanny_ops.agent.context import Context
from nanny_ops.agent.enrollment import PATH, DeviceFlow, TokenStore, enrol_with_token
from nanny_ops.agent.helper_socket import HelperSocket
from nanny_ops.agent.machine_client import InProcessClient, SplitClient
from nanny_ops.agent.settings import (
    CREDENTIAL_STORE,
    CREDENTIALS_ENV,
    SETTINGS,
    Settings,
    enrollment_token,
    load,
    static_token,
    suggest,
)
from nanny_ops.agent.static_token import FixedToken
from nanny_ops.agent.trust import pin
from nanny_ops.cli.closed_pipe import quiet_end
from nanny_ops.cli.node.helper import pin_helper_keys
from nanny_ops.cli.node.join.options import add_options
from nanny_ops.cli.node.plain_output import plain_output
from nanny_ops.cli.node.policy import add_question, show_policy
from nanny_ops.cli.node.restart import Restart
from nanny_ops.cli.node.self_test import self_test
from nanny_ops.cli.node.state_owner import as_owner
from nanny_ops.cli.node.status import agent_id_of, exit_code, show_status
from nanny_ops.cli.node.trust import add_keys, trust
from nanny_ops.cli.terminal import losses
from nanny_ops.cli.terminal.exit_code import FAILED, INTERRUPTED
from nanny_ops.errors import (
    AlreadyRegistered,
    NannyError,
    NotRegistered,
    SettingsError,
    Unreachable,
)
from nanny_ops.machine.dispatch.perform import perform
from nanny_ops.machine.interface.verbs import DescribeHost, HostFacts
from nanny_ops.machine.launch.job_store import FOLDER
from nanny_ops.machine.system import readiness
from nanny_ops.machine.trust import pinned_keys
from nanny_ops.machine.trust.pinned_keys import PinnedKeys
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.agents.enrollment import (
    DeviceAuthStart,
    Register,
    RegisterWithToken,
    TokenAnswer,
    TokenFile,
)
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.text.arguments import Parser

log = logging.getLogger(__name__)
#: Maximum number of addresses and characters in a claim.
MAX_IPS, MAX_TEXT = 256, 255

#: Commands that, run by root, use the secrets that systemd passes to the daemon.
USE_DAEMON_SECRETS = frozenset({"collect", "status"})
WITHOUT_CONTROL_PLANE = frozenset({"allow", "diagnose", "leave", "policy", "profile", "trust", "withdraw"})
#: Directories of units, installed by a package or by hand.
UNITS = (Path("/etc/systemd/system"), Path("/usr/lib/systemd/system"))


class _Parser(Parser):
    def error(self, message: str) -> NoReturn:
        raise SettingsError(f"{message}\n{self.format_usage().rstrip()}")


def build_parser() -> argparse.ArgumentParser:
    """Return the command line; every setting that is no secret is a flag of every command."""
    parser = _Parser(prog="nanny-agent", description="The agent of nanny-ops.", allow_abbrev=False)
    parser.add_argument("--version", action="version", version=f"nanny-agent {nanny_ops.__version__}")
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND", parser_class=_Parser)
    for name, (_, text) in COMMANDS.items():
        command = commands.add_parser(name, help=text, description=text, allow_abbrev=False)
        _add_flags(command, name)
    return parser


def _add_flags(command: argparse.ArgumentParser, name: str) -> None:
    command.add_argument("--config", metavar="FILE", help="File of settings (NANNY_AGENT_CONFIG).")
    for row in SETTINGS:
        if row.flag:
            if (name, row.name) == ("register", "token_file"):
                continue  # here the flag means the enrollment token; an agent with a static token does not register
            short = ("--token-file",) if (name, row.name) == ("register", "enrollment_token_file") else ()
            text = f"{row.help} ({row.env})"
            if name in {"allow", "withdraw"} and row.name != "policy_file":
                text = argparse.SUPPRESS  # these would bury the few options that matter there
            command.add_argument(row.flag, *short, dest=row.name, metavar=row.kind.upper(), help=text)
    if name in {"register", "unregister"}:
        command.add_argument(
            "--yes", "-y", action="store_true", help="Accepted for compatibility; this command never asks."
        )
    _add_own_flags(command, name)


def _add_own_flags(command: argparse.ArgumentParser, name: str) -> None:
    if name == "trust":
        add_keys(command)
    if name == "register":
        command.add_argument("--force", action="store_true", help="Replace an existing identity.")
        command.add_argument("--name", default="", help="Name to show to the user who approves it.")
    if name in {"register", "trust"}:
        text = "Settings file of the privileged helper; used to pin its keys as root."
        command.add_argument("--helper-config", metavar="FILE", help=text)
    if name in {"join", "leave", "allow", "withdraw"}:
        add_options(command, name)
    if name == "policy":
        add_question(command)
    if name == "diagnose":
        command.add_argument("question", nargs="+", help='The problem, such as "PostgreSQL is slow".')
        command.add_argument("--guest", metavar="VMID", help="Investigate this guest instead of the machine itself.")
        command.add_argument("--rules", metavar="FOLDER", help="Folder with additional rules.")
        command.add_argument("--verbose", action="store_true", help="List every command.")
    if name == "profile":
        command.add_argument("--guest", metavar="VMID", help="Profile this guest instead of the machine itself.")
        text = "Also record the status and content type of this page, such as http://localhost/; repeatable."
        command.add_argument("--page", metavar="URL", action="append", default=[], help=text)
    if name in {"diagnose", "profile"}:
        text = "Settings file of the privileged helper, which keeps the profiles."
        command.add_argument("--helper-config", metavar="FILE", help=text)
    if name in {"status", "policy", "diagnose"}:
        command.add_argument("--json", action="store_true", help="Print one JSON object.")


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code."""
    with quiet_end(), plain_output():  # the agent's package starts this without ``launch``
        return _exit_code_of(sys.argv[1:] if argv is None else list(argv))


def _exit_code_of(arguments: list[str]) -> int:
    try:
        return _run(arguments, os.environ)
    except NannyError as error:
        # It may quote the control plane.
        print("nanny-agent:", "\n".join(map(plain, error.message.split("\n"))), file=sys.stderr)
        code = exit_code(error)
        # Also if a version on trial cannot read its settings, which happens before _run_again.
        return Restart().end(code, os.environ) if arguments[:1] == ["run"] else code
    except KeyboardInterrupt:
        print("nanny-agent: interrupted", file=sys.stderr)
        return INTERRUPTED
    except BrokenPipeError:  # the reader of its output has left; connections raise named errors
        return FAILED
    except OSError as error:  # a folder that cannot be read, a disk that is full
        print(f"nanny-agent: {error.filename or 'system'}: {error.strerror or error}.", file=sys.stderr)
        return FAILED


def _run(arguments: list[str], environ: Mapping[str, str]) -> int:
    options = _parse(arguments)
    names = {"config", *(row.name for row in SETTINGS)}
    flags = {name: value for name, value in vars(options).items() if name in names and value is not None}
    if options.command in USE_DAEMON_SECRETS and os.access(CREDENTIAL_STORE, os.R_OK):
        environ = {CREDENTIALS_ENV: str(CREDENTIAL_STORE), **environ}
    settings = load(flags, environ, needs_url=options.command not in WITHOUT_CONTROL_PLANE)
    _log_to_stderr(settings.log_level if options.command == "run" else "warning")
    machine = _machine(settings)
    try:
        return COMMANDS[options.command][0](settings, Dependencies(machine=machine), options)
    except Unreachable as error:
        from nanny_ops.client.connection_error import explained  # it loads the client, which the daemon does not need

        raise explained(settings.url, error) from error
    finally:
        machine.close()


def _machine(settings: Settings) -> InProcessClient | SplitClient:
    jobs_dir = settings.state_dir / FOLDER
    if not settings.helper_socket:
        return InProcessClient(perform, jobs_dir=jobs_dir)
    path = Path(settings.helper_socket)
    # One attempt, so that a reading ends in time; a later cycle asks again.
    details = HelperSocket(path, tries=1).read_details
    return SplitClient(InProcessClient(partial(perform, helper=details), jobs_dir=jobs_dir), HelperSocket(path).do)


def _parse(arguments: list[str]) -> argparse.Namespace:
    options, unknown = build_parser().parse_known_args(arguments)
    options.words = arguments[1:]
    if unknown:
        flags = [row.flag for row in SETTINGS if row.flag]
        raise SettingsError(f"'{unknown[0]}' is not known{suggest(unknown[0].partition('=')[0], flags)}")
    return options


def _log_to_stderr(level: str) -> None:
    logging.basicConfig(stream=sys.stderr, level=level.upper(), format="%(levelname)s %(name)s %(message)s")
    for noisy in ("httpx", "httpcore", "apscheduler"):
        logging.getLogger(noisy).setLevel(logging.WARNING)


def _register(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    store = TokenStore(settings.token_path)
    if static_token(settings):
        raise SettingsError("This machine has a static token (NANNY_AGENT_TOKEN); remove it to register instead.")
    if not options.force:
        _require_unregistered(store)
    with losses.announced(_lost_identity(settings)):
        tokens = _obtain(settings, dependencies, store, options.name, options.helper_config)
    print(f"This machine is registered as {tokens.agent_id}.")
    print(f"Start the agent with: {_start()}")
    return 0


def _obtain(
    settings: Settings, dependencies: Dependencies, store: TokenStore, name: str = "", helper_config: str | None = None
) -> TokenFile:
    with as_owner(settings.token_path.parent):
        store.check_writable()
    tokens = asyncio.run(_enroll(settings, dependencies, name, helper_config))
    with as_owner(settings.token_path.parent):
        store.save(tokens)
    return tokens


def _register_unattended(settings: Settings, dependencies: Dependencies) -> None:
    """Register a machine that has no identity yet, but a token that allows one."""
    store = TokenStore(settings.token_path)
    try:
        store.load()
    except NotRegistered:
        if static_token(settings) or not enrollment_token(settings):
            return  # the agent reports what to do
        log.info("event=registered agent_id=%s", _obtain(settings, dependencies, store).agent_id)


def _start() -> str:
    installed = any((folder / "nanny-agent.service").exists() for folder in UNITS)
    return "systemctl enable --now nanny-agent" if installed else "nanny-agent run"


def _require_unregistered(store: TokenStore) -> None:
    with contextlib.suppress(NotRegistered):
        found = store.load()
        raise AlreadyRegistered(
            f"This machine is registered already, as {found.agent_id}; add --force to replace that identity."
        )


async def _enroll(settings: Settings, dependencies: Dependencies, name: str, helper_config: str | None) -> TokenFile:
    token = enrollment_token(settings)
    facts = await dependencies.machine.do(DescribeHost())
    client = make_client(settings, dependencies)
    pinned = PinnedKeys(settings.state_dir / pinned_keys.NAME)

    async def learn(answer: TokenAnswer) -> None:
        with as_owner(settings.state_dir):
            pin(pinned, answer, dependencies.now())
        print(*pin_helper_keys(settings, helper_config, answer, dependencies.now()), sep="\n", end="")

    flow = DeviceFlow(
        make_anonymous_post(client),
        notify=lambda line: print(line, flush=True),
        clock=dependencies.now,
        sleep=dependencies.sleep,
        learn=learn,
    )
    claims = DeviceAuthStart(hostname=_cut(facts.hostname), all_ips=facts.all_ips[:MAX_IPS], name=_cut(name))
    try:
        if token:
            client.tokens = FixedToken(token)
            claim = RegisterWithToken(**_facts(facts), attempt=secrets.token_hex(16))
            return await enrol_with_token(
                lambda body: client.request("POST", PATH, body=body), claim, dependencies.now, learn
            )
        return await flow.enrol(claims, lambda code: Register(**_facts(facts), device_code=code))
    finally:
        await client.close()


def _cut(text: str) -> str:
    return text[:MAX_TEXT]


def _facts(facts: HostFacts) -> dict[str, Any]:
    return {
        "hostname": _cut(facts.hostname),
        "platform": _cut(facts.platform),
        "platform_family": _cut(facts.platform_family),
        "version": nanny_ops.__version__,
        "primary_ip": facts.primary_ip,
        "kernel_version": _cut(facts.kernel_version),
        "all_ips": facts.all_ips[:MAX_IPS],
        "os_type": _cut(facts.os_type),
    }


def _serve(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    del options
    effective = replace(
        dependencies,
        notify=partial(readiness.notify, environ=os.environ),
        watchdog=readiness.watchdog(os.environ, os.getpid()),
    )
    _register_unattended(settings, effective)
    asyncio.run(run_until_signal(settings, effective))
    return 0


def _run_again(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    """Serve; a failing version on trial is restarted whatever the reason, since its starts are counted."""
    restart = Restart()
    process = restart.process(settings.state_dir, options.words)
    try:
        code = _serve(settings, replace(dependencies, process=process), options)
    except NannyError as error:
        print(f"nanny-agent: {error.message}", file=sys.stderr)
        code = exit_code(error)
    return restart.end(code, os.environ)


def _collect(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    del options
    reading, code = asyncio.run(_read_once(settings, dependencies))
    print(json.dumps(reading, indent=2))
    return code


async def _read_once(settings: Settings, dependencies: Dependencies) -> tuple[dict[str, Any], int]:
    facts = await dependencies.machine.do(DescribeHost())
    client = make_client(settings, dependencies)
    context = Context(
        client=client,
        machine=dependencies.machine,
        agent_id=agent_id_of(settings),
        now=dependencies.now,
        sleep=dependencies.sleep,
        policy=Policy(),
        trust=make_trust(settings, dependencies, client, Policy()),
        proxmox=proxmox_access(settings, facts),
    )
    found: dict[str, Any] = {}
    code = 0
    for kind in COLLECTORS:
        try:
            readings = await kind(context).collect()
            found[kind.name] = [{"path": reading.path, "body": json.loads(reading.body)} for reading in readings]
        except NannyError as error:
            found[kind.name], code = {"error": error.code, "error_description": error.message}, 1
    await client.close()
    return found, code


def _lost_identity(settings: Settings) -> list[Loss]:
    if not os.path.lexists(settings.token_path):
        return []
    agent_id = agent_id_of(settings)
    text = f"This machine loses its identity {agent_id}, and runs no more tasks for that agent."
    return [Loss(code="identity", text=text, names=[agent_id], final=True)]


def _unregister(settings: Settings, dependencies: Dependencies, _options: argparse.Namespace) -> int:
    del dependencies
    store = TokenStore(settings.token_path)
    agent_id = agent_id_of(settings)
    if static_token(settings):
        print("This machine has a static token (NANNY_AGENT_TOKEN or its _FILE); remove the setting, and")
        print("revoke it on the control plane with: nanny-ops token revoke")
    with losses.announced(_lost_identity(settings)), as_owner(settings.token_path.parent):
        removed = store.remove()
    if not removed:
        print("This machine is not registered; there is nothing to remove.")
        return 0
    print(f"Removed the identity of {agent_id} from this machine.")
    print(f"It is still known to {settings.url}; revoke it there with: nanny-ops agent revoke {agent_id}")
    pid = lock.holder(settings.state_dir)
    if pid is not None:
        print(f"An agent is still running as process {pid}; stop it.")
    return 0


def _diagnose(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    from nanny_ops.cli.node.diagnose import diagnose  # the daemon does not need the rules in its memory

    del dependencies
    return diagnose(settings, options)


def _profile(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    from nanny_ops.cli.node.profile import keep_profile  # the daemon does not need it in its memory

    del dependencies
    return keep_profile(settings, options)


def _join(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    from nanny_ops.cli.node.join.join import join  # the daemon does not need it in its memory

    return join(settings, dependencies, options)


def _leave(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    from nanny_ops.cli.node.join.leave import leave  # the daemon does not need it in its memory

    return leave(settings, dependencies, options)


def _allow(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    from nanny_ops.cli.node.join.allow import change  # the daemon does not need it in its memory

    del dependencies
    return change(settings, options)


Command = Callable[[Settings, Dependencies, argparse.Namespace], int]
COMMANDS: dict[str, tuple[Command, str]] = {
    "join": (_join, "Create missing roles, tokens and the policy for this node's agent; shows the changes first."),
    "leave": (_leave, "Undo the join command: revoke the agent, and remove its tokens, roles and package."),
    "allow": (_allow, "Allow features on this node or its cluster, or list them; shows the changes first."),
    "withdraw": (_allow, "Withdraw features; without own-scripts, only the scripts that came with the agent run."),
    "register": (
        _register,
        "Register this machine with the control plane, by a user's approval or an enrollment token.",
    ),
    "run": (_run_again, "Run the agent until SIGTERM; with an enrollment token it registers first if necessary."),
    "status": (show_status, "Show the status of this agent; changes nothing and takes at most five seconds."),
    "policy": (show_policy, "Show this machine's policy, or check whether it allows a task."),
    "diagnose": (_diagnose, "Find the cause of a problem on this machine or in a guest; changes nothing."),
    "profile": (_profile, "Record the current services of this machine or a guest, as a baseline for investigations."),
    "collect": (_collect, "Print one sample of metrics as JSON without sending it."),
    "self-test": (self_test, "Check whether this version can run as the agent here; changes nothing."),
    "trust": (
        trust,
        "Show the signing keys that this agent received, or pin some for the privileged helper.",
    ),
    "unregister": (_unregister, "Remove this machine's identity."),
}
