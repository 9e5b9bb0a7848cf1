"""The commands of an admin whose two customers have clusters with equal VMIDs and node names."""

import contextlib
import json
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator import main as operator
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.text.clock import now, stamp
from tests.integration.control.conftest import Server, enrol_by, make_server, sign_in
from tests.support.console_site import Reporter

#: The guests 101 and 102 of each team's cluster. The admin is a member of ``default`` only.
GUESTS = {"default": ("kiosk", "mail"), "other": ("web", "sql")}
QUICK = "--yes --no-reboot --protect none --probe none --recheck 0 --ring 100%"


class Site:
    """A control plane, whose agents end each patch at once; those of ``failing`` teams fail."""

    def __init__(self, server: Server, stack: contextlib.ExitStack) -> None:
        self.server, self.admin = server, stack.enter_context(sign_in(server, "admin"))
        self.failing: set[str] = set()
        self.agents: dict[str, tuple[str, httpx.Client]] = {}
        for team in GUESTS:
            agent = enrol_by(server, self.admin, "pve1")
            stack.callback(agent.client.close)
            self.admin.put(f"/api/agents/{agent.id}/team", json={"team_id": team}).raise_for_status()
            self.agents[agent.id] = team, agent.client
            for status in ("stopped", "running"):
                answer = agent.client.post("/api/proxmox/inventory", json=inventory(team, status))
                assert answer.is_success, answer.text

    def serve(self, stop: threading.Event) -> None:
        while not stop.wait(0.05):
            for task in self.admin.get("/api/patches?status=pending").json()["items"]:
                team, http = self.agents[task["agent_id"]]
                http.post(
                    f"/api/operations/{task['id']}/ack", json={"state": "running", "claim": "c"}
                ).raise_for_status()
                if team in self.failing:
                    Reporter(http).finish(task["id"], success=False, outcome="script_failed", claim="c")
                else:
                    Reporter(http).finish(task["id"], f"lib{team}{task['vmid']}", claim="c")

    def run(self, line: str) -> Result:
        token = self.admin.headers["Authorization"].removeprefix("Bearer ")
        environ = {"NANNY_URL": self.server.url, "NANNY_TOKEN": token, "NANNY_TEAM": ""}
        return CliRunner().invoke(operator.app, line, env=environ, catch_exceptions=False)

    def answer(self, line: str) -> Any:
        return json.loads(self.run(f"{line} --json").stdout)


def inventory(team: str, status: str) -> dict[str, Any]:
    place = {"node": "pve1", "status": status, "ostype": "debian"}
    guests = [{"vmid": n, "lxc_id": f"lxc/{n}", "name": name, "tags": name} for n, name in enumerate(GUESTS[team], 101)]
    task = {"upid": f"UPID:pve1:{team}", "node": "pve1", "kind": "vzstart", "id": "101", "user": "root@pam"}
    return {
        "at": stamp(now()),
        "node": "pve1",
        "cluster": {"cluster_name": f"of-{team}", "cluster_id": team, "nodes": 1, "version": 1, "quorate": 1},
        "nodes": [{"name": "pve1", "node_id": 1, "ip": "192.0.2.1", "online": 1, "local": 1, "pve_version": "9.0"}],
        "lxc": [guest | place for guest in guests],
        "tasks": [task | {"status": f"failed in {team}", "start": int(now().timestamp())}],
    }


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    server, stop = make_server(tmp_path_factory.mktemp("customers") / "data"), threading.Event()
    server.start()
    with contextlib.ExitStack() as stack:
        stack.callback(server.stop)
        made = Site(server, stack)
        agents = threading.Thread(target=made.serve, args=(stop,))
        agents.start()
        stack.callback(agents.join)
        stack.callback(stop.set)
        yield made


def planned(plans: Any) -> list[set[str]]:
    plans = plans if isinstance(plans, list) else [plans]
    return [{target["name"] for ring in plan["rings"] for target in ring["targets"]} for plan in plans]


