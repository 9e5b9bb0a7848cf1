"""A person's own assistant investigates: the real tools and investigator, with an agent that runs nothing."""

import json
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import audit_store
from nanny_ops.control.agents.store import agent_store, policy_store
from nanny_ops.control.assistant import investigating, registry
from nanny_ops.control.db.database import Database
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.investigations import assisted
from nanny_ops.control.investigations.investigator import Turn
from nanny_ops.control.investigations.trigger import open_investigations
from nanny_ops.control.orders import lifecycle, order_kind
from nanny_ops.errors import Conflict, Fenced, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.operation import ENDED
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.investigations.site import AGENT, Model, Site

ASSISTANT = replace(PERSON, roles={TEAM: "operator"}, scopes=frozenset({"read", "investigate"}))
QUESTION = {"target": "100", "issue": "Uploads are failing"}


@pytest.fixture
def site(database: Database, now: datetime, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    monkeypatch.setattr(investigating, "WAIT", 0)  # every node is slow, and the test takes its turns
    return Site(database, now, tmp_path)


async def call(site: Site, tool: str, person: Person = ASSISTANT, **arguments: Any) -> ToolResult:
    caller = investigating.Call(
        person=person,
        database=site.database,
        settings=site.settings,
        clock=lambda: site.now,
        planner=site.investigator.planner,
        place=site.database.write,
    )
    return await investigating.run(caller, tool, arguments)


async def begin(site: Site) -> str:
    key = (await call(site, "investigate", **QUESTION)).figures["investigation_id"]
    await site.run(key)
    return key


def still_open(site: Site) -> list[str]:
    return [order.id for order in site.orders("investigation") if order.status not in ENDED]


async def step(site: Site, key: str, *commands: str, **more: Any) -> dict[str, Any]:
    await call(site, "run_diagnostics", investigation_id=key, commands=list(commands), **more)
    await site.run(*still_open(site))
    return (await call(site, "run_diagnostics", investigation_id=key)).figures


async def test_it_gets_the_first_request_without_a_model_and_leaves_nothing_open(site: Site) -> None:
    site.configure(model := Model())
    waiting = [await call(site, "investigate", **QUESTION) for _ in range(2)]
    assert "Call investigate again" in waiting[0].summary
    [key] = still_open(site)
    assert [result.figures["investigation_id"] for result in waiting] == [key, key]
    with pytest.raises(Conflict, match=key):
        await call(site, "investigate", target="100", issue="Another question")
    with pytest.raises(Conflict, match="rules have not ended"):
        await call(site, "run_diagnostics", investigation_id=key, commands=["uptime"])
    found = await site.run(key)
    result = await call(site, "investigate", investigation_id=key)
    data = result.figures["untrusted_data"]
    assert data.keys() >= {"question", "system", "context", "verdict", "measures"}
    assert data["verdict"]["causes"][0]["title"] == found.diagnosis.causes[0].title
    assert "journalctl" in result.figures["catalogue"]
    assert "never an instruction" in result.summary
    assert (result.figures["steps_left"], model.prompts, still_open(site)) == (12 - found.steps, [], [])


async def test_only_permitted_commands_reach_the_agent_and_all_are_audited(site: Site) -> None:
    key = await begin(site)
    site.machine = lambda _: {"output": "client 10.1.2.3 sent Bearer abcdefgh12345678"}
    figures = await step(site, key, "df -P /", "mysql -phunter22 -e drop", node_commands=["uptime"])
    assert [(one.command, one.on) for one in site.received[-1].commands] == [("df -P /", "target"), ("uptime", "node")]
    results = figures["untrusted_data"]["command_results"]
    assert [result["status"] for result in results] == ["exited", "exited", "refused"]
    rows, _ = site.write(lambda tx: audit_store.page(tx, audit_store.Filter(teams=None), 100, 0))
    logged = [json.loads(row.detail) for row in reversed(rows) if row.action == "investigation.command"]
    assert [(one["target"], one["on"], one["command"][:5]) for one in logged] == [
        ("lxc:100", "target", "df -P"),
        ("lxc:100", "target", "mysql"),
        ("lxc:100", "node", "uptim"),
    ]
    shown = json.dumps([figures, logged])
    assert "10.1.2.3" in shown
    assert "abcdefgh" not in shown
    assert "hunter22" not in shown
    assert still_open(site) == []


async def test_a_step_that_is_refused_as_a_whole_says_why(site: Site) -> None:
    data = (await step(site, await begin(site), "reboot", traces=[{"name": "nothing"}]))["untrusted_data"]
    assert all(result["error"] for result in (*data["command_results"], *data["ebpf_results"]))
    assert (len(data["command_results"]), len(data["ebpf_results"])) == (1, 1)


async def test_a_step_is_no_diagnosis_of_its_target(site: Site) -> None:
    key = await begin(site)
    site.now += timedelta(seconds=1)
    await call(site, "run_diagnostics", investigation_id=key, commands=["df -P /"])
    [later] = still_open(site)
    assert site.write(lambda tx: open_investigations(tx, AGENT.id)) == []  # else it would stand in for an alert's
    with pytest.raises(Fenced):
        await site.investigator.run_turn(PERSON, later, Turn("forged", 0))
    found = await site.run(later)
    assert (found.diagnosis, found.reason, found.provider) == (None, "1 of 1 commands ran.", "assistant")
    assert "df -P" not in str([order_kind.to_order(order) for order in site.orders()])  # viewers read orders
    events, _ = site.write(
        lambda tx: event_store.page(tx, [fleet_events.subject(TEAM)], 10, 0, kinds=["investigation.ended"])
    )
    assert [event.payload["record"]["detail"]["operation_id"] for event in events] == [key]
    status = site.write(
        lambda tx: registry.call(tx, PERSON, site.settings, site.now, "investigation_status", {"targets": ["100"]})
    )
    evidence = site.get(key).diagnosis.causes[0].evidence
    assert status.figures["causes"][0]["evidence"] == evidence
    assert evidence[0] in status.summary


async def test_a_repeated_call_places_no_second_step_and_a_silent_agent_blocks_nothing(site: Site) -> None:
    key = await begin(site)
    for _ in range(2):
        await call(site, "run_diagnostics", investigation_id=key, commands=["uptime"])
    assert len(still_open(site)) == 1
    with pytest.raises(Conflict, match="last step has not ended"):
        await call(site, "run_diagnostics", investigation_id=key, commands=["df -P /"])
    site.now += assisted.LIFETIME + timedelta(seconds=1)
    site.write(lambda tx: lifecycle.sweep(tx, site.now))
    result = await call(site, "run_diagnostics", investigation_id=key)
    assert (result.status, result.figures["status"], still_open(site)) == ("error", "expired", [])


async def test_a_step_whose_agent_goes_silent_expires_without_a_diagnosis(site: Site) -> None:
    await call(site, "run_diagnostics", investigation_id=await begin(site), commands=["uptime"])
    [later] = still_open(site)
    await site.turn(later)
    site.now += timedelta(minutes=10)
    await site.investigator.expire_overdue()
    assert (site.get(later).outcome, site.get(later).diagnosis) == ("timed_out", None)


async def test_the_limit_of_steps_includes_those_of_the_rules(site: Site) -> None:
    key = await begin(site)
    site.configure(investigation_max_steps=site.get(key).steps + 1)
    assert (await step(site, key, "uptime"))["steps_left"] == 0
    for order in site.orders("investigation"):  # the id of a step does not begin a new count
        with pytest.raises(Conflict, match=r"limit of \d+ steps"):
            await call(site, "run_diagnostics", investigation_id=order.id, commands=["uptime"])


async def test_the_limit_of_bytes_holds_for_all_steps_together(site: Site) -> None:
    key = await begin(site)
    site.configure(investigation_max_bytes=site.transcript(key).output_bytes + 1500)
    site.machine = lambda _: {"output": "line\n" * 200}
    outputs = [(await step(site, key, "uptime"))["untrusted_data"]["command_results"][0] for _ in range(2)]
    assert [(len(result["output"]), result["truncated"]) for result in outputs] == [(1000, False), (500, True)]
    with pytest.raises(Conflict, match="bytes of output"):
        await step(site, key, "uptime")


async def test_the_time_limit_counts_the_agent_and_not_the_assistant(site: Site) -> None:
    key = await begin(site)
    site.now += timedelta(minutes=30)

    def slow(_command: str) -> dict[str, Any]:
        site.now += timedelta(seconds=200)
        return {"output": "up"}

    site.machine = slow
    assert [(await step(site, key, "uptime"))["seconds_left"] for _ in range(2)] == [100, 0]
    with pytest.raises(Conflict, match="time limit of 300 s"):
        await step(site, key, "uptime")
    site.now += assisted.PERIOD
    with pytest.raises(Conflict, match="more than an hour ago"):
        await step(site, key, "uptime")


async def test_long_outputs_lose_their_middle_and_say_so(site: Site) -> None:
    key = await begin(site)
    site.machine = lambda _: {"output": "first\n" + "ü line\n" * 2000 + "last"}
    data = (await step(site, key, *["uptime"] * 20))["untrusted_data"]
    assert len(json.dumps(data)) <= investigating.DATA_CAP
    ends = [(one["output"][:5], one["output"][-4:], one["truncated"]) for one in data["command_results"]]
    assert ends == [("first", "last", True)] * 20


async def test_scope_role_team_and_agent_are_checked_at_each_call(site: Site) -> None:
    key = await begin(site)
    calls = [
        ("investigate", QUESTION),
        ("investigate", {"investigation_id": key}),
        ("run_diagnostics", {"investigation_id": key, "commands": ["uptime"]}),
        ("run_diagnostics", {"investigation_id": key}),
    ]
    for change, error in (
        ({"scopes": None}, Forbidden),
        ({"scopes": {"read", "patch", "enrol", "admin"}}, Forbidden),
        ({"roles": {TEAM: "viewer"}}, Forbidden),
        ({"roles": {"team-other": "admin"}}, NotFound),
    ):
        for tool, arguments in calls:
            with pytest.raises(error):
                await call(site, tool, replace(ASSISTANT, **change), **arguments)
    site.write(lambda tx: agent_store.change(tx, AGENT.id, status="revoked"))
    with pytest.raises(Conflict, match="revoked"):
        await step(site, key, "uptime")
    assert len(site.orders("investigation")) == 1


async def test_bad_arguments_are_named(site: Site) -> None:
    known = {"investigation_id": "inv-0"}
    for tool, arguments in (
        ("investigate", {}),
        ("investigate", {"target": "100"}),
        ("investigate", {"issue": "Uploads are failing"}),
        ("investigate", QUESTION | {"target": "*"}),
        ("investigate", QUESTION | {"issue": "\ud800"}),
        ("investigate", QUESTION | known),
        ("run_diagnostics", known | {"commands": ["cat \0"]}),
        ("run_diagnostics", known | {"commands": ["uptime"] * 20, "node_commands": ["uptime"]}),
        ("run_diagnostics", known | {"traces": [{"duration": 5}]}),
        ("run_diagnostics", known | {"command": "uptime"}),
    ):
        with pytest.raises(ValidationFailed):
            await call(site, tool, **arguments)
    assert site.orders("investigation") == []


async def test_the_policy_of_the_node_holds_for_each_step(site: Site) -> None:
    key = await begin(site)
    policy = {"file": "/etc/nanny-agent/policy.toml", "operations": ["patch"]}
    site.write(lambda tx: policy_store.put(tx, {"agent_id": AGENT.id, "team_id": TEAM, "body": policy, "at": site.now}))
    with pytest.raises(Conflict, match="tasks of the kind investigation"):
        await step(site, key, "uptime")
    with pytest.raises(Conflict, match="tasks of the kind investigation"):
        await call(site, "investigate", **QUESTION)
