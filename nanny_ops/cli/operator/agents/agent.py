"""``nanny-ops agent``: list, show, update, move, confirm and revoke agents."""

import sys
from collections.abc import Mapping
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.agents import approval
from nanny_ops.cli.operator.agents import update as updates
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.name_lookup import find_agent
from nanny_ops.cli.operator.support.short_id import prefix_callback
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, age, moment, show, show_one
from nanny_ops.cli.terminal.value_format import join_first
from nanny_ops.protocol.agents.enrollment import LIMITED, AgentProblem
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.pve.pve_access import describe_surplus
from nanny_ops.protocol.text.plural import counted

app = Noun("Approve, list, update and revoke agents.")
COLUMNS: dict[str, Column] = {
    "agent": "hostname",
    "state": "state",
    "last seen": ("last_seen", age),
    "version": "version",
    "id": "agent_id",
}
app.command("approve")(approval.approve)
app.command("deny")(approval.deny)
Name = Annotated[str, typer.Argument(metavar="AGENT", help="Host name, id or unique id prefix.")]


@app.command("list")
def list_agents(as_json: AsJson = False, limit: Limit = 500) -> None:
    """List agents by host name."""
    with connect() as client:
        found = client.agents(limit)
        several = len({agent.get("team_id") for agent in found}) > 1
        teams = {team.id: team.name for team in client.teams(500)} if several and not as_json else {}
    rows = [{**agent, "state": state(agent), "team": teams.get(agent.get("team_id", ""))} for agent in found]
    columns = COLUMNS | ({"team": "team"} if teams else {})
    show(found if as_json else rows, columns, as_json=as_json)
    for agent in () if as_json else found:
        if agent.get("duplicate_reason"):
            typer.echo(plain(f"{agent['hostname']}: {agent['duplicate_reason']}"), err=True)
        if lines := describe_problems(agent):
            typer.echo(plain(f"{agent['hostname']}: {' '.join(lines)}"), err=True)


@app.command("show")
def show_agent(agent: Name, as_json: AsJson = False) -> None:
    """Show an agent's status and its local policy."""
    with connect() as client:
        found = client.agent(find_agent(client, agent)["agent_id"])
    show_one(found if as_json else summary(found), as_json=as_json)


def summary(agent: Mapping[str, Any]) -> dict[str, Any]:
    """Return the main fields of an agent; --json has the rest."""
    return {
        "agent": agent["hostname"],
        "id": agent["agent_id"],
        "state": state(agent),
        "problems": describe_problems(agent),
        "last seen": age(agent["last_seen"]) or "never",
        "version": agent.get("version"),
        "system": f"{agent.get('platform') or '?'}, kernel {agent.get('kernel_version') or '?'}",
        "addresses": agent.get("all_ips"),
        "cluster": agent.get("cluster"),
        "team": agent.get("team_id"),
        "tags": agent.get("tags"),
        "enrolled": agent.get("enrolled_at"),
        "can do": agent.get("features"),
        "policy": allowed(agent.get("policy")),
        "warning": (agent.get("policy") or {}).get("warning"),
        "job token": ((agent.get("policy") or {}).get("job_token") or {}).get("state"),
        "surplus privileges": describe_surplus((agent.get("policy") or {}).get("surplus_privileges")),
        "paused": describe_pause(agent),
        "duplicate": agent.get("duplicate_reason"),
    }


def allowed(policy: Mapping[str, Any] | None) -> list[str]:
    """Describe the restrictions of a policy; a list that is null allows everything of its kind."""
    if policy is None:
        return []
    lists = ("operations", "modes", "targets", "scripts", "commands", "times")
    hint = " (--json lists all)"
    limits = {name: join_first(policy[name], 20, hint) for name in lists if policy.get(name) is not None}
    own = policy.get("own_scripts")
    own_scripts = "everywhere" if own is None else ", ".join(own) or "not allowed"
    signed = f"signatures: {policy['signatures']}, {policy['threshold']} needed"
    return [
        f"file: {policy['file'] or 'none'}",
        *(f"only {name}: {text or 'none'}" for name, text in limits.items()),
        f"own scripts: {own_scripts}",
        *([] if policy.get("ordered_rollbacks", True) else ["ordered rollbacks: not allowed"]),
        *(["image updates: allowed"] if policy.get("images") else []),
        *(["updaters: allowed"] if policy.get("updaters") else []),
        *(["rehearsals: allowed"] if policy.get("rehearsals") else []),
        *([] if policy.get("downgrades", True) else ["downgrades: not allowed"]),
        *(["host downgrades: allowed"] if policy.get("host_downgrades") else []),
        *(["kernel trial boots: not allowed"] if policy.get("kernel_trials") is False else []),
        *(["bind snapshots: allowed"] if policy.get("bind_snapshots") else []),
        *([f"readable folders: {', '.join(policy['folders'])}"] if policy.get("folders") else []),
        *([f"read only: {join_first(policy['read_only'], 20, hint)}"] if policy.get("read_only") else []),
        signed,
    ]


