"""``nanny-agent policy``: show the local policy and what it allows now, or check an order against it.

Exit codes of ``check``: 0 allowed, 1 refused, 2 invalid file or arguments.
"""

import argparse
import json
import sys
from dataclasses import asdict
from datetime import datetime
from typing import Any

from nanny_ops.agent.app import Dependencies
from nanny_ops.agent.settings import Settings
from nanny_ops.errors import SettingsError, ValidationFailed
from nanny_ops.machine.trust.policy import (
    HOST,
    INVESTIGATION,
    OPERATIONS,
    PATCH,
    READINESS,
    ROLLBACK,
    Policy,
    find,
    load,
    report,
)
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.agents.policy import describe_strictness
from nanny_ops.protocol.operation import parse_vmid
from nanny_ops.protocol.release_upgrade import OPERATION as RELEASE_UPGRADE
from nanny_ops.protocol.text.clock import parse_stamp, stamp

#: Placeholder for a script that is not named; it matches no list of scripts.
ANY_SCRIPT = "-"
#: Fields of a reported policy that are not from its file.
_OF_ACCESS = frozenset({"job_token", "proxmox_error", "surplus_privileges"})
ROLLBACK_NOTE = (
    "This policy allows manual rollbacks, which discard all data that a guest wrote since a nanny-ops snapshot. "
    "To forbid them, add: ordered_rollbacks = false"
)


def add_question(command: argparse.ArgumentParser) -> None:
    """Add the options of ``check``."""
    command.add_argument(
        "action",
        nargs="?",
        choices=("show", "check"),
        default="show",
        help="show the policy (default), or check whether it allows a task.",
    )
    command.add_argument(
        "--task",
        dest="operation",
        metavar="KIND",
        choices=OPERATIONS,
        default=PATCH,
        help="Kind of task; patch by default.",
    )
    command.add_argument(
        "--mode", choices=("dry-run", "apply"), default="apply", help="Mode of a patch; apply by default."
    )
    command.add_argument("--target", default=HOST, help="Target of the task: host (default) or a guest's number.")
    command.add_argument("--script-sha256", default=ANY_SCRIPT, help="SHA-256 of the script of a patch.")
    command.add_argument("--at", default="", help="Start time of the task (UTC, ISO 8601); now by default.")
    command.add_argument("--command", dest="command_name", default="", help="Check a read-only command.")
    command.add_argument("--commands", action="store_true", help="List the commands that a policy can allow.")


