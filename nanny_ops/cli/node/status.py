"""``nanny-agent status``: show the status of this machine's agent; changes nothing."""

import argparse
import asyncio
import json
import os
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from nanny_ops.agent import lock, relocation, spool, static_token, subscription
from nanny_ops.agent.app import Dependencies, make_client
from nanny_ops.agent.client import ApiClient
from nanny_ops.agent.enrollment import TokenStore
from nanny_ops.agent.helper_socket import HelperSocket
from nanny_ops.agent.settings import Settings, load
from nanny_ops.agent.settings import static_token as read_static
from nanny_ops.agent.static_token import FixedToken
from nanny_ops.cli.node.state_owner import as_owner
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.errors import (
    MachineError,
    NannyError,
    NotRegistered,
    Rejected,
    SettingsError,
    TokenFileBroken,
    TrustedKeysBroken,
)
from nanny_ops.machine.interface.frame import PROTOCOL
from nanny_ops.machine.interface.verbs import DescribeHelper
from nanny_ops.machine.trust import pinned_keys
from nanny_ops.machine.trust.pinned_keys import PinnedKeys
from nanny_ops.machine.trust.policy import find as find_policy
from nanny_ops.machine.trust.policy import load as load_policy
from nanny_ops.machine.trust.policy import report as report_policy
from nanny_ops.machine.trust.trusted_keys import read_local, usable
from nanny_ops.protocol.agents.enrollment import LIMITED, AgentStatus, TokenFile
from nanny_ops.protocol.agents.policy import PolicyReport, describe_strictness
from nanny_ops.protocol.logic.package_list import plain

#: Seconds that ``status`` waits for the control plane in all.
STATUS_DEADLINE = 5.0
#: The states of an agent that has no identity yet.
NOBODY = "unregistered"
#: The type shown for a token from the settings, which is never refreshed.
STATIC = "static"


def exit_code(error: NannyError) -> int:
    """Return the exit code of an error."""
    return exit_codes.exit_code(error, exit_codes.AGENT)


def agent_id_of(settings: Settings) -> str:
    """Return this machine's identity, as far as it is known locally."""
    try:
        return identity_of(settings).agent_id or NOBODY
    except (NotRegistered, TokenFileBroken, SettingsError):
        return NOBODY


def identity_of(settings: Settings) -> TokenFile:
    """Return the tokens in use; for a static one the agent's id is empty until the control plane has returned it.

    Raises NotRegistered, TokenFileBroken, SettingsError.
    """
    token = read_static(settings)
    if not token:
        with as_owner(settings.token_path.parent):
            return TokenStore(settings.token_path).load()
    known = static_token.read_cached_identity(settings.state_dir / static_token.NAME, token)
    return TokenFile(
        access_token=token,
        refresh_token="",
        token_type=STATIC,
        expires_at=known.expires_at if known else "",
        agent_id=known.agent_id if known else "",
    )


