"""Each way to ask about a guest tells the same condition. The agents' results are synthetic."""

import asyncio
import html
import json
import re
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import msgspec
import pytest
from ansible_collections.nanny.ops.plugins.inventory.fleet import group_names
from ansible_collections.nanny.ops.plugins.modules import guest_info
from fastapi.testclient import TestClient
from prometheus_client.parser import text_string_to_metric_families

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.assistant import registry, reporting, triage
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.run_state import RunState
from nanny_ops.control.db.database import Tx
from nanny_ops.control.investigations.investigator import Turn
from nanny_ops.control.orders import order_service
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.condition import WORDS
from nanny_ops.protocol.diagnosis import DiagnosticStep
from nanny_ops.protocol.investigation import InvestigationRequest
from nanny_ops.protocol.views.fleet import GuestRow
from tests.fakes.model import machine_output
from tests.fakes.receiver import serve_hook
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.fakes.troubled_fleet import LOG_LINE, TroubledFleet
from tests.support import cli_reading
from tests.unit.control.notifications.conftest import Site as Mailbox


@dataclass
class Site:
    """A fleet in which patches leave ``shop`` in a condition, beside the sound ``blog``."""

    sim: TroubledFleet
    api: TestClient
    console: TestClient
    mailbox: Mailbox
    home: Path

    def rows(self, path: str) -> list[dict[str, Any]]:
        return self.api.get(f"/api/{path}").raise_for_status().json()["items"]

    def row(self, path: str, name: str = "shop") -> dict[str, Any]:
        return next(row for row in self.rows(path) if row["name"] == name)

    @property
    def shop(self) -> GuestRow:
        return msgspec.convert(self.row("proxmox/guests"), GuestRow)

    def typed(self, line: str, *, on_terminal: bool = True) -> str:
        environ = {"NANNY_URL": "http://127.0.0.1:9", "NANNY_TOKEN": "nop_test", "HOME": str(self.home)}
        return cli_reading.call(line, environ | {"NO_COLOR": "1"}, on_terminal=on_terminal).stdout

    def page(self, path: str) -> str:
        return html.unescape(re.sub("<[^>]+>", "", self.console.get(path).raise_for_status().text))

    def ask(self, question: str) -> str:
        def answer(tx: Tx) -> str:
            reader = (tx, PERSON, Settings(), self.sim.now)
            calls = triage.plan_calls(FleetView(*reader), RunState(question=question)).tool_recommendations
            assert calls
            return " ".join(reporting.render(registry.call(*reader, call.tool, call.arguments)) for call in calls)

        return self.sim.database.read_now(answer)

    def mcp(self, method: str, **params: Any) -> str:
        message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        answer = self.api.post("/mcp", json=message, headers={"Accept": "application/json, text/event-stream"})
        return json.dumps(answer.json()["result"])


@pytest.fixture
def site(
    fleet: TestClient, console: TestClient, now: datetime, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Site]:
    def to_app(_: object, request: httpx.Request) -> httpx.Response:
        answer = fleet.request(request.method, request.url.raw_path.decode())
        return httpx.Response(answer.status_code, json=answer.json())

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", to_app)
    sim = TroubledFleet.behind(fleet, now, "shop", "blog")
    with serve_hook() as hook:
        mailbox = Mailbox(sim.database, now, hook)
        mailbox.add()
        yield Site(sim, fleet, console, mailbox, tmp_path)


def gauge(site: Site, name: str) -> str:
    families = {one.name: one for one in text_string_to_metric_families(site.api.get("/api/upkeep/metrics").text)}
    (sample,) = [one for one in families["nanny_condition"].samples if one.labels["name"] == name and one.value == 1]
    return sample.labels["state"]


def last_column(site: Site, command: str, name: str) -> str:
    return next(line for line in site.typed(command, on_terminal=False).splitlines() if f" {name} " in line).split()[-1]


def inventory_group(site: Site, name: str) -> str:
    (group,) = [group for group in group_names(site.row("hosts", name)) if group.startswith("condition_")]
    return group.removeprefix("condition_")


def module_result(site: Site, name: str) -> str:
    (guest,) = guest_info.work(SimpleNamespace(params={"guest": name}), SimpleNamespace(every=site.rows))["guests"]
    return guest["condition"]["state"]


def last_mail(site: Site) -> str:
    site.mailbox.now = site.sim.now
    return json.dumps(site.mailbox.queued()[-1])


def next_report(site: Site) -> str:
    if site.shop.condition.state == "unknown":  # the check of this run ends the doubt, and its patch brings it back
        site.sim.publish("shop-app")
        site.sim.next_state = "unknown"
    key = site.api.post("/api/rollouts", json={"careful": True, "all": True}).raise_for_status().json()["id"]
    site.sim.run(1500)
    return site.api.get(f"/api/reports/{key}").raise_for_status().text


