"""Who gets a node and its guests, through the routes: no stranger with a token, but the owner's nodes with ease."""

import html
import uuid
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import delete

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.tables.core import tokens
from nanny_ops.control.fleet import node_claim
from nanny_ops.control.http import caller as http_caller
from nanny_ops.control.orders import relocation
from nanny_ops.protocol.agents.enrollment import RegisterWithToken
from nanny_ops.protocol.agents.version import MIN_AGENT_TEXT
from nanny_ops.protocol.pve.inventory import UNNAMED
from nanny_ops.protocol.text.clock import stamp
from tests.support import released_requests, run_tasks
from tests.support.operator_client import EMAIL, PASSWORD, submit
from tests.unit.control.fleet.site import Real, Site
from tests.unit.control.orders.test_recovery import COMMON, RECORDS

HOUR, DAY = 3600, 86_400
#: The fixture ``fleet`` takes every caller of an agent's route for one agent; here their tokens count.
BY_TOKEN = http_caller.principal


class Cluster(Site):
    """The cluster home: pve1 and pve2 have joined by one line, pve3 has no agent, and each has one guest."""

    def __init__(self, api: TestClient, now: datetime) -> None:
        self.api, self.control = api, api.app.state.control
        super().__init__(self.control.database, now, ())
        self.control.clock = lambda: self.now
        self.name, self.nodes = "home", ["pve1", "pve2", "pve3"]
        for number, node in enumerate(self.nodes, 901):
            self.add(number, node)
        self.line = self.token()
        self.ids = {node: self.register(node, self.line) for node in ("pve1", "pve2")}
        self.live()

    def add(self, vmid: int, node: str, **fields: Any) -> Real:
        return super().add(vmid, node, extra={"ostype": "debian"}, **fields)

    def token(self) -> str:
        body = {"name": "join", "max_uses": 64, "expires_in": 30 * DAY}
        return self.api.post("/api/enrollment-tokens", json=body).raise_for_status().json()["token"]

    def register(self, hostname: str, token: str) -> str:
        body = asdict(RegisterWithToken(action="register-with-token", hostname=hostname))
        answer = self.api.post("/api/auth", json=body, headers={"Authorization": f"Bearer {token}"})
        return answer.raise_for_status().json()["agent_id"]

    def post(self, agent_id: str, path: str, body: dict[str, Any]) -> Any:
        token = self.control.sessions.keyring.access_token(agent_id, "agent", self.now)
        return self.api.post(path, json=body, headers={"Authorization": f"Bearer {token}"})

    def tell(self, agent_id: str, node: str, **how: Any) -> dict[str, Any]:
        self.now += timedelta(seconds=5)
        return self.post(agent_id, "/api/proxmox/inventory", self.report(node, **how)).raise_for_status().json()

    def lie(self, agent_id: str, node: str, **how: Any) -> None:
        """Report all guests as stopped, and on this node."""
        real, self.guests = self.guests, {}
        for vmid in real:
            self.add(vmid, node, status="stopped")
        self.tell(agent_id, node, **how)
        self.guests = real

    def live(self) -> None:
        for node, agent_id in self.ids.items():
            if node not in self.dead:
                self.tell(agent_id, node)

    def wait(self, seconds: int) -> None:
        self.now += timedelta(seconds=seconds)
        signed_in = self.api.post("/api/auth/login", json={"email": EMAIL, "password": PASSWORD})
        self.api.headers["Authorization"] = f"Bearer {signed_in.json()['access_token']}"
        self.live()
        self.database.write_now(lambda tx: node_claim.sweep(tx, self.now))

    def places(self) -> dict[int, tuple[str, str]]:
        return {vmid: (row.node, row.status) for vmid, row in self.stored().items() if vmid in self.guests}

    def runner(self, vmid: int) -> str | None:
        """Return the agent that gets an order for a guest."""
        body = run_tasks.DRY_RUN | {"select": {"vmids": [vmid]}}
        plan = self.api.post("/api/rollouts/plan", json=body)
        if plan.is_error:
            assert '"no_agent"' in plan.text, plan.text
            return None
        key, (task,) = run_tasks.start(self.api, body)
        self.api.post(f"/api/rollouts/{key}/abort").raise_for_status()
        return task["agent_id"]

    def waits(self, agent_id: str) -> str:
        return self.api.get(f"/api/agents/{agent_id}").json()["duplicate_reason"]

    def decide(self, verb: str, agent_id: str) -> int:
        return self.api.post(f"/api/agents/{agent_id}/{verb}").status_code