def show_status(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    """Print the agent's status and return the exit code."""
    tokens = identity_of(settings)
    found = asyncio.run(ask(settings, dependencies, tokens))
    code = int(found.pop("exit_code"))
    if address := relocation.read(settings.state_dir, settings.url):
        found["control_plane_address"] = address
    with as_owner(settings.state_dir):  # SQLite creates files beside a database that it only reads
        counts = spool.peek(settings.state_dir / spool.NAME)
    found = {
        "control_plane": settings.url,
        "agent_id": tokens.agent_id or NOBODY,
        "token": STATIC if tokens.token_type == STATIC else "refreshed",
        "token_expires_at": tokens.expires_at,
        "daemon_pid": lock.holder(settings.state_dir),
        "subscription": _subscription(settings),
        "proxmox": proxmox_state(settings, os.environ),
        "spool": asdict(counts) if counts is not None else None,
        "trusted_keys": _trusted(settings),
        "helper": helper_state(settings),
    } | found
    enforced = _enforced_policy(settings, found["helper"])
    found["strict"] = None if enforced is None else enforced.own_scripts == []
    print(json.dumps(found, indent=2) if options.json else _table(found, enforced))
    return code


def _enforced_policy(settings: Settings, helper: Mapping[str, Any] | None) -> PolicyReport | None:
    """Return what the policy says of scripts, as the process that starts jobs reads it; None if that is unknown."""
    if helper is not None:
        if not (reported := helper.get("policy")):
            return None
        return PolicyReport(**{key: reported[key] for key in ("own_scripts", "scripts", "signatures")})
    try:
        path = find_policy(settings.policy_file)
        return report_policy(load_policy(path), path)
    except SettingsError:
        return None


async def ask(
    settings: Settings, dependencies: Dependencies, tokens: TokenFile, deadline: float = STATUS_DEADLINE
) -> dict[str, Any]:
    """Return this agent's status from the control plane, within ``deadline`` seconds."""
    client = make_client(settings, dependencies)
    client.tokens = FixedToken(tokens.access_token)
    try:
        async with asyncio.timeout(deadline):
            if tokens.token_type == STATIC:
                return await _static_health(client, make_client(settings, dependencies), tokens.access_token)
            return await _health(client, tokens.agent_id)
    except TimeoutError:
        return {"health": "unreachable", "reason": f"no answer within {deadline:.0f} s", "exit_code": 5}
    finally:
        await client.close()


async def _static_health(client: ApiClient, other: ApiClient, token: str) -> dict[str, Any]:
    """Look up the token's agent, then its health."""
    try:
        identity = await static_token.look_up_agent(other, token)
    except NannyError as error:
        return {"health": error.code, "reason": error.message, "exit_code": exit_code(error)}
    return {
        "agent_id": identity.agent_id,
        "token_expires_at": identity.expires_at,
        **await _health(client, identity.agent_id),
    }


async def _health(client: ApiClient, agent_id: str) -> dict[str, Any]:
    try:
        await client.request("GET", "/health", auth=False, tries=1)
        status = (await client.request("GET", f"/api/agent/{agent_id}", tries=1)).read(AgentStatus)
    except Rejected as error:
        if error.details.get("status") == 401 and error.details.get("error"):  # a proxy's 401 has no code
            reason = "the access token has expired; a running daemon renews it"
            return {"health": "unknown", "reason": reason, "exit_code": 0}
        return {"health": "unknown", "reason": error.message, "exit_code": 1}
    except NannyError as error:
        return {"health": error.code, "reason": error.message, "exit_code": exit_code(error)}
    revoked, problems = status.status == "revoked", [f"{found.text} {found.advice}" for found in status.problems]
    health = "revoked" if revoked else status.health_status
    return {"health": health, "reason": "", "exit_code": 4 if revoked else 0} | (
        {"problems": problems} if problems else {}
    )


def proxmox_state(settings: Settings, environ: Mapping[str, str]) -> dict[str, Any]:
    """Return whether the running agent reads Proxmox VE, since when, and what it cannot read and why."""
    if lock.holder(settings.state_dir) is None:
        reason = _unreadable_for_agent(settings, environ) or "the daemon is not running"
        return {"read": False, "since": "", "reason": reason}
    found = subscription.read(settings.state_dir, subscription.PROXMOX)
    if found is None:
        return {"read": False, "since": "", "reason": "the daemon has not read it yet"}
    return {"read": found.partial or not found.reason, "since": found.since, "reason": found.reason}


def _unreadable_for_agent(settings: Settings, environ: Mapping[str, str]) -> str:
    """Return which file of the settings the agent's user cannot read although root can: then it does not start."""
    try:
        with as_owner(settings.state_dir):
            load({}, environ, needs_url=False)
    except SettingsError as error:
        return f"The agent does not start: {error.message}"
    return ""


def _subscription(settings: Settings) -> dict[str, Any]:
    """Return whether the running agent receives the control plane's events: since when, or why not."""
    running = lock.holder(settings.state_dir) is not None
    found = subscription.read(settings.state_dir) if running else None
    if found is None:
        reason = "the daemon has not connected yet" if running else "the daemon is not running"
        return {"subscribed": False, "since": "", "reason": reason}
    return {"subscribed": not found.reason, "since": found.since, "reason": found.reason}


def _trusted(settings: Settings) -> list[str] | None:
    """Return the names of the keys whose signatures count; None where none was ever pinned."""
    keys = read_local(settings.trusted_keys_file)
    try:
        keys = PinnedKeys(settings.state_dir / pinned_keys.NAME).load() if keys is None else keys
    except TrustedKeysBroken:
        return []
    return None if keys is None else sorted(usable(keys, load_policy(find_policy(settings.policy_file))))


def helper_state(settings: Settings) -> dict[str, Any] | None:
    """Return the status of the privileged helper; None if the agent starts jobs itself."""
    if not settings.helper_socket:
        return None
    path = Path(settings.helper_socket)
    state: dict[str, Any] = {"socket": str(path), "installed": path.exists(), "reachable": False}
    try:
        facts = asyncio.run(HelperSocket(path, deadline=STATUS_DEADLINE, tries=1).do(DescribeHelper()))
    except (MachineError, OSError) as error:
        return {**state, "problem": error.message if isinstance(error, MachineError) else str(error)}
    same = facts.protocol == PROTOCOL
    problem = facts.problem or ("" if same else f"It speaks protocol {facts.protocol}, this agent {PROTOCOL}.")
    return {**state, **asdict(facts), "reachable": True, "problem": problem}


def _helper_rows(found: Mapping[str, Any] | None) -> list[tuple[str, str]]:
    if found is None:
        return [("helper", "none: this process starts jobs itself")]
    if not found["reachable"]:
        state = "does not answer" if found["installed"] else "is not there"
        return [("helper", f"{found['socket']} {state}"), ("", found["problem"])]
    rows = [("helper", f"{found['version']}, protocol {found['protocol']}")]
    rows.append(("its keys", ", ".join(found["keys"]) or "none"))
    policy = found["policy"]
    if policy is not None:
        rows.append(("its policy", policy["file"] or "none: only monitoring and dry runs"))
        rows += [("", policy["warning"])] if policy.get("warning") else []
    if (token_id := found.get("job_token_id")) is not None:
        rows.append(("its job token", token_id or "none: no snapshots, backups or patches of virtual machines"))
    return [*rows, ("", found["problem"])] if found["problem"] else rows


def _table(found: Mapping[str, Any], policy: PolicyReport | None = None) -> str:
    problems = found.get("problems", ())
    health = LIMITED if problems and found["health"] == "healthy" else found["health"]
    rows = [("control plane", found["control_plane"]), ("agent", found["agent_id"]), ("health", health)]
    if address := found.get("control_plane_address"):
        rows.insert(1, ("", f"It has moved, and is reached at {address}."))
    rows += [("", plain(problem)) for problem in problems]
    if found["reason"]:
        rows.append(("", found["reason"]))
    rows.append(("token", found["token"]))
    rows.append(("token expires", found["token_expires_at"] or "unknown"))
    rows.append(("daemon", f"process {found['daemon_pid']}" if found["daemon_pid"] is not None else "not running"))
    events = found["subscription"]
    rows.append(("events", f"{'subscribed' if events['subscribed'] else 'not subscribed'} {events['since']}".rstrip()))
    if events["reason"]:
        rows.append(("", events["reason"]))
    proxmox = found["proxmox"]
    access = "not read" if not proxmox["read"] else "read in part" if proxmox["reason"] else "read"
    rows.append(("Proxmox VE", f"{access} {proxmox['since']}".rstrip()))
    if proxmox["reason"]:
        rows.append(("", proxmox["reason"]))
    known = found["trusted_keys"]
    rows.append(("trusted keys", "none pinned yet" if known is None else ", ".join(known) or "none"))
    rows += _helper_rows(found["helper"])
    rows.append(("own scripts", describe_strictness(policy) if policy else "unknown; see 'nanny-agent policy show'"))
    for name, count in (found["spool"] or {}).items():
        rows.append((name.replace("_", " "), str(count)))
    return "\n".join(f"{left:<22}{right}" for left, right in rows)
