"""Local policies of machines, as reported by their agents: shown to users, and checked before an order is placed.

The agent checks each order again, and its decision counts. If its report is recent, an order that it would refuse is
refused here at once. Time windows are left to the agent, since an order may wait for one.
"""

from collections.abc import Sequence
from dataclasses import asdict, fields
from datetime import datetime, timedelta
from typing import Any, NoReturn

import msgspec

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import policy_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.scripts.store.script_store import Script
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.agent import ReportedPolicy
from nanny_ops.protocol.agents.policy import (
    JobToken,
    PolicyReport,
    allows_own_scripts,
    how_to_allow,
    how_to_allow_feature,
    how_to_allow_order,
    no_command_probes,
    no_own_scripts,
    refuses_downgrade,
)
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.release_upgrade import OPERATION
from nanny_ops.protocol.text.clock import EPOCH, TICK, stamp

#: Age from which a reported policy is not used to refuse orders.
MAX_REPORT_AGE = timedelta(minutes=10)


def get_policy(tx: Tx, agent: Agent) -> ReportedPolicy | None:
    """Return an agent's policy and the time of its report; None if it has reported none."""
    reported = policy_store.get_last(tx, agent.id, (agent.team_id,))
    if reported is None:
        return None
    return ReportedPolicy(**vars(_restored(reported)), reported_at=stamp(reported.at))


def require_allowed(
    tx: Tx,
    agent: Agent,
    order: str,
    vmid: int | None,
    now: datetime,
    *,
    mode: str | None = None,
    scripts: Sequence[Script] = (),
) -> None:
    """Raise Conflict if the agent's recently reported policy forbids such an order at any time."""
    reported = policy_store.get_last(tx, agent.id, (agent.team_id,))
    if reported is None or reported.at < now - MAX_REPORT_AGE:
        return
    policy = _restored(reported)
    target = _target(vmid)
    questions = [
        (order, policy.operations, f"tasks of the kind {order}"),
        (mode, policy.modes, f"the mode {mode}"),
        (target, policy.targets, f"the target {target}"),
    ]
    allowance = "node" if vmid is None else "guests"
    widen = f" To allow that, edit the policy, or replace it with 'nanny-agent join --allow {allowance}' on the node."
    remedies = dict.fromkeys(("patch", "reboot", "apply", target), widen)
    for script in scripts:
        sha256 = _only_version(policy, target, script) or script.sha256
        questions.append((sha256, policy.scripts, f"the script {script.name} with SHA-256 {sha256}"))
        remedies[sha256] = f" {how_to_allow(sha256, is_shipped=script.shipped)}"
    if order in (OPERATION, "drain"):
        remedies[order] = f" {how_to_allow_order(order, policy.file)}"
    if order == "rollback" and not policy.ordered_rollbacks:
        questions.insert(0, (order, [], "rollbacks on request"))
    if target in policy.read_only and order not in ("investigation", "readiness") and mode != "dry-run":
        questions.append((target, [], f"changes of the target {target}"))
    for subject, allowed, question in questions:
        if subject is not None and allowed is not None and subject not in allowed:
            query_service.record_forbidden(agent, reported.at)
            where = policy.file or "there is no policy file, so only monitoring and dry runs are allowed"
            refusal = f"The local policy of {agent.hostname} does not allow {question} ({where})."
            raise Conflict(refusal + remedies.get(subject, ""), policy=policy.file)
    own = [script for script in scripts if not script.shipped]
    if own and not allows_own_scripts(policy.own_scripts, target):
        _refuse(
            agent,
            reported,
            no_own_scripts(f"the script {own[0].name}", target, f"The local policy of {agent.hostname}"),
        )


def require_no_own_steps(tx: Tx, agent: Agent, vmid: int | None, options: PatchOptions, now: datetime) -> None:
    """Raise Conflict for hooks and command probes, if the agent's recently reported policy allows no own scripts."""
    has_commands = any(probe.kind == "command" for probe in options.probes)
    if not (options.hooks or has_commands):
        return
    reported, target = policy_store.get_last(tx, agent.id, (agent.team_id,)), _target(vmid)
    if reported is None or reported.at < now - MAX_REPORT_AGE:
        return
    if not allows_own_scripts(_restored(reported).own_scripts, target):
        subject = f"The local policy of {agent.hostname}"
        _refuse(
            agent,
            reported,
            no_own_scripts("hooks", target, subject) if options.hooks else no_command_probes(target, subject),
        )


