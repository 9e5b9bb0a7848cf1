"""Each way to start a change other than a patch, against the app in this process.

``tests/conventions/test_entry_points.py`` fails for a new way, or a new kind of task, that is missing here.
"""

import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from importlib import import_module
from io import BytesIO
from types import SimpleNamespace
from typing import Any
from urllib.error import HTTPError

import httpx
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlane, ControlPlaneError
from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.investigations.action import Approvals
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict
from nanny_ops.protocol.investigation import InvestigationRequest, ProposedAction
from tests.fakes.simulated_cluster import SimulatedCluster
from tests.support.console_site import Reporter
from tests.support.form_fields import press
from tests.support.typed_command import typed
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.downgrades.site import WEB1, Node

GUEST = "/console/guests/guest-100"


class ClientEndedError(Exception):
    """Ends a client that would wait for its task, or a module that has failed."""


class Site:
    """The guest web1 on pve1, with a snapshot and recent updates. Its node answers only tasks that change nothing."""

    def __init__(self, node: Node, console: TestClient) -> None:
        self.node, self.api, self.console = node, node.http, console
        self.cluster = SimulatedCluster(["pve1", "pve2", "pve3"], {100: "pve1"})
        #: The kind that is tested, the reason for an emergency, and what the admin has been told.
        self.kind, self.emergency, self.told = "", "", ""
        self.snapshot = self.api.get("/api/snapshots").json()["items"][0]
        for client in (self.api, console):
            client.event_hooks["response"].append(self._note)

    def try_way(self, way: "Way", emergency: str = "") -> StoredOrder | None:
        """Return the task of a way if the node gets a change for it, and withdraw it. Else ``told`` has the reason."""
        self.kind, self.emergency, self.told = way.kind, emergency, ""
        way.start(self)
        placed, is_changing = self._placed(), self.read_only_work()
        if placed is not None:
            self.api.get(f"/api/orders/{placed.id}")  # a maintenance that has skipped its node has the reason
            for _ in range(2):  # the second abort of a maintenance ends it at once
                self.api.post(f"/api/maintenances/{placed.id}/abort?force=true")
            self.api.post(f"/api/orders/{placed.id}/cancel")
        for record in self.node.advance():
            self.api.post(f"/api/orders/{record['id']}/cancel")
        assert (self.node.advance(), self._placed()) == ([], None), way.name
        return placed if is_changing else None

    def read_only_work(self) -> bool:
        """Answer the node's checks, and return whether a change follows."""
        while records := self.node.advance():
            order = self.node.write(lambda tx: order_store.find(tx, records[0]["id"]))
            if order.spec.action != "check" and order.spec.mode != "dry-run":
                return True
            assert self.node.begin(records[0]).json()["proceed"]
            if order.kind == "drain":
                self._answer_check(order)
            else:
                Reporter(self.api).finish(order.id, claim="c", **self.node.result(records[0]))
        return False

    def post(self, path: str, body: dict[str, Any]) -> None:
        self.api.post(path, json=body | self.reason)

    def run(self, line: str) -> None:
        """Run a command."""
        option = "--set emergency=" if line.startswith("task run") else "--emergency "
        done = typed(f"{line} {option}{self.emergency}" if self.emergency else line)
        self.told = f"{done.output} {done.exception}"

    def press(self, page: str, label: str, **entered: Any) -> str:
        """Press a button, give the reason if the refusal asks for it, and return the next page."""
        with suppress(AssertionError):  # the answer is a refusal
            return press(self.console, page, label, **entered).text
        if self.emergency and 'name="emergency"' in self._last.text:
            with suppress(AssertionError):
                return press(self.console, self._last.text, label, **entered | self.reason).text
        return ""

    def module(self, name: str, **options: Any) -> None:
        """Run a module of the collection."""

        def fail(msg: str, **_: Any) -> None:
            raise ClientEndedError(msg)

        def send(url: str, *, method: str, data: bytes | None, headers: dict[str, str], **_: Any) -> Any:
            answer = self.forward(httpx.Request(method, url, content=data, headers=headers))
            if answer.is_error:
                raise HTTPError(url, answer.status_code, "", answer.headers, BytesIO(answer.content))
            return SimpleNamespace(read=lambda _: answer.content, headers=answer.headers)

        code = import_module(f"ansible_collections.nanny.ops.plugins.modules.{name}")
        params = {key: spec.get("default") for key, spec in code.SPEC.items()} | options | self.reason
        module = SimpleNamespace(params=params, check_mode=False, warn=lambda _: None, fail_json=fail)
        with suppress(ClientEndedError, ControlPlaneError):
            code.work(module, ControlPlane("http://127.0.0.1", "token", transport=send))

    def forward(self, request: httpx.Request) -> httpx.Response:
        """Pass a client's request to the app, unless the client has placed its task and now waits for it."""
        if self._placed():
            raise ClientEndedError
        headers = {**request.headers, "authorization": self.api.headers["Authorization"]}
        found = self.api.request(request.method, request.url.raw_path.decode(), content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    def approve(self, run_id: str) -> None:
        actions = self.api.get(f"/api/agent/{run_id}/status").json()["pending_actions"]
        decision = {"action_ids": [action["id"] for action in actions], "decision": "approve"}
        self.api.post(f"/api/agent/{run_id}/approve", json=decision)

    @property
    def reason(self) -> dict[str, str]:
        return {"emergency": self.emergency} if self.emergency else {}

    def _placed(self) -> StoredOrder | None:
        return next(iter(self.node.write(lambda tx: order_store.open_of_kind(tx, TEAM, self.kind))), None)

    def _answer_check(self, order: StoredOrder) -> None:
        result = replace(self.cluster.answer("pve1", order.request), claim="c")
        self.node.write(lambda tx: order_service.end(tx, HostAgent("a1", TEAM, "a1"), order.id, result, self.node.now))

    def _note(self, answer: httpx.Response) -> None:
        self._last = answer
        self.told += answer.read().decode()


@dataclass(frozen=True)
class Way:
    """A way to start a kind of task, and the functions of the product that it stands for."""

    kind: str
    name: str
    start: Callable[[Site], object]
    #: Each as FOLDER/MODULE:FUNCTION.
    covers: str = ""
    #: A model, a rule or a schedule cannot declare an emergency, and a removal of snapshots is none.
    takes_emergency: bool = True


def maintenance_request(site: Site) -> None:
    site.api.post("/api/maintenances", json={"nodes": ["pve1"], "policy": {"mode": "apply", **site.reason}})


def maintenance_form(site: Site) -> None:
    form = site.console.get("/console/new-maintenance?node=pve1").text
    plan = press(site.console, form, "Create the plan", **site.reason).url
    site.read_only_work()
    if "Start the maintenance" in (page := site.console.get(str(plan)).text):
        press(site.console, page, "Start the maintenance")


def maintenance_schedule(site: Site) -> None:
    site.api.delete("/api/schedules/nodes")
    terms = {"name": "nodes", "time": "sat 02:00", "maintenance": {}, "select": {"agents": ["a1"], "kinds": ["host"]}}
    site.api.post("/api/schedules", json=terms).raise_for_status()
    site.api.post("/api/schedules/nodes/run", json={})


def downgrade_form(site: Site) -> None:
    query = {"packages": "nginx"}
    page = site.console.get(f"{GUEST}/downgrade", params=query).text
    if site.emergency and 'name="emergency"' in page:
        page = site.console.get(f"{GUEST}/downgrade", params=query | site.reason).text
    if "Downgrade now" in page:
        site.press(page, "Downgrade now")


def rollback_form(site: Site) -> None:
    page = site.console.get(f"/console/snapshots/{site.snapshot['id']}/rollback").text
    site.press(page, "Roll back and discard later changes")


def assistant(site: Site) -> None:
    proposal = site.api.post("/api/tools/reboot_targets/proposals", json={"targets": ["web1"]})
    site.approve(proposal.json()["run_id"])


def mcp_tool(site: Site) -> None:
    call = {"name": "reboot_targets", "arguments": {"targets": ["web1"]}}
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    answer = site.api.post("/mcp?propose=true", json=message, headers={"Accept": "application/json, text/event-stream"})
    site.approve(json.loads(answer.text)["result"]["structuredContent"]["run_id"])


def investigation(site: Site) -> None:
    def place(tx: Tx) -> None:
        asked, now = InvestigationRequest(**WEB1, issue="The shop is slow."), site.node.now
        source = order_service.draft(tx, PERSON, "investigation", order_service.get_agent(tx, PERSON, "a1"), asked, now)
        name = {"reboot": "reboot", "restart": "service_restart"}[site.kind]
        action = ProposedAction(number=1, action=name, argument="nginx", text="Do it.", rule="old")
        Approvals(site.api.app.state.control.settings, None, None)._place(tx, PERSON, source, action, now)

    try:
        site.node.write(place)
    except Conflict as error:
        site.told += error.message


def order_request(site: Site, **fields: Any) -> None:
    site.post("/api/orders", {"kind": site.kind, **WEB1, **fields})


def command(line: str) -> Callable[[Site], None]:
    return lambda site: site.run(line.format(snapshot=site.snapshot["name"]))


def request(path: str, **fields: Any) -> Callable[[Site], None]:
    return lambda site: site.post(path, fields)


def button(label: str) -> Callable[[Site], object]:
    return lambda site: site.press(site.console.get(GUEST).text, label)


def module(name: str, **options: Any) -> Callable[[Site], None]:
    return lambda site: site.module(name, guest="web1", **options)


#: The first way of each kind is the one with which the others are compared.
WAYS = [
    Way("maintenance", "API", maintenance_request, "api/maintenance:create_maintenance"),
    Way("maintenance", "command", command("node patch pve1 --apply"), "maintenance/maintenance:run"),
    Way("maintenance", "console", maintenance_form, "maintenance/pages:_place"),
    Way("maintenance", "schedule", maintenance_schedule, "schedules/work:_start_maintenance", takes_emergency=False),
    Way("reboot", "API", request("/api/reboots", **WEB1), "api/order:add_routes api/order:place_order"),
    Way("reboot", "API for any kind", order_request, "api/order:create_order"),
    Way("reboot", "command", command("reboot web1 --yes"), "patching/reboot:reboot"),
    Way("reboot", "task run", command("task run reboot --guest web1"), "patching/order:run"),
    Way("reboot", "console", button("Reboot"), "pages/order:create_reboot"),
    Way("reboot", "module", module("order", kind="reboot"), "modules/order:_place_reboot"),
    Way("reboot", "assistant", assistant, "tools/reboot:_place", takes_emergency=False),
    Way("reboot", "MCP", mcp_tool, takes_emergency=False),
    Way("reboot", "investigation", investigation, "investigations/action:Approvals", takes_emergency=False),
    Way("restart", "API", lambda site: order_request(site, unit="nginx")),
    Way("restart", "task run", command("task run restart --guest web1 --set unit=nginx")),
    Way("restart", "investigation", investigation, takes_emergency=False),
    Way("downgrade", "API", request("/api/downgrades", **WEB1, packages=["nginx"]), "downgrades/api:create_downgrade"),
    Way("downgrade", "command", command("patch downgrade web1 nginx --yes"), "patching/patch_downgrade:downgrade"),
    Way("downgrade", "console", downgrade_form, "downgrades/pages:downgrade_guest"),
    Way("downgrade", "module", module("downgrade", packages=["nginx"]), "modules/downgrade:_downgrade"),
    Way("rollback", "API", lambda site: order_request(site, snapshot=site.snapshot["name"])),
    Way("rollback", "command", command("snapshot rollback web1 --yes"), "fleet/snapshot:roll_back"),
    Way("rollback", "task run", command("task run rollback --guest web1 --set snapshot={snapshot}")),
    Way("rollback", "console", rollback_form, "snapshots/pages:create_rollback"),
    *(
        Way("prune", name, start, covers, takes_emergency=False)
        for name, start, covers in [
            ("API", request("/api/prunes", guest_id="guest-100", keep=0), "snapshots/api:create_prune"),
            ("command", command("snapshot prune --guest web1 --keep 0"), "fleet/snapshot:prune"),
            ("console", button("Remove the snapshots of patches"), "snapshots/pages:create_prune"),
        ]
    ),
]
