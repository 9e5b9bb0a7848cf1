"""Guests."""

import csv
import re
from datetime import datetime, timedelta
from functools import partial

from fastapi.testclient import TestClient

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.protocol.text.clock import stamp
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as, submit


def test_every_kind_of_guest_has_a_page(console: TestClient) -> None:
    for vmid, words in {
        102: "Start for a dry run",
        103: "destroyed",
        104: "template",
        105: "no agent runs on its node",
        106: "Virtual machine",
        107: "status of this guest is unknown",
    }.items():
        assert words in console.get(f"/console/guests/guest-{vmid}").text


def test_pages_explain_an_agent_that_has_not_reported_yet(
    console: TestClient, fleet: TestClient, now: datetime
) -> None:
    def register(tx: Tx) -> None:
        guest = proxmox_store.guest(tx, "guest-105", agent_store.list_teams(tx))
        assert guest is not None
        agent = Agent("new", guest.team_id, guest.node, "proxmox", "debian", "1", "", "6.8", "linux", [], "active", now)
        agent_store.add(tx, agent)

    fleet.app.state.control.database.write_now(register)
    for path in ("/console/guests/guest-105", "/console/guests/guest-105/downgrade"):
        assert "its first report has not been stored yet" in console.get(path).text, path


def test_security_updates_come_first_and_formulas_stay_text(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "=1+1", "zlib")
    lines = console.get("/console/guests/guest-100/updates.csv").text.splitlines()
    assert lines[1:] == ["zlib,1,2,True,", "'=1+1,1,2,False,"]


def test_the_next_page_keeps_the_filter(console: TestClient) -> None:
    assert (
        'href="/console/guests?tag=web&amp;limit=1&amp;offset=1"' in console.get("/console/guests?tag=web&limit=1").text
    )


def test_another_team_sees_nothing_and_a_viewer_no_buttons(fleet: TestClient) -> None:
    stranger, viewer = sign_in_as(fleet, "operator", "other"), sign_in_as(fleet, "viewer")
    for path in ("guests", "guests/list.csv", "guests/guest-100", "search.json?q=web"):
        assert "web1" in viewer.get(f"/console/{path}").text
        assert "Dry run" not in viewer.get(f"/console/{path}").text
        assert "web1" not in stranger.get(f"/console/{path}").text
    assert submit(viewer, "/console/guests", "/console/dry-runs", guest="guest-100").status_code == 403


def test_updates_are_shown_and_filtered_alike(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "zlib")
    assert console.get("/console/guests").text.count("1 security") == 1
    for query in ("updates=security", "sort=updates&limit=1"):
        page = console.get(f"/console/guests?{query}").text
        assert "1 security" in page
        assert "web2" not in page


def test_the_list_shows_the_last_patch_and_backup(console: TestClient, fleet: TestClient, now: datetime) -> None:
    def last_cells() -> dict[str, list[str]]:
        return {row[1]: row[-2:] for row in csv.reader(console.get("/console/guests/list.csv").text.splitlines())}

    backup = {"backup": {"found": True, "last_at": int(now.timestamp()) - 7200}}
    for key, body in (("guest-100", backup), ("guest-101", {"backup": {"found": False}})):
        fleet.app.state.control.database.write_now(partial(inventory_store.mark_guests, ids=[key], body=body))
    Reporter(fleet).finish(place_patch(fleet), "zlib")
    Reporter(fleet).finish(place_patch(fleet, "apply"), success=False, outcome="script_failed")
    assert last_cells()["web1"] == ["", stamp(now - timedelta(hours=2))], "neither a dry run nor a failure counts"
    Reporter(fleet).finish(place_patch(fleet, "apply"), "zlib")
    assert (last_cells()["web1"][0], last_cells()["web2"]) == (stamp(now), ["", ""])
    rows = dict(re.findall(r'<tr id="guest-(\d+)">(.*?)</tr>', console.get("/console/guests").text, re.DOTALL))
    assert "2 h ago" in rows["100"]
    assert ">none<" in rows["101"]
    assert ">none<" not in rows["102"]


def test_groups_keep_the_order_within_and_count_beyond_the_page(console: TestClient) -> None:
    page = console.get("/console/guests?group=node&sort=name&limit=5").text
    found = re.findall(r'>(pve\d)</a>|(\d guests)</span>|title="[\w ]+ \d+">(\w+)</a>', page)
    assert ["".join(groups) for groups in found] == [
        "pve1",
        "4 guests",
        "base",
        "db1",
        "vm1",
        "web1",
        "pve2",
        "3 guests",
        "alp",
    ]


def test_a_guest_links_to_proxmox_ve(console: TestClient, fleet: TestClient, now: datetime) -> None:
    assert "Open in Proxmox VE" not in console.get("/console/guests/guest-100").text, "the address is unknown"
    Reporter(fleet).report(now, 1)
    page = console.get(console.get("/console/search.json?q=1000").json()[0]["url"]).text
    assert 'href="https://192.0.2.1:8006/#v1:0:=lxc%2F1000"' in page