def describe_problems(agent: Mapping[str, Any]) -> list[str]:
    """Say what an agent cannot read or do, and then how to fix that."""
    problems = [AgentProblem(text=found["text"], command=found["command"]) for found in agent.get("problems", ())]
    return [*(problem.text for problem in problems), *dict.fromkeys(problem.advice for problem in problems)]


def describe_pause(agent: Mapping[str, Any]) -> str:
    """Describe why and until when an agent's node is paused, and how to resume it; empty if it is not paused."""
    resting = agent.get("resting")
    if not resting:
        return ""
    until = "until a trial task succeeds" if resting["trial"] else f"until {moment(resting['until'])} UTC"
    return (
        f"{until}, after {counted(resting['failures'], 'failure')} in a row, the last {resting['reason']}; "
        f"'nanny-ops agent resume {agent['hostname']}' ends that"
    )


@app.command("revoke", cls=WithDryRun)
def revoke(agent: Name) -> None:
    """Revoke an agent's credentials; it must enroll again."""
    with connect() as client:
        revoked = client.revoke_agent(find_agent(client, agent)["agent_id"])
    typer.echo(f"{revoked['hostname']} ({revoked['agent_id']}) is revoked.")


@app.command("confirm")
def confirm(agent: Name) -> None:
    """Confirm a waiting agent: that of a new cluster node, or an agent whose duplicate was stopped."""
    with connect() as client:
        confirmed = client.confirm_agent(find_agent(client, agent)["agent_id"])
    typer.echo(plain(f"{confirmed['hostname']} ({confirmed['agent_id']}) is confirmed, and now receives tasks."))


@app.command("move")
def move(
    agent: Name,
    team: Annotated[str, typer.Option("--to", help="The new team, by name or id.")],
    cluster: Annotated[bool, typer.Option("--cluster", help="Also move the other agents of its cluster.")] = False,
) -> None:
    """Move an agent to another team, with the data of its host and guests."""
    with connect(everywhere=True) as client:
        found = find_agent(client, agent)
        moved = client.move_agent(found["agent_id"], team, cluster=cluster)
    if not moved.agent_ids:
        typer.echo(f"{found['hostname']} is in {team} already.")
        return
    typer.echo(f"{found['hostname']}{' and its cluster' if len(moved.agent_ids) > 1 else ''} belongs to {team} now.")
    sys.stderr.write(
        f"For playbooks put the key of 'nanny-ops team key {team}' on its machines, and remove the old team's.\n"
    )


@app.command("update")
def update(
    agents: Annotated[list[str], typer.Argument(metavar="AGENT...", help="Ids or host names.")],
    release: Annotated[
        str, typer.Option(help="The release's id; by default the one added last.", callback=prefix_callback("releases"))
    ] = "",
    force: Annotated[
        bool, typer.Option("--force", help="Install the release even if it failed on that agent before.")
    ] = False,
    watch: Annotated[bool, typer.Option("--watch", help="Wait for completion; exit code 1 if one fails.")] = False,
    as_json: AsJson = False,
) -> None:
    """Update agents to a release; one that fails to start is rolled back."""
    raise typer.Exit(updates.place(agents, release, force=force, watch=watch, as_json=as_json))


@app.command("resume")
def resume(agent: Name) -> None:
    """Resume rollouts on a node that was paused after repeated failures."""
    with connect() as client:
        resumed = client.resume_agent(find_agent(client, agent)["agent_id"])
    typer.echo(f"{resumed['hostname']} ({resumed['agent_id']}) is resumed.")


def state(agent: Mapping[str, Any]) -> str:
    """Summarize an agent: ``revoked``, or its health, a duplicate identity, and what it cannot read."""
    if agent["status"] == "revoked":
        return "revoked"
    health: str = LIMITED if agent.get("problems") and agent["health_status"] == "healthy" else agent["health_status"]
    doubled = ", duplicate" if agent.get("duplicate_identity") else ""
    resting = ", paused after failures" if agent.get("resting") else ""
    return health + doubled + resting + (", Proxmox VE unread" if agent.get("proxmox_unread") else "")