def _refuse(agent: Agent, reported: policy_store.ReportedPolicy, refusal: str) -> NoReturn:
    query_service.record_forbidden(agent, reported.at)
    raise Conflict(refusal, policy=_restored(reported).file)


def only_version(tx: Tx, agent: Agent, vmid: int | None, script: Script) -> str:
    """Return the SHA-256 of the agent's own version of a shipped script, if a target may run no other; else nothing."""
    reported = policy_store.get_last(tx, agent.id, (agent.team_id,))
    return "" if reported is None else _only_version(_restored(reported), _target(vmid), script)


def _only_version(policy: PolicyReport, target: str, script: Script) -> str:
    if not script.shipped or allows_own_scripts(policy.own_scripts, target):
        return ""
    return policy.shipped_scripts.get(script.name, "")


def _target(vmid: int | None) -> str:
    return "host" if vmid is None else str(vmid)


def pinned_scripts(tx: Tx, agent: Agent) -> list[str] | None:
    """Return the SHA-256 of the scripts that an agent's last reported policy allows; None if it allows any."""
    reported = policy_store.get_last(tx, agent.id, (agent.team_id,))
    return None if reported is None else _restored(reported).scripts


def require_rehearsals(tx: Tx, agent: Agent, now: datetime) -> None:
    """Raise Conflict if the agent's recently reported policy does not allow rehearsals."""
    reported = policy_store.get_last(tx, agent.id, (agent.team_id,))
    if reported is not None and reported.at >= now - MAX_REPORT_AGE and not _restored(reported).rehearsals:
        query_service.record_forbidden(agent, reported.at)
        how = how_to_allow_feature("rehearsals")
        raise Conflict(f"The local policy of {agent.hostname} does not allow rehearsals. {how}")


def require_downgrades(
    tx: Tx, agent: Agent, vmid: int | None, now: datetime, instead: str = "install the older version by hand"
) -> None:
    """Raise Conflict, which advises ``instead``, if the recently reported policy forbids downgrades of a target."""
    reported = policy_store.get_last(tx, agent.id, (agent.team_id,))
    if reported is None or reported.at < now - MAX_REPORT_AGE:
        return
    if refusal := refuses_downgrade(_restored(reported), _target(vmid), f"The local policy of {agent.hostname}"):
        _refuse(agent, reported, f"{refusal} Ask the node's owner, or {instead}.")


def allows_downgrades(tx: Tx, agent: Agent, vmid: int | None) -> bool:
    """Return whether the last reported policy allows downgrades of a target, and with them new pins."""
    reported = policy_store.get_last(tx, agent.id, (agent.team_id,))
    return vmid is not None if reported is None else not refuses_downgrade(_restored(reported), _target(vmid))


def _restored(report: policy_store.ReportedPolicy) -> PolicyReport:
    """Decode a stored policy, ignoring fields that a later version has added."""
    known = {field.name for field in fields(PolicyReport)}
    values = {name: value for name, value in report.body.items() if name in known}
    return PolicyReport(**values | {"job_token": msgspec.convert(values.get("job_token"), JobToken | None)})


def ingest(tx: Tx, agent: HostAgent, report: PolicyReport, now: datetime) -> None:
    """Store the policy that an agent reports now; it replaces earlier ones whatever their timestamps."""
    at = max(now, (policy_store.get_last_time(tx, agent.id) or EPOCH) + TICK)
    policy_store.put(tx, row(agent.id, agent.team_id, report, at))


def row(agent_id: str, team_id: str, report: PolicyReport, at: datetime) -> dict[str, Any]:
    """Return a report as a row for :func:`nanny_ops.control.agents.store.policy_store.insert_statement`."""
    return {"agent_id": agent_id, "team_id": team_id, "body": asdict(report), "at": at}
