"""Teams as their people use them: made, filled, chosen, left by an agent with all that is known of it, removed."""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator import main as operator
from nanny_ops.control.admin.store.team_content_store import UNMOVED_TABLES
from nanny_ops.control.app import open_database
from nanny_ops.control.db.schema import METADATA
from nanny_ops.errors import NotFound
from tests.integration.control import test_tenancy_api as tenancy
from tests.integration.control.conftest import PASSWORD, Server, enrol_by, make_server, sign_in
from tests.integration.control.guide import CLUSTER, METRICS, NODE
from tests.support.processes import TIME_LIMIT

Plane = tuple[Server, httpx.Client]


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Plane]:
    """Start a control plane of its own, and sign in as admin of the installation."""
    server = make_server(tmp_path_factory.mktemp("teams") / "data")
    server.start()
    with contextlib.ExitStack() as stack:
        stack.callback(server.stop)
        yield server, stack.enter_context(sign_in(server, "admin"))


@dataclass(frozen=True)
class Refused:
    """What an answer says of a refusal."""

    status: int
    message: str
    details: dict[str, Any]


def refused(answer: httpx.Response) -> Refused:
    error = answer.json()["error"]
    return Refused(answer.status_code, error["message"], error.get("details") or {})


def in_team(name: str) -> dict[str, str]:
    return {"Nanny-Team": name}


def test_a_team_is_made_filled_renamed_and_removed(plane: Plane) -> None:
    server, admin = plane
    made = tenancy.created(admin, "/api/teams", {"name": "lab"})
    assert (made["role"], made["content"]) == ("admin", {})
    assert refused(admin.post("/api/teams", json={"name": "lab"})).status == 409
    for wrong in ("", "Lab", "a b", "-x", "x" * 65, "l\u00e4b"):
        assert admin.post("/api/teams", json={"name": wrong}).status_code == 422, wrong
    joined = admin.put("/api/teams/lab/members/operator@example.com", json={"role": "viewer"})
    assert joined.json()["role"] == "viewer"
    assert refused(admin.delete("/api/teams/lab")).details["content"] == {"members": 1}
    with sign_in(server, "operator") as operator:
        assert [one["name"] for one in operator.get("/api/teams").json()["items"]] == ["default", "lab"]
        assert operator.post("/api/teams", json={"name": "mine"}).status_code == 403
        assert operator.put("/api/teams/lab/members/operator@example.com", json={"role": "admin"}).status_code == 403
        assert admin.patch("/api/teams/lab", json={"name": "attic"}).json()["id"] == made["id"]
        assert operator.get("/api/teams/attic").json()["id"] == made["id"]
        admin.delete("/api/teams/attic/members/operator@example.com").raise_for_status()
        assert operator.get("/api/teams/attic").status_code == 404
    assert admin.delete("/api/teams/attic").json()["name"] == "attic"
    assert admin.get("/api/teams/attic").status_code == 404
    assert refused(admin.delete("/api/teams/default")).status == 409
    noted = [one["action"] for one in admin.get("/api/audit?limit=50").json()["items"] if one["team_id"] == made["id"]]
    assert noted[::-1] == ["team.add", "team.member", "team.rename", "team.member", "team.remove"]


def test_member_of_two_teams_must_select_one(plane: Plane) -> None:
    server, admin = plane
    asked = {"email": "two@example.com", "role": "operator", "password": PASSWORD, "team_id": "default"}
    tenancy.created(admin, "/api/users", asked)
    admin.put("/api/teams/other/members/two@example.com", json={"role": "operator"}).raise_for_status()
    token = httpx.post(f"{server.url}/api/auth/login", json={"email": "two@example.com", "password": PASSWORD}).json()
    headers = {"Authorization": f"Bearer {token['access_token']}"}
    with httpx.Client(base_url=server.url, headers=headers, timeout=TIME_LIMIT) as two:
        unclear = refused(two.post("/api/enrollment-tokens", json={"name": "x"}))
        assert (unclear.status, unclear.details["teams"]) == (422, ["default", "other"])
        assert "--team" in unclear.message
        script = {"name": "own", "content": "#!/bin/sh\necho '[]'\n"}
        assert two.post("/api/scripts", json=script).status_code == 422
        made = two.post("/api/scripts", json=script, headers=in_team("other")).json()
        assert two.get(f"/api/scripts/{made['id']}", headers=in_team("default")).status_code == 404
        named = tenancy.created(two, "/api/enrollment-tokens", {"name": "x", "team_id": "other"})
        assert named["team_id"] == "team-other"
        for team, there in (("other", 1), ("default", 0)):
            listed = two.get("/api/enrollment-tokens?name=x", headers=in_team(team)).json()
            assert listed["total"] == there, team
        assert two.get("/api/scripts", headers=in_team("nobody's")).status_code == 404
        with httpx.Client(base_url=server.url, timeout=TIME_LIMIT) as machine:
            started = machine.post("/api/auth", json={"action": "device-auth-start", "hostname": "h"}).json()
        allow = {"action": "authorize", "user_code": started["user_code"]}
        assert "several" in two.post("/api/auth", json=allow).json()["error_description"]
        assert two.post("/api/auth", json={**allow, "team_id": "other"}).status_code == 200


