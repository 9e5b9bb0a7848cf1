"""CVEs in Proxmox's kernel, from the result of an update check to the API, the command, the pages and the e-mail."""

import asyncio
import io
import random
import re
from dataclasses import asdict, replace
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet import cve as cve_command
from nanny_ops.client import Client
from nanny_ops.control.advisories import node_kernel, target
from nanny_ops.control.advisories.changelog import Kernels
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Delivery, Refresher
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import exposures, kernel_sets
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.installed import UNREAD
from nanny_ops.control.fleet.store import kernel_set_store, patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.holds import update_supply
from nanny_ops.control.notifications import event_text
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.cve import KERNEL_SCOPE
from nanny_ops.protocol.installed import InstalledReport, KernelChangelog
from nanny_ops.protocol.patch_report import PatchReport, System
from tests.fakes import advisory_feeds as feeds
from tests.support.bare import BARE
from tests.support.console_site import Reporter
from tests.unit.control.advisories.site import TEAM, package, put_packages

#: Exploited: one that Debian lists too, one that was fixed long ago, and one that only CISA lists.
HOLE, OLD_HOLE, ONLY_KEV = "CVE-2099-0001", "CVE-2098-0002", "CVE-2099-0003"
#: Only the changelog names them.
MINOR = [f"CVE-2099-{number}" for number in range(1000, 1300)]
COMMAND = "nanny-ops node patch pve1"


def kernel(number: int, roles: str = "", series: str = "6.8.12", **more: Any) -> KernelChangelog:
    """Return a kernel, which has the new fixes from 22 on; without a role it is an offered one."""
    values = {
        "package": "proxmox-kernel-6.8",
        "version": f"{series}-{number}",
        "release": f"{series}-{number}-pve",
        "is_running": "runs" in roles,
        "is_installed": bool(roles),
        "boots_next": "boots" in roles,
        "fixes": [OLD_HOLE, *([HOLE, *MINOR] if number >= 22 else [])],
    }
    return KernelChangelog(**values | more)


OFFERED = [kernel(21, "runs boots"), kernel(22)]
INSTALLED = [kernel(21, "runs"), kernel(22, "boots")]
BOOTED = [kernel(21, "installed"), kernel(22, "runs boots")]
PINNED = [kernel(21, "runs boots"), kernel(22, "installed")]


class Node:
    """The node pve1, with the container web1 and the VM vm1."""

    def __init__(self, fleet: TestClient, folder: Path) -> None:
        self.http, self.database, self.now = fleet, fleet.app.state.control.database, fleet.app.state.control.clock()
        self.refresher = Refresher(self.database, Settings(data_dir=folder), lambda: self.now)
        self.load("debian", feeds.debian({"linux": {HOLE: feeds.fixed("6.1.76-1")}}))
        self.load("kev", feeds.kev(HOLE, OLD_HOLE, ONLY_KEV, vendor="Linux", product="Kernel"))
        self.database.write_now(lambda tx: put_packages(tx, "web1", [package("bash", "5.2")], self.now))
        self.boot_vm("6.1.76-1")

    def load(self, name: str, content: bytes) -> None:
        delivery = Delivery(source="test", fetched_at=self.now)
        asyncio.run(self.refresher.take(feed_catalogue.named(name), io.BytesIO(content), delivery))

    def boot_vm(self, version: str) -> None:
        image = package("linux-image-6.1.0-18-amd64", version, "linux")
        self.database.write_now(lambda tx: put_packages(tx, "vm1", [image], self.now, kernel="6.1.0-18-amd64"))
        self.match()

    def check(self, kernels: list[KernelChangelog]) -> str:
        """Let an update check of the node report its kernels, and return the order."""
        order = self.http.post("/api/patches", json={"agent_id": "a1", "mode": "dry-run"} | BARE).json()["id"]
        running = next((one.release for one in kernels if one.is_running), "6.8.12-21-pve")
        self.boot(running)
        rows = [package("bash", "5.2").to_row()]
        found = InstalledReport(digest="d", count=1, rows=rows, kernel=running, processes_read=True, kernels=kernels)
        report = PatchReport(system=System(id="debian", version="12"), installed=found)
        Reporter(self.http).finish(order, report=asdict(report))
        self.match()
        return order

    def boot(self, release: str) -> None:
        """Store the running kernel, as the metrics of the node's agent do."""
        self.database.write_now(lambda tx: tx.connection.execute(agents.update().values(kernel_version=release)))

    def match(self) -> None:
        asyncio.run(Matcher(self.database, update_supply, lambda: self.now).run())

    def shown(self, cve: str) -> dict[str, dict[str, Any]]:
        return {one["name"]: one for one in self.http.get(f"/api/cves/{cve}/targets").json()["items"]}

    def listed(self) -> list[str]:
        return [row["cve"] for row in self.http.get("/api/cves").json()["items"]]

    def rows(self, table: Any) -> list[Any]:
        return self.database.read_now(lambda tx: tx.connection.execute(table.select()).all())

    def messages(self) -> list[str]:
        events = self.database.read_now(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(TEAM)))
        records = [event.payload["record"] for event in events if event.kind == "cve.exposed"]
        texts = self.database.read_now(lambda tx: [event_text.describe(tx, TEAM, one) for one in records])
        return ["\n".join([text.title, *text.lines]) for text in texts]

    def plan(self, cve: str, *kinds: str) -> httpx.Response:
        request = {"select": {"kinds": kinds}, "policy": {"mode": "apply", "cves": [cve]}}
        return self.http.post("/api/rollouts/plan", json=request)