def investigation(site: Site) -> str:
    """Take the turns of an agent on whose guest the commands find nothing."""
    machine = site.sim.machines["shop"]
    request = InvestigationRequest(agent_id=machine.node, vmid=machine.vmid, issue="the shop is down")
    order, _ = site.sim.call(order_service.place, "investigation", request, "")
    investigator, agent = site.api.app.state.control.investigator, HostAgent(machine.node, TEAM, machine.node)

    async def take_turns() -> None:
        answer = await investigator.run_turn(agent, order.id, Turn("Debian 12", 0))
        while isinstance(answer.content, DiagnosticStep):
            results = [asdict(item) | machine_output(item.command, full=False) for item in answer.content.commands]
            turn = Turn(json.dumps({"command_results": results}), answer.turn)
            answer = await investigator.run_turn(agent, order.id, turn)

    asyncio.run(take_turns())
    return site.typed(f"investigation show {order.id}")


#: The faces that give a program the state of a named guest.
CODES: dict[str, Callable[[Site, str], str]] = {
    "/api/proxmox/guests": lambda site, name: site.row("proxmox/guests", name)["condition"]["state"],
    "/api/upkeep": lambda site, name: site.row("upkeep", name)["condition"]["state"],
    "/api/hosts": lambda site, name: site.row("hosts", name)["condition"]["state"],
    "guest list in a pipe": lambda site, name: last_column(site, "guest list", name),
    "updates in a pipe": lambda site, name: last_column(site, "updates", name),
    "Prometheus": gauge,
    "inventory": inventory_group,
    "guest_info": module_result,
}
#: The faces that name a condition which needs attention.
LISTS: dict[str, Callable[[Site], str]] = {
    "guest list": lambda site: site.typed("guest list"),
    "updates": lambda site: site.typed("updates"),
    "console's guests": lambda site: site.page("/console/guests"),
    "assistant on updates": lambda site: site.ask("is shop up to date?"),
    "assistant on status": lambda site: site.ask("is shop running?"),
    "MCP's guest": lambda site: site.mcp("resources/read", uri=f"fleet://guests/{site.shop.vmid}"),
}
#: Those that also tell its story. The last two place orders.
STORIES: dict[str, Callable[[Site], str]] = {
    "guest show": lambda site: site.typed("guest show shop"),
    "status": lambda site: site.typed("status"),
    "/api/overview": lambda site: site.api.get("/api/overview").text,
    "console's overview": lambda site: site.page("/console"),
    "console's guest": lambda site: site.page(f"/console/guests/{site.shop.id}"),
    "assistant": lambda site: site.ask("is anything broken right now?"),
    "assistant on the guest": lambda site: site.ask("is shop healthy?"),
    "MCP's fleet_health": lambda site: site.mcp("tools/call", name="fleet_health"),
    "mail": last_mail,
    "investigation": investigation,
    "report": next_report,
}
#: A mail reports an event, so it has its own words for two conditions.
IN_MAIL = {"given_up": "scheduled runs skip this guest", "regressed": "regression, likely caused by"}


@pytest.mark.parametrize("state", WORDS)
def test_every_face_tells_the_condition_of_a_guest(site: Site, state: str) -> None:
    site.sim.leave("shop", state)
    story = site.shop.story
    assert {face: read(site, "shop") for face, read in CODES.items()} == dict.fromkeys(CODES, state)
    assert {face: read(site, "blog") for face, read in CODES.items()} == dict.fromkeys(CODES, "works")
    assert site.row("upkeep")["story"] == site.row("hosts")["story"] == msgspec.to_builtins(story)

    texts = {face: " ".join(read(site).split()) for face, read in (LISTS | STORIES).items()}
    troubles = set(WORDS) - {"works"}
    named = {face: {one for one in troubles if WORDS[one] in text.lower()} for face, text in texts.items()}
    named["mail"] |= {one for one, words in IN_MAIL.items() if words in texts["mail"]}
    assert named == dict.fromkeys(texts, troubles & {state})
    if state in troubles:
        gist = story.gist().split(". ")[0].removesuffix(".").lower()
        assert [face for face in STORIES if gist not in texts[face].lower()] == []
    if state == "regressed":
        (cause,) = story.as_record().values("cause")
        assert [face for face in STORIES if LOG_LINE not in texts[face] or cause not in texts[face]] == []
        assert "shop-app" in site.typed("status", on_terminal=False)
    if state == "needs_repair":
        assert [face for face in STORIES if LOG_LINE not in texts[face]] == []
        assert "Cause (failed-patch" in texts["investigation"]


def test_status_and_report_name_a_regression_check_that_has_failed(site: Site) -> None:
    site.sim.publish("shop-app")
    site.sim.order("shop")
    site.sim.found["shop"] = None
    site.sim.order("shop", ["dry-run"])
    assert "incomplete on shop" in site.typed("status", on_terminal=False)
    assert "incomplete on shop" in next_report(site)


def test_the_assistant_tells_of_a_broken_guest_that_was_marked_as_seen(site: Site) -> None:
    site.sim.leave("shop", "needs_repair")
    site.api.put("/api/overview/seen/shop").raise_for_status()
    assert LOG_LINE in site.ask("is anything broken right now?")
    assert "shop" not in site.ask("is blog healthy?")