def test_moving_an_agent_to_another_team_moves_its_data(plane: Plane) -> None:
    server, admin = plane
    with contextlib.ExitStack() as stack:
        person = stack.enter_context(sign_in(server, "operator"))
        old = tenancy.team(server, "team-default", "operator A", person, admin, stack)
        where, target = f"/api/agents/{old.agent.id}/team", {"team_id": "other"}
        tenancy.created(person, "/api/package-exceptions", {
            "package": "nginx", "reason": "r", "scope": "host", "agent_id": old.agent.id,
        })  # fmt: skip
        assert "not ended" in refused(admin.put(where, json=target)).message
        for noun in ("patches", "prunes"):
            for order in person.get(f"/api/{noun}?agent_id={old.agent.id}&status=pending").json()["items"]:
                person.post(f"/api/{noun}/{order['id']}/cancel").raise_for_status()
        for noun, said in (("updates", {"outcome": "ok"}), ("investigations", tenancy.REPORT)):
            verb = "result" if noun == "updates" else "report"
            for one in person.get(f"/api/{noun}?agent_id={old.agent.id}").json()["items"]:
                old.agent.client.post(f"/api/{noun}/{one['id']}/{verb}", json=said).raise_for_status()
        assert person.put(where, json=target).status_code in {403, 404}
        moved = admin.put(where, json=target)
        assert moved.json().get("agent_ids") == [old.agent.id], moved.text
        assert admin.put(where, json=target).json()["agent_ids"] == []
        stranger = stack.enter_context(sign_in(server, tenancy.STRANGER))
        for noun in ("clusters", "nodes", "guests", "storages", "tasks"):
            assert person.get(f"/api/proxmox/{noun}/{old.ids[noun]}").status_code == 404, noun
            assert stranger.get(f"/api/proxmox/{noun}/{old.ids[noun]}").status_code == 200, noun
        assert stranger.get(f"/api/patches/{old.ids['operation_id']}/stdout").content == b"out\n"
        assert person.get(f"/api/patches/{old.ids['operation_id']}").status_code == 404
        assert person.get(f"/api/scripts/{old.ids['script_id']}").status_code == 200
        assert left_behind(server, old.agent.id, "team-default") == []
        for path, body in (("/api/agent", {**METRICS, "agent_id": old.agent.id}), ("/api/proxmox/node", NODE)):
            old.agent.client.post(path, json=body).raise_for_status()
        assert left_behind(server, old.agent.id, "team-default") == []


def left_behind(server: Server, agent_id: str, team_id: str) -> list[str]:
    """Return the tables in which a row of a team names an agent."""
    database = open_database(server.settings)
    found = []
    try:
        for name, table in METADATA.tables.items():
            if "team_id" in table.c and name not in UNMOVED_TABLES:
                rows = database.read_now(
                    lambda tx, table=table: tx.connection.execute(
                        table.select().where(table.c.team_id == team_id)
                    ).all()  # type: ignore[misc]
                )
                found += [name for row in rows if agent_id in str(row)]
    finally:
        database.close()
    return found