@pytest.fixture
def home(fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setattr(http_caller, "principal", BY_TOKEN)
    made = Cluster(fleet, now)
    assert [made.runner(vmid) for vmid in made.guests] == [*made.ids.values(), None]
    return made


@pytest.mark.parametrize("node", ["pve1", "pve3", "invented", UNNAMED])
@pytest.mark.parametrize("is_silent", [False, True], ids=["live", "silent"])
def test_a_stranger_with_an_old_token_changes_nothing(home: Cluster, node: str, is_silent: bool) -> None:
    home.dead = {"pve1", "pve2"} if is_silent else set()
    home.wait(DAY)
    before, nodes, stranger = home.places(), home.stored_nodes(), home.register(node, home.line)
    for _ in range(2):
        home.lie(stranger, node)
        assert (home.places(), home.stored_nodes().keys()) == (before, nodes.keys())
        home.wait(20 * 60)
    assert stranger not in {row.reported_by for row in home.stored_nodes().values()}
    home.dead = set()
    home.live()
    assert [home.runner(vmid) for vmid in home.guests] == [*home.ids.values(), None]
    assert f"agent revoke {stranger}" in home.waits(stranger) or node == UNNAMED
    assert [home.waits(agent_id) for agent_id in home.ids.values()] == ["", ""]


@pytest.mark.parametrize("node", ["pve1", "invented"])
def test_a_new_token_gives_neither_an_invented_node_nor_one_that_falls_silent_later(home: Cluster, node: str) -> None:
    stranger, before = home.register(node, home.token()), home.places()
    home.dead = {"pve1"}
    for _ in range(2):
        home.wait(180)
        home.lie(stranger, node)
    assert home.places() == before
    (item,) = [one for one in home.api.get("/api/overview").json()["attention"] if stranger in one["detail"]]
    assert "gets no tasks" in item["title"]


def enrol_as_released(home: Cluster, node: str, seconds: int) -> str:
    """Make a token of the default lifetime, and register an agent with it that much later, as 4420c80f does."""
    token = released_requests.send(home.api, "enrollment-token add")["token"]
    home.wait(seconds)
    return released_requests.send(home.api, "register", token, hostname=node)["agent_id"]


def patch_as_released(home: Cluster) -> dict[str, Any]:
    """Order a patch of the guest on pve3 from the cluster's reporter, as 4420c80f does, and return it after a sweep."""
    order = released_requests.send(home.api, "patch run", agent=home.ids["pve1"])
    home.database.write_now(lambda tx: relocation.sweep(tx, home.now))
    return home.api.get(f"/api/patches/{order['id']}").json()


@pytest.mark.parametrize("seconds", [2 * HOUR, DAY - 60])
def test_a_token_for_a_day_admits_a_listed_node_without_an_agent_all_day(home: Cluster, seconds: int) -> None:
    third = enrol_as_released(home, "pve3", seconds)
    home.tell(third, "pve3")
    assert home.waits(third) == ""
    plan = home.api.post("/api/rollouts/plan", json={"policy": {"mode": "apply"}, "select": {"vmids": [901, 903]}})
    assert "The agent on pve3 is outdated" in plan.text
    home.database.write_now(lambda tx: agent_store.change(tx, third, version=MIN_AGENT_TEXT))
    order = patch_as_released(home)
    assert order["status"] == "pending"
    assert order["agent_id"] == third


@pytest.mark.parametrize("node", ["pve1", "invented"])
def test_after_its_first_hour_a_token_gives_neither_a_silent_node_nor_an_invented_one(home: Cluster, node: str) -> None:
    home.dead = {"pve1"}
    home.wait(180)
    before = home.places()
    stranger = enrol_as_released(home, node, 2 * HOUR)
    for _ in range(2):
        home.lie(stranger, node)
        home.wait(180)
    assert home.places() == before
    assert f"agent revoke {stranger}" in home.waits(stranger)
    home.dead = set()
    home.live()
    assert home.runner(901) == home.ids["pve1"]


def test_a_refused_patch_names_the_agent_that_waits_to_be_confirmed(home: Cluster, console: TestClient) -> None:
    home.wait(DAY)
    late = home.register("pve3", home.line)
    home.tell(late, "pve3")
    next_step = f"nanny-ops agent confirm {late}"
    order = patch_as_released(home)
    assert order["outcome"] == "target_lost"
    assert next_step in order["reason"]
    plan = home.api.post("/api/rollouts/plan", json={"policy": {"mode": "apply"}, "select": {"vmids": [901, 903]}})
    [skipped] = plan.json()["skipped"]
    assert skipped["why"] == "no_agent"
    assert next_step in skipped["reason"]
    assert next_step in home.api.post("/api/tools/patch_targets", json={"targets": ["903"]}).json()["summary"]
    console.post("/console/sign-in", data={"email": EMAIL, "password": PASSWORD})  # its session has expired
    assert f'href="/console/agents/{late}">Confirm…' in console.get(f"/console/guests/{home.stored()[903].id}").text


def test_a_refused_patch_recommends_none_of_several_agents_that_wait(home: Cluster) -> None:
    home.wait(DAY)
    rivals = [home.register("pve3", home.line) for _ in range(2)]
    for rival in rivals:
        home.tell(rival, "pve3")
    reason = patch_as_released(home)["reason"]
    assert "nanny-ops agent confirm ID" in reason
    assert [rival for rival in rivals if rival in reason] == []


def test_reports_of_single_objects_do_not_get_a_stranger_in(home: Cluster) -> None:
    home.wait(DAY)
    stranger, before = home.register("pve3", home.line), home.places()
    home.post(stranger, "/api/proxmox/cluster", home.report("pve3")["cluster"] | {"guests": []})
    assert home.post(stranger, "/api/proxmox/lxc", home.guests[903].body()).status_code == 409
    assert (home.places(), home.runner(903), bool(home.waits(stranger))) == (before, None, True)


def test_one_button_accepts_a_node_that_waits(home: Cluster, console: TestClient) -> None:
    home.database.write_now(lambda tx: tx.connection.execute(delete(tokens)))
    assert home.runner(901) == home.ids["pve1"], "an accepted agent needs no evidence, as after an upgrade"
    home.wait(60)
    token = home.token()
    late = home.register("elsewhere", token)
    home.database.write_now(lambda tx: tx.connection.execute(delete(tokens)))
    home.tell(late, "pve3")
    page = f"/console/agents/{late}"
    shown = html.unescape(console.get(page).text)
    assert f'If it is your node pve3 of home, choose <a class="button small" href="{page}">Confirm…</a>' in shown
    assert "nanny-ops agent" not in shown
    assert ("Revoke this agent" in shown, home.runner(903)) == (True, None)
    submit(console, page, f"{page}/confirm")
    home.tell(late, "pve3")
    assert (home.runner(903), home.waits(late)) == (late, "")


@pytest.mark.parametrize("is_new_line", [False, True])
def test_a_further_node_joins_by_the_same_line_or_a_new_one(home: Cluster, is_new_line: bool) -> None:
    home.wait(7 * DAY if is_new_line else 600)
    third = home.register("pve3", home.token() if is_new_line else home.line)
    home.tell(third, "pve3")
    assert (home.runner(903), home.waits(third)) == (third, "")


@pytest.mark.parametrize("is_new_line", [False, True])
def test_a_node_that_is_added_later_is_accepted_once_the_cluster_lists_it(home: Cluster, is_new_line: bool) -> None:
    home.wait(7 * DAY)
    home.nodes.append("pve4")
    home.add(904, "pve4")
    fourth = home.register("pve4", home.token() if is_new_line else home.line)
    home.tell(fourth, "pve4")
    assert (904 in home.stored(), home.waits(fourth)) == (False, "")
    home.live()
    home.tell(fourth, "pve4")
    assert (home.runner(904), home.waits(fourth)) == (fourth, "")


@pytest.mark.parametrize("in_cluster", [True, False], ids=["cluster", "alone"])
@pytest.mark.parametrize("is_new_line", [True, False])
def test_a_reinstalled_node_needs_a_new_line_or_one_command(home: Cluster, in_cluster: bool, is_new_line: bool) -> None:
    def tell(agent_id: str, authority: str) -> None:
        body = home.report("pve1" if in_cluster else "solo", cluster=in_cluster or None)
        body["nodes"][0]["certificates"] = [{"file": "pve-root-ca.pem", "fingerprint": authority}]
        home.post(agent_id, "/api/proxmox/inventory", body).raise_for_status()
        home.now += timedelta(seconds=30)

    old, name, vmid = home.ids.pop("pve1"), "pve1", 901
    if not in_cluster:
        home.ids, home.nodes, name, vmid = {}, ["solo"], "solo", 905
        home.add(vmid, name)
        tell(old := home.register(name, home.line), "AA")
    guest_id = home.stored()[vmid].id
    home.wait(2 * HOUR)
    new = home.register(name, home.token() if is_new_line else home.line)
    tell(new, "BB")
    if not is_new_line:
        assert f"installed again, run 'nanny-ops agent revoke {old}'" in home.waits(new)
        assert home.stored()[vmid].reported_by != new
        assert home.decide("revoke", old) == 200
    tell(new, "BB")
    assert (home.runner(vmid), home.waits(new), home.stored()[vmid].id) == (new, "", guest_id)


def test_a_node_that_leaves_does_not_go_to_the_agent_that_claims_it(home: Cluster) -> None:
    stranger = home.register("pve1", home.token())
    home.tell(stranger, "pve1")
    assert home.post(home.ids.pop("pve1"), "/api/join/leave", {}).status_code == 204
    home.tell(stranger, "pve1")
    assert (home.runner(901), "agent confirm" in home.waits(stranger)) == (None, True)


def test_an_accepted_agent_does_not_get_another_node_of_its_cluster(home: Cluster) -> None:
    home.dead = {"pve1"}
    home.wait(DAY)
    for node in ("pve1", "pve3"):
        home.lie(home.ids["pve2"], node)
        assert (home.places()[902], bool(home.waits(home.ids["pve2"]))) == (("pve2", "running"), True)
    home.live()
    assert home.waits(home.ids["pve2"]) == ""


@pytest.mark.parametrize("first", ["pve1", "pve2"])
def test_a_migration_needs_no_decision_whichever_node_reports_first(home: Cluster, first: str) -> None:
    order = home.api.post("/api/patches", json={"agent_id": home.ids["pve1"], "vmid": 901, "mode": "dry-run"}).json()
    home.guests[901].node = "pve2"
    assert home.tell(home.ids[first], first)["resend"] == (first == "pve2")
    home.live()
    home.database.write_now(lambda tx: relocation.sweep(tx, home.now))
    assert home.api.get(f"/api/patches/{order['id']}").json()["agent_id"] == home.ids["pve2"]
    assert [home.waits(agent_id) for agent_id in home.ids.values()] == ["", ""]


def test_a_failover_needs_no_decision(home: Cluster) -> None:
    home.dead, home.guests[901].node = {"pve1"}, "pve2"
    home.wait(120)
    assert home.runner(901) == home.ids["pve2"]
    home.dead = set()
    home.wait(120)
    assert (home.runner(901), [home.waits(agent_id) for agent_id in home.ids.values()]) == (home.ids["pve2"], ["", ""])


@pytest.mark.parametrize(("liar", "honest", "vmid"), [("pve2", "pve1", 901), ("pve1", "pve2", 902)])
def test_a_guest_stays_with_the_agent_that_still_has_it(home: Cluster, liar: str, honest: str, vmid: int) -> None:
    home.post(home.ids[liar], "/api/proxmox/lxc", home.guests[vmid].body() | {"node": liar})
    for _ in range(4):
        home.lie(home.ids[liar], liar)
        assert home.places()[vmid] == (honest, "running")
        home.now += timedelta(seconds=25)
        home.tell(home.ids[honest], honest)
    assert f"If guest {vmid} is not on its node" in home.waits(home.ids[liar])
    assert (home.runner(vmid), home.decide("confirm", home.ids[liar])) == (home.ids[honest], 409)
    home.live()
    assert home.waits(home.ids[liar]) == ""


def test_the_reporter_of_the_cluster_is_the_witness_for_a_node_without_an_agent(home: Cluster) -> None:
    home.lie(home.ids["pve2"], "pve2")
    assert home.places()[903] == ("pve3", "running")
    home.guests[903].node = "pve2"
    home.live()
    assert home.runner(903) == home.ids["pve2"]


def test_a_new_member_does_not_bring_the_guests_of_others_along(home: Cluster) -> None:
    third = home.register("pve3", home.line)
    home.lie(third, "pve3", cluster=None)
    home.tell(third, "pve3")
    assert [home.runner(vmid) for vmid in home.guests] == [*home.ids.values(), third]


def test_a_guest_that_was_taken_from_a_silent_agent_returns_with_it(home: Cluster) -> None:
    home.now += timedelta(minutes=2)
    home.lie(home.ids["pve2"], "pve2")
    assert home.places()[901][0] == "pve2"
    assert home.tell(home.ids["pve1"], "pve1", lxc=[])["resend"]
    home.lie(home.ids["pve2"], "pve2")
    assert home.runner(901) == home.ids["pve1"]


def test_no_agent_reports_an_order_of_another_one_or_makes_one_up(home: Cluster) -> None:
    owner, other = home.ids.values()
    key = home.api.post("/api/patches", json={"agent_id": owner, "vmid": 901, "mode": "apply"}).json()["id"]
    for path, body in {
        f"/api/operations/{key}/ack": {"state": "running", "claim": "c"},
        f"/api/orders/{key}/result": {"outcome": "ok"},
    }.items():
        assert home.post(other, path, body).status_code == 403, path

    def recover(agent_id: str) -> int:
        lost = f"patch-{uuid.uuid4()}"
        record = {"id": lost, "agent_id": agent_id, "kind": "patch", "target": "lxc:901"}
        body = {"record": COMMON | RECORDS["patch"] | record, "claim": "c", "started_at": stamp(home.now)}
        return home.post(agent_id, f"/api/operations/{lost}/recover", body).status_code

    assert (recover(other), recover(owner)) == (403, 200)
    assert home.api.get(f"/api/patches/{key}").json()["status"] == "pending"