@pytest.fixture
def node(fleet: TestClient, tmp_path: Path) -> Node:
    return Node(fleet, tmp_path)


def words(page: httpx.Response) -> str:
    return " ".join(re.sub("<.*?>", " ", page.text).split())


@pytest.mark.parametrize(
    ("kernels", "state", "version", "note"),
    [
        (BOOTED, "not_affected", "6.8.12-22", "Fixed in the running kernel 6.8.12-22."),
        (INSTALLED, "not_running", "6.8.12-22", "Fixed after a reboot"),
        (OFFERED, "fix_available", "6.8.12-22", "Fixed by the offered kernel 6.8.12-22."),
        (OFFERED[:1], "unknown", "", "does not name it, which proves nothing"),
        (PINNED, "held", "6.8.12-22", "the kernel 6.8.12-21-pve is pinned"),
        ([kernel(21, "boots"), kernel(22, "runs")], "not_affected", "6.8.12-22", "The next boot uses 6.8.12-21"),
        ([kernel(22, "installed"), kernel(1, "runs boots", "7.0.0")], "unknown", "", "proves nothing"),
        ([kernel(21, "runs boots", fixes=[], unread="no file"), kernel(22)], "unknown", "", "not be read: no file."),
        ([OFFERED[0], kernel(22, fixes=[], unread="timeout")], "unknown", "", "6.8.12-22 could not be read: timeout"),
    ],
    ids=["fixed", "reboot", "offered", "silent", "pinned", "older next", "new series", "unread", "unread offer"],
)
def test_a_node_and_its_container_have_the_state_of_the_changelogs(
    node: Node, kernels: list[KernelChangelog], state: str, version: str, note: str
) -> None:
    node.check(kernels)
    shown = node.shown(HOLE)
    for name in ("pve1", "web1"):
        assert (shown[name]["state"], shown[name]["fixed_version"]) == (state, version)
        assert note in shown[name]["note"]
    assert (shown["vm1"]["state"], shown["vm1"]["fixed_version"]) == ("not_affected", "")
    assert node.listed() == [HOLE] * (state not in {"not_affected", "unknown"})
    assert len(node.messages()) == len(node.listed())
    assert (COMMAND in node.http.get(f"/api/cves/{HOLE}").json()["advice"]) == (
        state in {"fix_available", "not_running"}
    )


def test_cves_that_no_distribution_lists_are_answered_but_not_listed(node: Node) -> None:
    node.check(OFFERED)
    for cve, state in ((MINOR[0], "fix_available"), (OLD_HOLE, "not_affected"), (ONLY_KEV, "unknown")):
        shown = node.shown(cve)
        assert [shown[name]["state"] for name in ("pve1", "web1", "vm1")] == [state, state, "unknown"]
        assert "runs the kernel of its node pve1" in shown["web1"]["note"]
        assert node.http.get(f"/api/cves/{cve}").json()["listed"]
    assert "kernel" not in node.shown("CVE-2099-9999")["web1"]["note"]
    assert "running kernel 6.8.12-21 does not name it" in node.shown("CVE-2099-9999")["pve1"]["note"]
    assert (node.listed(), len(node.rows(exposures))) == ([HOLE], 1)
    assert [node.http.get(f"/api/cve-targets/a1?all={every}").json()["total"] for every in (False, True)] == [1, 301]