def test_a_cluster_belongs_to_one_team(plane: Plane) -> None:
    server, admin = plane
    cluster = {**CLUSTER, "cluster_id": "c-both", "cluster_name": "both"}
    with contextlib.ExitStack() as stack:
        agents = []
        for role, hostname in (("operator", "n1"), ("operator", "n2"), (tenancy.STRANGER, "n3")):
            agent = enrol_by(server, stack.enter_context(sign_in(server, role)), hostname)
            stack.callback(agent.client.close)
            agent.client.post("/api/proxmox/cluster", json=cluster).raise_for_status()
            agent.client.post("/api/proxmox/node", json={**NODE, "name": hostname}).raise_for_status()
            agents.append(agent)
        where = f"/api/agents/{agents[0].id}/team"
        alone = refused(admin.put(where, json={"team_id": "other"}))
        assert (alone.status, alone.details["hostnames"]) == (409, ["n2"])
        moved = admin.put(where, json={"team_id": "other", "cluster": True})
        assert moved.status_code == 200, moved.text
        assert sorted(moved.json()["agent_ids"]) == sorted(agent.id for agent in agents[:2])
        known = admin.get("/api/proxmox/clusters?name=both").json()
        assert known["total"] == 1  # the other team knew it already: both are one now
        nodes = admin.get(f"/api/proxmox/nodes?cluster={known['items'][0]['id']}").json()["items"]
        assert [one["name"] for one in nodes] == ["n1", "n2", "n3"]


def test_nonempty_team_is_deleted_only_on_explicit_request(plane: Plane) -> None:
    server, admin = plane
    made = tenancy.created(admin, "/api/teams", {"name": "short"})
    admin.put("/api/teams/short/members/viewer@example.com", json={"role": "operator"}).raise_for_status()
    with contextlib.ExitStack() as stack:
        person = stack.enter_context(sign_in(server, "viewer"))
        person.headers.update(in_team("short"))
        team = tenancy.team(server, made["id"], "operator C", person, admin, stack)
        assert refused(admin.delete("/api/teams/short")).details["content"]["agents"] == 2
        kept = refused(admin.delete("/api/teams/short?purge=true"))
        assert (kept.status, kept.details["content"]) == (409, {"agents": 2})
        for agent in person.get("/api/agents").json()["items"]:
            person.post(f"/api/agents/{agent['agent_id']}/revoke").raise_for_status()
        assert refused(admin.delete("/api/teams/short")).details["content"]["revoked agents"] == 2
        admin.delete("/api/teams/short?purge=true").raise_for_status()
        assert admin.get(f"/api/patches/{team.ids['operation_id']}").status_code == 404
        assert not (server.settings.data_dir / "results" / team.ids["operation_id"]).exists()
        assert person.get("/api/agents", headers=in_team("")).json()["total"] >= 0


def test_each_team_has_a_key_of_its_own(plane: Plane) -> None:
    _, admin = plane
    keys = {name: admin.get(f"/api/teams/{name}/ssh-key").json() for name in ("default", "other")}
    assert keys == {name: admin.get(f"/api/teams/{name}/ssh-key").json() for name in ("default", "other")}
    assert keys["default"]["fingerprint"] != keys["other"]["fingerprint"]
    assert keys["other"]["public_key"].endswith(" nanny-ops-other")
    renewed = admin.post("/api/teams/other/ssh-key").json()
    assert renewed["fingerprint"] != keys["other"]["fingerprint"]


def test_cli_team_option_selects_the_team(plane: Plane, tmp_path: Path) -> None:
    server, admin = plane
    tenancy.created(admin, "/api/teams", {"name": "typed"})
    agent = enrol_by(server, admin, "typed1")
    agent.client.close()
    nobody = {"XDG_CONFIG_HOME": str(tmp_path), "NANNY_URL": "", "NANNY_TOKEN": "", "NANNY_TEAM": ""}

    def typed(*words: str, stdin: str = "") -> Result:
        return CliRunner().invoke(operator.app, list(words), input=stdin, env=nobody)

    sign_in_as = ["login", "--url", server.url, "--email", "admin@example.com", "--password-stdin"]
    assert isinstance(typed(*sign_in_as, "--team", "nope", stdin=PASSWORD + "\n").exception, NotFound)
    assert "for the team typed" in typed(*sign_in_as, "--team", "typed", stdin=PASSWORD + "\n").output
    assert "typed was renamed to chosen" in typed("team", "rename", "typed", "chosen").output
    assert json.loads(typed("agent", "list", "--json").stdout) == []
    moved = typed("agent", "move", agent.id, "--to", "chosen")
    assert "typed1 belongs to chosen now" in moved.output
    assert "is in chosen already" in typed("agent", "move", "typed1", "--to", "chosen").output
    assert [one["agent_id"] for one in json.loads(typed("agent", "list", "--json").stdout)] == [agent.id]
    assert agent.id not in typed("--team", "default", "agent", "list").output
    assert "1 agent" in str(typed("team", "remove", "chosen").exception)
