"""The sidebar."""

import re

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.console.navigation import ENTRIES, proxmox_url
from tests.support.operator_client import sign_in_as


@pytest.mark.parametrize(
    ("path", "label"), [("/console", "Overview"), ("/console/dry-runs/1", "Tasks"), ("/device", "Agents")]
)
def test_exactly_one_navigation_entry_covers_each_path(path: str, label: str) -> None:
    assert [entry.label for entry in ENTRIES if entry.covers(path)] == [label]


def test_only_an_ip_address_becomes_a_link_to_proxmox_ve() -> None:
    assert proxmox_url("2001:db8::1", "qemu/7") == "https://[2001:db8::1]:8006/#v1:0:=qemu%2F7"
    assert [proxmox_url(text, "qemu/7") for text in ("", "example.org/x?")] == ["", ""]


MAIN = ["Overview", "Tasks", "Reports", "Guests", "Updates", "CVEs", "Schedules", "Holds", "Notifications"]


def menu(console: TestClient, path: str = "/console") -> tuple[list[str], list[str], bool]:
    """Return the entries that are shown, those below More, and whether that is open."""
    page = console.get(path, headers={"Accept": "text/html"}).text
    shown, _, folded = page.partition("</nav>")[0].partition('<details id="more"')
    labels = (re.findall(r"</svg>\s*([^<]+?)\s*</a>", part) for part in (shown, folded))
    return next(labels), next(labels), folded.startswith(" open")


def test_the_menu_shows_nine_entries_and_keeps_all_others_below_more(fleet: TestClient) -> None:
    shown, folded, is_open = menu(sign_in_as(fleet, "viewer", "without-nodes"))
    assert (shown, is_open) == (MAIN, False)
    assert [*shown, *folded] == [entry.label for entry in ENTRIES if entry.role == "viewer"]


def test_a_page_below_more_shows_its_own_entry_and_leaves_the_rest_folded(console: TestClient) -> None:
    shown, folded, is_open = menu(console, "/console/tokens")
    assert shown[-1] == "Tokens"
    assert "Tokens" not in folded
    assert not is_open


def test_an_entry_is_shown_once_it_is_used_by_the_own_team(fleet: TestClient, console: TestClient) -> None:
    assert "Investigations" in menu(console)[1]
    fleet.post("/api/investigations", json={"agent_id": "a1", "issue": "The disk is full"}).raise_for_status()
    assert "Investigations" in menu(console)[0]
    assert menu(sign_in_as(fleet, "viewer", "other"))[0] == MAIN
    assert "Users" in menu(sign_in_as(fleet, "admin"))[0]