def test_the_record_of_an_exploited_cve_closes_when_the_fix_runs(node: Node) -> None:
    node.check(OFFERED)
    (message,) = node.messages()
    assert message.startswith(f"{HOLE} in proxmox-kernel is exploited")
    assert f"'{COMMAND}'" in message
    for doubtful in ([OFFERED[0], kernel(22, fixes=[], unread="timeout")], []):
        node.check(doubtful)
        assert [(row.state, row.closed_as) for row in node.rows(exposures)] == [("unknown", "")]
    node.check(PINNED)
    assert node.shown(HOLE)["pve1"]["state"] == "held"
    node.check(INSTALLED)
    order: Any = SimpleNamespace(agent_id="a1", target="host", guest_id=None)
    node.database.write_now(lambda tx: status_update.after_reboot(tx, order, node.now))
    node.match()
    assert [(row.state, row.closed_as) for row in node.rows(exposures)] == [("not_running", "")]
    assert node.shown(HOLE)["web1"]["state"] == "not_running"  # the old kernel may have started again
    node.check(BOOTED)
    (row,) = node.rows(exposures)
    assert (row.closed_as, row.fixable_at, node.listed(), len(node.messages())) == ("fixed", node.now, [], 1)
    assert all(node.shown(HOLE)[name]["fixed_at"] for name in ("pve1", "web1"))


@pytest.mark.parametrize("is_ordered", [True, False], ids=["maintenance", "outside"])
@pytest.mark.parametrize("kernels", [OFFERED, INSTALLED, PINNED], ids=["offered", "installed", "pinned"])
def test_a_boot_of_the_fixed_kernel_needs_no_check(
    node: Node, kernels: list[KernelChangelog], is_ordered: bool
) -> None:
    node.check(kernels)
    node.now += timedelta(hours=1)
    if is_ordered:
        order: Any = SimpleNamespace(agent_id="a1", target="host", guest_id=None)
        node.database.write_now(lambda tx: status_update.after_reboot(tx, order, node.now))
    matcher = Matcher(node.database, update_supply, lambda: node.now)
    asyncio.run(matcher.run())
    node.boot("6.8.12-22-pve")
    assert node.database.read_now(matcher.is_behind)
    for cve in (HOLE, MINOR[0]):
        shown = node.shown(cve)
        assert [shown[name]["state"] for name in ("pve1", "web1")] == ["not_affected"] * 2
        assert shown["pve1"]["note"] == "Fixed in the running kernel 6.8.12-22."
    node.match()
    assert [(row.closed_as, row.closed_at) for row in node.rows(exposures)] == [("fixed", node.now)]


def test_a_node_without_the_changelog_of_its_kernel_is_unknown(node: Node) -> None:
    node.check([])
    assert [node.shown(HOLE)[name]["state"] for name in ("pve1", "web1")] == ["unknown"] * 2
    node.check(OFFERED)
    node.boot("6.8.12-30-pve")
    node.match()
    assert "booted after the last update check" in node.shown(HOLE)["web1"]["note"]
    assert [(row.state, row.closed_as) for row in node.rows(exposures)] == [("unknown", "")]


def test_the_lists_name_a_changelog_that_cannot_be_read(node: Node, console: TestClient) -> None:
    node.check([kernel(21, "runs boots", fixes=[], unread="no file")])
    assert "running kernel 6.8.12-21 could not be read: no file." in node.http.get("/api/cve-targets").text
    assert "running kernel could not be read on pve1" in words(console.get("/console/cves"))


def test_the_report_says_what_it_does_not_record(node: Node) -> None:
    def summary(query: str) -> Any:
        return node.http.get(f"/api/cve-report?{query}").json()["summary"]

    node.check(OFFERED)
    verdict = summary(f"cve={MINOR[0]}")["verdict"]
    exposed = {name for name, one in node.shown(MINOR[0]).items() if one["state"] == "fix_available"}
    assert exposed >= {"pve1", "web1"}
    assert f"on {len(exposed)} hosts and guests lacks the fix" in verdict
    assert f"'nanny-ops cve show {MINOR[0]}'" in verdict
    assert any(KERNEL_SCOPE in text for text in summary("")["warnings"])
    node.check(BOOTED)
    assert "lacks the fix" not in summary(f"cve={MINOR[0]}")["verdict"]
    assert not any(KERNEL_SCOPE in text for text in summary("")["warnings"])


def test_the_page_of_a_kernel_cve_offers_the_maintenance_of_its_nodes(node: Node, console: TestClient) -> None:
    node.check(OFFERED)
    page, url = console.get(f"/console/cves/{HOLE}").text, "/console/new-maintenance?node=pve1"
    assert ("Fix this CVE" in page, f'class="button primary" href="{url}"' in page) == (False, True)
    node.boot_vm("6.1.70-1")
    assert "Fix this CVE" in console.get(f"/console/cves/{HOLE}").text