def show_policy(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    """Print the policy, or whether it allows an order; sends no request and changes nothing. Raises SettingsError."""
    if options.commands:
        print(json.dumps(_commands(), indent=2) if options.json else _command_table())
        return 0
    path = find(settings.policy_file)
    policy = load(path)
    if policy.warning:
        print(f"{path}: {policy.warning}", file=sys.stderr)
    if options.action == "check":
        return _check(policy, path, dependencies.now(), options)
    found = _described(policy, path, dependencies)
    print(json.dumps(found, indent=2) if options.json else _table(policy, found))
    return 0


def _check(policy: Policy, path: str, now: datetime, options: argparse.Namespace) -> int:
    forbidden = refusal(policy, now, options)
    named = path or "no file"
    if options.json:
        verdict = {"file": path, "allowed": not forbidden, "reason": forbidden}
        print(json.dumps(verdict | {"strict": not policy.own_scripts}, indent=2))
    else:
        print(f"{named}: {forbidden or 'allowed.'}", flush=True)
        print(describe_strictness(report(policy, path)), file=sys.stderr)
    changes_guests = options.operation in {PATCH, ROLLBACK} and options.mode == "apply" and not options.command_name
    if changes_guests and not (forbidden or options.json or policy.refuses_rollbacks()):
        print(ROLLBACK_NOTE, file=sys.stderr)
    return 1 if forbidden else 0


def refusal(policy: Policy, now: datetime, options: argparse.Namespace) -> str:
    """Return the message with which an order would be refused; empty if it is allowed. Raises SettingsError."""
    target = _target(options.target)
    at = _instant(options.at) if options.at else now
    if options.command_name:
        if options.command_name not in {row["name"] for row in _commands()}:
            raise SettingsError(f"There is no command '{options.command_name}'; 'policy show --commands' lists them.")
        forbidden = policy.refuses_operation(INVESTIGATION, target)  # what a command belongs to
        return forbidden or policy.refuses_command(options.command_name, target)
    if options.operation != PATCH:
        return policy.refuses_operation(options.operation, target) or (
            ""
            if options.operation == INVESTIGATION
            else policy.refuses_time(at, dry_run=options.operation == READINESS)
        )
    sha256 = options.script_sha256.lower()
    if sha256 == ANY_SCRIPT and policy.scripts is not None:
        raise SettingsError("This policy names scripts; select one with --script-sha256.")
    if sha256 == ANY_SCRIPT:
        sha256 = shipped.digests()["apt"]
    return policy.refuses(mode=options.mode, target=target, sha256=sha256) or policy.refuses_time(
        at, dry_run=options.mode == "dry-run"
    )


def _target(text: str) -> str:
    try:
        vmid = None if text == HOST else parse_vmid(text)
    except ValidationFailed as error:
        raise SettingsError(error.message) from error
    return HOST if vmid is None else str(vmid)


def _instant(text: str) -> datetime:
    try:
        return parse_stamp(text)
    except ValidationFailed as error:
        raise SettingsError(f"--at: {error.message}") from error


def _commands() -> list[dict[str, Any]]:
    # Imported here, since the daemon does not need the catalogue in its memory.
    from nanny_ops.diagnosis.catalogue.entry import entries
    from nanny_ops.machine.trust.command_policy import ALIASES, TRACE

    rows: dict[str, dict[str, Any]] = {
        program: {
            "parameters": [form for entry in group for form in entry.operands if form],
            "targets": ["host"] if group[0].runs in {"node", "host"} else ["host", "container"],
            "help": group[0].about,
        }
        for program, group in entries().items()
    }
    for name, words in ALIASES.items():
        rows[name] = {**rows[words.split()[0]], "parameters": [], "help": f"Only '{words}'."}
    rows[TRACE] = {"parameters": [], "targets": ["host", "container"], "help": "eBPF programs."}
    return [{"name": name, **rows[name]} for name in sorted(rows)]


def _command_table() -> str:
    rows = [("command", "runs on", "shows")]
    rows += [(row["name"], ", ".join(row["targets"]), row["help"]) for row in _commands()]
    return "\n".join(f"{name:<21}{targets:<17}{shows}" for name, targets, shows in rows)


def _described(policy: Policy, path: str, dependencies: Dependencies) -> dict[str, Any]:
    now = dependencies.now()
    times = policy.times
    patches = PATCH in policy.operations and (policy.modes is None or "apply" in policy.modes)
    changes = patches or bool(policy.operations - {PATCH, INVESTIGATION})
    change = times.change(now) if changes and times is not None else None
    return {
        **{name: value for name, value in asdict(report(policy, path)).items() if name not in _OF_ACCESS},
        "strict": not policy.own_scripts,
        "changes_allowed_now": changes and (times is None or times.allow(now)),
        "until": stamp(change) if change is not None else None,
    }


def _table(policy: Policy, found: dict[str, Any]) -> str:
    rows = [("file", found["file"] or "none: only monitoring and dry runs are allowed")]
    lists = ("operations", "modes", "targets", "scripts", "commands")
    rows += [(name, "all" if found[name] is None else ", ".join(found[name]) or "none") for name in lists]
    rows += [("read only", ", ".join(found["read_only"]))] if policy.read_only else []
    rows += [("readable folders", ", ".join(found["folders"]))] if policy.folders else []
    rollbacks = "not allowed" if policy.refuses_rollbacks() else "allowed; ordered_rollbacks = false forbids them"
    rows.append(("ordered rollbacks", rollbacks))
    may_downgrade = policy.downgrades and not policy.refuses_rollbacks()
    rows.append(("ordered downgrades", "allowed; downgrades = false forbids them" if may_downgrade else "not allowed"))
    trials = "allowed with reboots; kernel_trials = false forbids them" if policy.kernel_trials else "not allowed"
    rows.append(("kernel trial boots", trials))
    for name, feature, is_allowed in (
        ("image updates", "images", policy.images),
        ("updaters", "updaters", policy.updaters),
        ("rehearsals", "rehearsals", policy.rehearsals),
        ("bind snapshots", "bind-snapshots", policy.bind_snapshots),
        ("host downgrades", "host-downgrades", policy.host_downgrades),
        ("release upgrades", "release-upgrades", RELEASE_UPGRADE in policy.operations),
    ):
        rows.append((name, "allowed" if is_allowed else f"not allowed; 'nanny-agent allow {feature}' allows them"))
    rows.append(("own scripts", describe_strictness(report(policy, found["file"]))))
    rows.append(("signatures", f"{found['signatures']}, {found['threshold']} needed"))
    rows.append(("times", "always" if policy.times is None else str(policy.times)))
    if policy.times is not None:
        rows.append(("dry runs", "always" if policy.dry_runs_anytime else "at these times"))
    if policy.offline_windows:
        rows.append(("offline windows", "allowed"))
    verdict = "allowed" if found["changes_allowed_now"] else "not allowed"
    rows.append(("changes now", f"{verdict}, until {found['until']}" if found["until"] else verdict))
    return "\n".join(f"{left:<22}{right}" for left, right in rows)
