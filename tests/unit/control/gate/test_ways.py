"""Each way to start a kind of change gives it the same safeguards, and meets the pause and the windows alike."""

from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.support import credential
from nanny_ops.cli.operator.support.announcing_client import AnnouncingClient
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.api import tool as tool_api
from nanny_ops.control.chat import chat_run
from nanny_ops.control.chat.store.run_store import Run
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.state import State
from nanny_ops.protocol.run import AgentAnswer
from tests.unit.control.chat.site import answer
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.downgrades.site import Node
from tests.unit.control.gate.ways import WAYS, Site, Way

pytestmark = pytest.mark.safeguard
REASONS = {"pause": "All changes are paused", "window": "may be interrupted only in its maintenance window"}
#: For each kind: what stops it, and what stops it even in an emergency.
STOPPED_BY = {
    "maintenance": ({"pause", "window"}, {"pause"}),
    "reboot": ({"pause", "window"}, {"pause"}),
    "restart": ({"pause", "window"}, {"pause"}),
    "downgrade": ({"pause", "window"}, set()),
    "rollback": ({"pause", "window"}, set()),
    "prune": ({"pause"}, {"pause"}),
}


async def propose_reboot(control: State, person: Person, run: Run) -> AgentAnswer:
    """Answer a run with the plan of the tool, since the app of the test has no background work."""
    now, asked = control.clock(), {"targets": ["web1"]}
    plan = control.database.read_now(
        lambda tx: registry.call(tx, person, control.settings, now, "reboot_targets", asked)
    )
    return chat_run.to_answer(answer(control.database, run, replace(plan.actions[0], step_id="A1")), now)


@pytest.fixture
def site(
    fleet: TestClient, console: TestClient, now: datetime, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Site:
    node = Node(fleet, now)
    fleet.app.state.control.clock = lambda: node.now
    pve1 = proxmox_store.Node("n1", TEAM, "c1", "c1", "pve1", "", 1, "9.0", {}, "a1", now, now)
    node.write(lambda tx: proxmox_store.put(tx, pve1, known=False))
    node.monday()
    node.newest = 3
    made = Site(node, console)
    client = partial(AnnouncingClient, transport=httpx.MockTransport(made.forward))
    monkeypatch.setattr(credential, "AnnouncingClient", client)
    monkeypatch.setattr(tool_api.turn_api, "wait", propose_reboot)
    monkeypatch.setenv("NANNY_TOKEN", "token")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    return made


def ways_of(kind: str) -> list[Way]:
    return [way for way in WAYS if way.kind == kind]


def terms_of(order: StoredOrder) -> dict[str, Any]:
    """Return what decides how a task runs. A schedule has its own time limit, and options for moving guests."""
    return {
        name: value
        for name, value in order.request.get("policy", order.request).items()
        if name not in {"reason", "vmid"}
    }


@pytest.mark.parametrize("kind", sorted({way.kind for way in WAYS}))
def test_each_way_gives_the_same_safeguards(site: Site, kind: str) -> None:
    found = []
    for way in ways_of(kind):
        order = site.try_way(way)
        assert order is not None, (way.name, site.told[-2000:])
        found.append(terms_of(order))
        assert found[-1] == found[0], way.name
    if kind in {"maintenance", "downgrade"}:
        options = found[0].get("options", found[0])
        assert ([probe["kind"] for probe in options["probes"]], options["restart_services"]) == (["services"], True)


@pytest.mark.parametrize("rule", REASONS)
@pytest.mark.parametrize("kind", sorted({way.kind for way in WAYS}))
def test_each_way_meets_the_pause_and_the_windows_alike(site: Site, kind: str, rule: str) -> None:
    window = {"name": "own", "cron": "0 4 29 2 *", "duration_seconds": 3600, "guest_ids": ["guest-100"]}
    (site.api.put("/api/pause") if rule == "pause" else site.api.post("/api/windows", json=window)).raise_for_status()
    usually, always = STOPPED_BY[kind]
    for way in ways_of(kind):
        for emergency, stops in {"": usually, **({"outage": always} if way.takes_emergency else {})}.items():
            order = site.try_way(way, emergency)
            assert (order is None) == (rule in stops), (way.name, emergency, site.told[-2000:])
            assert order is not None or REASONS[rule] in site.told, (way.name, emergency, site.told[-2000:])