def test_a_rollback_is_the_reason_why_the_packages_are_unknown(node: Node) -> None:
    def roll_back(tx: Tx) -> None:
        (row,) = (one.row for one in target.of_teams(tx, [TEAM]) if one.row.name == "web1")
        patch_status_store.put(tx, PatchStatus(row.scope, row.target, TEAM, trouble=UNREAD))

    node.database.write_now(roll_back)
    node.match()
    assert {gap["name"]: gap["why"] for gap in node.http.get("/api/cve-report").json()["gaps"]}["web1"] == UNREAD


def test_a_later_kernel_with_a_silent_changelog_ends_the_record_without_proof(node: Node) -> None:
    node.check(OFFERED)
    node.check([kernel(1, "runs boots", "7.0.0")])
    assert [row.closed_as for row in node.rows(exposures)] == ["not_covered"]
    assert node.shown(HOLE)["pve1"]["state"] == "unknown"


def test_the_fix_for_the_nodes_is_announced_although_a_vm_had_the_cve_before(node: Node) -> None:
    node.boot_vm("6.1.70-1")
    node.check(OFFERED)
    assert ["proxmox-kernel" in text and COMMAND in text for text in node.messages()] == [False, True]


def test_an_old_check_proves_no_fix(node: Node) -> None:
    node.check(BOOTED)
    node.now += timedelta(days=8)
    node.match()
    assert node.database.read_now(lambda tx: node_kernel.findings(tx, [TEAM], HOLE, node.now)) == {}


@pytest.mark.parametrize("kernels", [OFFERED, INSTALLED], ids=["offered", "installed"])
def test_a_patch_for_the_cve_leads_to_the_maintenance(
    node: Node, console: TestClient, kernels: list[KernelChangelog]
) -> None:
    node.check(kernels)
    for cve in (HOLE, MINOR[0]):
        assert COMMAND in node.plan(cve, "lxc", "qemu").text
        for guest in ({}, {"vmid": 100}):
            request = {"agent_id": "a1", "mode": "apply", "cves": [cve]} | guest | BARE
            refused = node.http.post("/api/patches", json=request)
            assert (refused.status_code, COMMAND in refused.text) == (409, True)
    for page in (f"/console/cves/{HOLE}", f"/console/cves/{HOLE}/fix"):
        assert "Plan a maintenance" in words(console.get(page))


def test_the_command_and_the_page_say_fixed(node: Node, console: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    def answer(request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, json=node.http.get(request.url.raw_path.decode()).json())

    def show(cve: str) -> str:
        return " ".join(CliRunner().invoke(cve_command.app, ["show", cve]).output.split())

    transport = httpx.MockTransport(answer)
    monkeypatch.setattr(cve_command, "connect", lambda: Client("http://127.0.0.1", transport=transport))
    node.check(OFFERED)
    assert "pve1 fixed proxmox-kernel 6.8.12-21" in show(OLD_HOLE)
    assert "web1 fix available proxmox-kernel 6.8.12-21 6.8.12-22" in show(HOLE)
    assert f"run '{COMMAND}'." in show(HOLE)
    listed = CliRunner().invoke(cve_command.app, ["list", "--guest", "web1", "--all"])
    assert "'nanny-ops cve list --host pve1 --all'" in listed.output
    assert "pve1 fixed Fixed in the running kernel" in words(console.get(f"/console/cves/{OLD_HOLE}"))


def test_the_lists_are_stored_once_and_deleted_when_unused(node: Node) -> None:
    node.check(INSTALLED)
    order = node.check(OFFERED)
    node.check(OFFERED)
    assert node.http.get(f"/api/patches/{order}").json()["report"]["installed"]["kernels"] == []
    assert (len(node.rows(kernel_sets)), HOLE in str(node.rows(upkeep))) == (2, False)
    node.database.write_now(lambda tx: kernel_set_store.put(tx, BOOTED, node.now + timedelta(days=2)))
    assert (len(node.rows(kernel_sets)), node.shown(MINOR[0])["pve1"]["state"]) == (2, "fix_available")


def test_no_state_claims_more_than_a_changelog_proves() -> None:
    chance = random.Random(1)
    for _ in range(500):
        every = [
            kernel(number, chance.choice(["", "installed"]), fixes=[HOLE] * chance.randrange(2))
            for number in chance.sample(range(1, 30), 4)
        ]
        every[0] = replace(every[0], is_running=True)
        boots = chance.randrange(4)
        every[boots] = replace(every[boots], boots_next=True, is_installed=True)
        state, _, version, _ = Kernels(every[0], every).answer(HOLE)
        fixing = next((one for one in every if one.version == version), None)
        assert (state == "not_affected") == bool(every[0].fixes)
        assert state == "unknown" or (fixing and fixing.fixes)
        assert state != "not_running" or (fixing and fixing.boots_next)
        assert state != "fix_available" or (fixing and not fixing.is_installed)
