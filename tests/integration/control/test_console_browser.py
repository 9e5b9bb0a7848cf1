"""The console in Chromium: many guests, hostile texts, two people, many tabs, the keyboard, a restart."""

from collections.abc import Iterator

import httpx
import pytest
from playwright.sync_api import Page, expect

from nanny_ops.control.findings import tracking
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import PASSWORD, STRANGER, Server, email, enrol_by, make_server, sign_in
from tests.support import run_tasks
from tests.support.console import PHONE, SCREENSHOTS, WIDE, OpenConsole, check_page, crawl, fits, violations
from tests.support.console_pages import PAGES
from tests.support.console_site import HOSTILE, MARKUP, Reporter

#: Pages that the test of hostile texts has no object for, and those that show no such text.
NOT_FILLED = {
    "/console/chat/runs/{run_id}",
    "/console/cves/{cve_id}",
    "/console/cves/{cve_id}/fix",
    "/console/downgrades/{order_id}",
    "/console/maintenances/{order_id}",
    "/console/playbook-runs/{run_id}",
    "/console/snapshots/{snapshot_id}/rollback",
}
WITHOUT_TEXTS = {
    "/device",
    "/console/maintenances",
    "/console/updates/installed",
    "/console/manual",
    "/console/manual/{name:path}",
    *(
        f"/console/{name}"
        for name in (
            "account",
            "cve-report",
            "cves",
            "join",
            "new-schedule",
            "new-window",
            "notifications",
            "notifications/new",
            "notifications/{target}",
            "playbooks",
            "playbooks/{name}",
            "search",
            "settings",
        )
    ),
}


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A control plane with 2,500 guests."""
    server = make_server(tmp_path_factory.mktemp("console") / "data")
    server.start()
    try:
        with sign_in(server, "admin") as admin, enrol_by(server, admin, "pve1").client as agent:
            Reporter(agent).report(now(), 2500)
        yield server
    finally:
        server.stop()


@pytest.fixture
def api(plane: Server) -> Iterator[httpx.Client]:
    with sign_in(plane, "operator") as client:
        yield client


def open_guest(page: Page, vmid: int) -> None:
    page.goto(page.request.get(f"/console/search.json?q={vmid}").json()[0]["url"])
    expect(page.locator("#connection")).to_have_text("Live")


def hold(api: httpx.Client, package: str) -> None:
    api.post("/api/package-exceptions", json={"package": package, "reason": "test"}).raise_for_status()


def test_a_selection_survives_typing_another_name(plane: Server, open_console: OpenConsole) -> None:
    page = open_console(plane.url)
    page.goto("/console/guests")
    expect(page.locator("#count")).to_have_text("2,500 guests")
    assert 0 < page.evaluate("() => performance.getEntries().reduce((n, e) => n + (e.transferSize ?? 0), 0)") < 150_000
    for name in ("app-3499", "app-2222"):
        page.get_by_label("Find").fill(name)
        expect(page.locator("tbody th a")).to_have_text([name])
        page.get_by_label(f"Select {name}").check()
    page.get_by_role("button", name="Dry run for selected").click()
    expect(page.locator("#targets tbody th")).to_have_text(["app-2222", "app-3499"])


def test_guests_are_grouped_and_orders_exported(plane: Server, open_console: OpenConsole) -> None:
    page = open_console(plane.url)
    page.goto("/console/guests?q=app-100")
    page.get_by_label("Group by node").check()
    expect(page.locator("tr.group")).to_contain_text("10 guests")
    page.get_by_label("Select app-1009").check()
    check_page(page, "guests-grouped")
    page.get_by_role("button", name="Dry run for selected").click()
    expect(page.locator("h1")).to_have_text("Dry run of 1 guest")
    expect(page.locator("#connection")).to_have_text("Live")
    page.keyboard.press("Control+k")
    page.keyboard.type("export tasks\n")
    page.get_by_label("To", exact=True).fill("2020-01-01")
    expect(page.get_by_text("No tasks.")).to_be_visible()
    page.get_by_label("To", exact=True).fill("2999-01-01")
    expect(page.locator("#orders")).to_contain_text("app-1009")
    check_page(page, "orders-filtered")
    with page.expect_download() as download:
        page.get_by_role("link", name="Download CSV").click()
    assert ",Dry run,lxc:1009,app-1009,pve1," in download.value.path().read_text()
    page.get_by_role("link", name="Manual").click()
    expect(page.locator("h2#glossary")).to_be_in_viewport()
    page.goto("/console/manual/patching")
    check_page(page, "manual")


def test_a_question_in_the_palette_opens_a_section_of_the_manual(plane: Server, open_console: OpenConsole) -> None:
    page = open_console(plane.url)
    page.goto("/console/search?q=How+do+I+add+a+node%3F")
    expect(page.locator(".snippet").first).to_be_visible()
    check_page(page, "manual-search")
    page.keyboard.press("Control+k")
    page.get_by_role("combobox", name="Go to").fill("How do I add a node?")
    hit = page.get_by_role("option", name="Add a node Manual: Install")
    expect(hit.locator(".snippet")).to_be_visible()
    page.screenshot(path=SCREENSHOTS / "palette-manual.png")
    assert violations(page) == []
    hit.click()
    expect(page.locator("#add-a-node")).to_be_in_viewport()


def test_console_can_be_used_with_the_keyboard_alone(plane: Server, open_console: OpenConsole) -> None:
    page = open_console(plane.url)
    page.goto("/console/guests?limit=3")
    page.keyboard.press("Tab")
    expect(page.get_by_text("Skip to content")).to_be_focused()
    page.get_by_label("Select app-1000").press("ArrowDown")
    page.keyboard.press("Space")
    expect(page.get_by_label("Select app-1001")).to_be_checked()
    page.keyboard.press("Control+k")
    page.keyboard.type("app-317")
    expect(page.locator("[role=option]").first).to_contain_text("app-3170")
    page.screenshot(path=SCREENSHOTS / "palette.png")
    assert violations(page) == []
    page.keyboard.press("ArrowDown")
    with page.expect_navigation():
        page.keyboard.press("Enter")
    expect(page.locator("h1")).to_have_text("app-3171")
    page.keyboard.press("Control+k")
    page.keyboard.type("dark\n")
    expect(page.locator("html")).to_have_attribute("data-theme", "dark")


def test_a_change_reaches_a_colleague_without_disturbing_them(plane: Server, open_console: OpenConsole) -> None:
    first, second = open_console(plane.url), open_console(plane.url, email("operator"))
    for page, package in ((first, "nginx"), (second, "half typ")):
        open_guest(page, 1005)
        page.get_by_text("Hold a package").click()
        page.get_by_label("Package", exact=True).fill(package)
    first.get_by_label("Reason").fill("vendor")
    first.get_by_role("button", name="Hold").click()
    expect(second.locator("#holds")).to_contain_text("nginx")
    expect(second.get_by_label("Package", exact=True)).to_have_value("half typ")
    expect(second.get_by_label("Package", exact=True)).to_be_focused()


def test_more_tabs_than_connections_all_stay_live(plane: Server, api: httpx.Client, open_console: OpenConsole) -> None:
    context = open_console(plane.url).context
    tabs = [context.new_page() for _ in range(7)]
    for tab in tabs:
        open_guest(tab, 1006)
    tabs.pop(0).close()
    hold(api, "containerd")
    for tab in tabs:
        expect(tab.locator("#holds")).to_contain_text("containerd")


def test_a_page_says_when_it_is_offline_and_catches_up(
    plane: Server, api: httpx.Client, open_console: OpenConsole
) -> None:
    pages = [open_console(plane.url), open_console(plane.url)]
    pages[1].add_init_script("delete window.SharedWorker")
    for page in pages:
        open_guest(page, 1007)
    plane.stop()
    try:
        for page in pages:
            expect(page.locator("#connection")).to_have_text("Offline")
    finally:
        plane.start()
    hold(api, "postfix")
    for page in pages:
        expect(page.locator("#holds")).to_contain_text("postfix")
        expect(page.locator("#connection")).to_have_text("Live")


def test_signing_out_on_a_phone_empties_the_other_tab(plane: Server, open_console: OpenConsole) -> None:
    other = open_console(plane.url)
    open_guest(other, 1008)
    page = other.context.new_page()
    page.set_viewport_size(PHONE)
    page.goto("/console/search")
    page.get_by_label("Menu", exact=True).click()
    expect(page.get_by_label("Main").get_by_text("Storage")).to_be_hidden()
    page.get_by_label("Main").get_by_text("More").press("Enter")
    with page.expect_navigation():
        page.get_by_label("Main").get_by_text("Storage").click()
    page.get_by_label("Account menu").click()
    page.get_by_role("button", name="Sign out").click()
    expect(other.locator("h1")).to_have_text("Sign in")


def fill_fleet(api: httpx.Client, reporter: Reporter, agent_id: str) -> list[str]:
    """Report and order with hostile texts; return pages that differ from the first that a link leads to."""
    name = HOSTILE[:255]
    reporter.report(now(), 2, HOSTILE, quorate=0)
    dry_run, tasks = run_tasks.start(api, run_tasks.DRY_RUN, 2)
    good, bad = (task["id"] for task in tasks)
    report = {"left": [{"name": name, "why": name[:64]}], "steps": [{"name": name[:64], "started_at": "x"}]}
    rows = [f"{package} {'9' * 200} amd64 - - - {name}" for package in ("openssl", "openssl" + name.replace(" ", ""))]
    report["installed"] = {"digest": "d", "count": len(rows), "rows": rows}
    reporter.finish(good, name, output=HOSTILE, report=report | {"system": {"id": name, "name": name}})
    reporter.finish(bad, success=False, outcome="script_failed", reason=HOSTILE[:4096])
    api.post("/api/investigations", json={"agent_id": agent_id, "issue": HOSTILE[:2000]}).raise_for_status()
    return [
        *(f"/console/orders/{key}" for key in (good, bad)),
        f"/console/dry-runs/{dry_run}",
        "/console/updates/installed?name=openssl*",
    ]


def fill_definitions(api: httpx.Client) -> None:
    """Put hostile texts into what people define."""
    text, name = HOSTILE[:255], "a" + MARKUP.replace("/", "").replace("\u202e", "")[:63]
    terms = {"policy": {"mode": "apply"}, "select": {"kinds": ["lxc"]}, "exclude": {"tags": [text[1:]]}, "approvers": 1}
    for noun, body in {
        "package-exceptions": {"package": "nginx", "reason": text},
        "windows": {"name": name, "at": "2045-01-07T08:00", "duration_seconds": 60},
        "schedules": {"name": name, "description": text, "window": name, **terms},
        "rollouts": {"name": name, "rings": [{"name": name, "percent": 50}], **terms},
        "scripts": {"name": "mine", "description": text, "content": f"#!/bin/sh\n# {HOSTILE}\n"},
        "notifications": {"name": "hook", "url": f"{api.base_url}/nothing", "enabled": False},
        "tokens": {"name": name, "scopes": ["read"]},
        "users": {
            "email": "a@example.com",
            "name": name,
            "role": "viewer",
            "password": PASSWORD,
            "team_id": "team-other",
        },
    }.items():
        answer = api.post(f"/api/{noun}", json=body)
        assert answer.is_success, answer.text


def flaws(page: Page, path: str) -> Iterator[str]:
    """Yield what hostile texts have done to a page."""
    if "&lt;img id=injected" not in page.goto(path).text():
        yield "the text cannot be read without JavaScript"
    if "\u202e" in page.locator("main").inner_text():
        yield "it reverses its neighbors"
    if page.evaluate("() => 'ran' in window || 'injected' in window"):
        yield "it became markup"
    for size in (PHONE, WIDE):
        page.set_viewport_size(size)
        if not fits(page):
            yield f"wider than {size['width']}"


def test_hostile_texts_change_no_page_even_without_the_csp(plane: Server, open_console: OpenConsole) -> None:
    with sign_in(plane, "admin") as admin:
        user = admin.get("/api/users", params={"email": email(STRANGER)}).json()["items"][0]
        admin.patch(f"/api/users/{user['id']}", json={"role": "admin", "team_id": "team-other"}).raise_for_status()
    with sign_in(plane, STRANGER) as api, (agent := enrol_by(plane, api, HOSTILE[:255])).client:
        more = fill_fleet(api, Reporter(agent.client, HOSTILE[:255], MARKUP), agent.id)
        fill_definitions(api)
        guest_id = api.get("/api/proxmox/guests").json()["items"][0]["id"]
    # The guest's backups are unknown, so the checks leave this finding open.
    seen = tracking.Sighting("no_backup", agent.id, guest_id, HOSTILE[:255], "/console/guests", HOSTILE[:400])
    plane.in_store(lambda tx: tracking.record(tx, "team-other", [seen], now()))
    page = open_console(plane.url, email(STRANGER), bypass_csp=True)
    found = crawl(page)
    dry_run = next(path for path in more if "/dry-runs/" in path)  # only the pages of its tasks lead to it
    found.setdefault("/console/dry-runs/{rollout_id}", dry_run)
    paths = [*(path for route, path in found.items() if route not in WITHOUT_TEXTS), *more]
    unreached = {route.path for route in PAGES} - found.keys() - NOT_FILLED
    assert [*unreached, *(f"{path}: {flaw}" for path in paths for flaw in flaws(page, path))] == []
    page.keyboard.press("Control+k")
    page.keyboard.type("img")
    expect(page.locator("[role=option]").first).to_contain_text("<img id=injected")