@pytest.mark.parametrize(
    ("line", "runs"),
    [
        ("patch --all", [{"kiosk", "mail"}, {"web", "sql"}]),
        ("--team other patch --all", [{"web", "sql"}]),
        ("patch --all --exclude-guest sql", [{"kiosk", "mail"}, {"web"}]),
        ("patch --tag web", [{"web"}]),
        ("patch web", [{"web"}]),
        ("patch kiosk web", [{"kiosk"}, {"web"}]),
        ("patch --guest kiosk,sql", [{"kiosk"}, {"sql"}]),
        ("--team default patch --guest kiosk,102", [{"kiosk", "mail"}]),
    ],
)
def test_each_team_gets_a_run_that_names_only_its_guests(site: Site, line: str, runs: list[set[str]]) -> None:
    plans = site.answer(f"{line} --preview")
    assert planned(plans) == runs
    if len(runs) > 1:
        for plan, foreign in zip(plans, reversed(GUESTS.values()), strict=True):
            assert [name for name in foreign if name in json.dumps(plan["request"])] == []


@pytest.mark.parametrize("guests", ["101", "kiosk,102", "100-199"])
def test_a_number_does_not_patch_the_guests_of_another_team(site: Site, guests: str) -> None:
    with pytest.raises(ValidationFailed, match="teams default, other"):
        site.run(f"patch --guest {guests} --yes")


def test_the_exit_code_covers_all_teams(site: Site) -> None:
    assert site.run("patch --tag nothing --yes").exit_code == 1
    assert site.run("patch --tag web --preview").exit_code == 0  # only one team has that tag
    done = site.run("patch --all --dry-run")
    assert (done.exit_code, done.stdout.count("libdefault"), done.stdout.count("libother")) == (0, 2, 2)
    site.failing = {"other"}
    try:
        assert site.run("patch --guest mail,sql --dry-run").exit_code == 15
        failed = site.run(f"patch --guest mail,sql {QUICK} --json")
    finally:
        site.failing = set()
    assert (failed.exit_code, [report["needs_attention"] for report in json.loads(failed.stdout)]) == (1, [False, True])


def test_a_paused_team_is_named_and_does_not_stop_the_others(site: Site) -> None:
    site.run("--team default pause --reason audit")
    try:
        done = site.run(f"patch --guest kiosk,web {QUICK} --json")
    finally:
        site.run("resume")
    assert (done.exit_code, json.loads(done.stdout)["needs_attention"]) == (1, False)
    assert "The team default is left out" in done.stderr


def test_the_history_of_a_guest_has_no_row_of_its_twin(site: Site, tmp_path: Path) -> None:
    site.run("patch --guest kiosk,web --dry-run")
    hashes = ",".join(plan["hash"] for plan in site.answer(f"patch --guest kiosk,web {QUICK} --preview"))
    assert len(site.answer(f"patch --guest kiosk,web {QUICK} --plan {hashes}")) == 2
    for agent_id, (team, _) in site.agents.items():
        name = GUESTS[team][0]
        site.run(f"patch list --packages --guest {name} --output {tmp_path}/audit.csv")
        assert {other: f"lib{other}" in (tmp_path / "audit.csv").read_text() for other in GUESTS} == {
            other: other == team for other in GUESTS
        }
        assert {task["agent_id"] for task in site.answer(f"patch list --guest {name}")} == {agent_id}
        events = site.answer(f"event list --guest {name}")
        assert {event["cluster_name"] for event in events} == {f"of-{team}"}
        assert {"guest.started", "patch.ended"} <= {event["kind"] for event in events}
        assert [task["status"] for task in site.answer(f"task list --guest {name}")] == [f"failed in {team}"]


@pytest.mark.parametrize("command", ["hold add vim --reason test", "schedule add sat 02:00 --dry-run"])
def test_what_belongs_to_one_team_names_the_teams_that_it_leaves_out(site: Site, command: str) -> None:
    assert site.run(command).stderr.count("only to the team default, not to other.") == 1
    assert "only to the team" not in site.run(f"--team other {command}").stderr
