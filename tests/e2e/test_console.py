"""The tasks of an admin in Chromium, on the demo's fleet with its real agents and containers."""

import hashlib
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from playwright.sync_api import Page, expect

from nanny_ops.control.scripts.signing import Signer
from nanny_ops.lab.demo.stage import EMAIL
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.images.deb import Deb
from nanny_ops.protocol.signature import script_message
from nanny_ops.protocol.text.clock import now
from tests.fakes.model import resolution, serve_model
from tests.integration.control.conftest import PASSWORD
from tests.support import run_tasks
from tests.support.console import CHECKED, OpenConsole, check_page, confirm, crawl, sign_in, violations
from tests.support.console_demo import Demo, running
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
#: Its installation waits for a file, so that a test can look at a patch while it runs.
GATED = Deb(
    "nanny-demo-web",
    "1.2-1",
    scripts={"postinst": "#!/bin/sh\necho '<b>migrating</b>'\nuntil [ -e /srv/go ]; do sleep 0.2; done\n"},
)
MARKUP = "<img src=x onerror=x()>\"'"
NOTE = """
- name: Note
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Write a note
      ansible.builtin.copy: {content: "{{ count }}", dest: "{{ where }}", mode: "0600"}
"""
NOTE_META = "argument_specs: {Note: {options: {count: {type: int}, where: {type: path, required: true}}}}"


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Demo]:
    """The demo, with a model that proposes a patch, and without the daily check for updates."""
    if missing := lxc.missing():
        pytest.skip(" ".join(missing))
    playbooks = tmp_path_factory.mktemp("playbooks")
    (playbooks / "note.yml").write_text(NOTE)
    (playbooks / "note.meta.yml").write_text(NOTE_META)
    with serve_model(resolution(actions=[{"action": "patch"}])) as model:
        settings = {"NANNY_LLM_PROVIDER": "openai", "NANNY_LLM_BASE_URL": model.url, "NANNY_LLM_MODEL": "scripted"}
        settings |= {"NANNY_RATE_LIMITS": "off", "NANNY_SURVEY_HOURS": "0", "NANNY_PLAYBOOK_DIR": str(playbooks)}
        with running(tmp_path_factory.mktemp("demo"), settings) as started:
            yield started


@pytest.fixture
def page(demo: Demo, open_console: OpenConsole) -> Page:
    return open_console(demo.stage.url, EMAIL, demo.stage.password)


def press(page: Page, name: str, role: str = "button") -> None:
    with page.expect_navigation():
        page.get_by_role(role, name=name, exact=True).first.click()


def open_guest(page: Page, name: str) -> None:
    page.goto("/console/guests")
    press(page, name, "link")


def installed(demo: Demo, vmid: int) -> dict[str, str]:
    status = (demo.lab.guest(vmid).rootfs / "var/lib/dpkg/status").read_text()
    return dict(re.findall(r"^Package: (nanny-demo-\w+)$.*?^Version: (\S+)", status, re.DOTALL | re.MULTILINE))


def test_console_signs_in_and_approves_a_device_enrollment(demo: Demo, open_console: OpenConsole) -> None:
    http, page = demo.stage.http, open_console(demo.stage.url, "")
    codes = http.post("/api/auth", json={"action": "device-auth-start", "hostname": "pve4"}).json()
    page.goto("/device")
    sign_in(page, EMAIL, "not the password")
    expect(page.get_by_role("alert")).to_be_visible()
    check_page(page, "sign-in")
    sign_in(page, EMAIL, demo.stage.password)
    page.get_by_label("Code").fill(codes["user_code"].lower())
    press(page, "Continue")
    expect(page.locator(".facts")).to_contain_text("pve4")
    check_page(page, "device")
    press(page, "Allow")
    claim = {"action": "register", "device_code": codes["device_code"], "hostname": "pve4"}
    http.post("/api/auth", json=claim).raise_for_status()
    press(page, "pve4", "link")  # appears without a reload
    check_page(page, "agent")
    press(page, "Revoke")
    confirm(page)
    expect(page.locator("#agent-status")).to_contain_text("revoked")


def test_overview_lists_guests_with_security_or_unknown_updates(demo: Demo, page: Page) -> None:
    rows = [row for row in demo.stage.http.get("/api/upkeep").json()["items"] if row["vmid"]]
    page.goto("/")
    exposed = {row["name"] for row in rows if row["security"]}
    assert exposed
    assert set(page.locator("#security tbody a").all_inner_texts()) == exposed
    check_page(page, "overview")
    unknown = {row["name"] for row in rows if row["state"] == "unknown" and not row["kept_by"]}
    press(page, f"Updates unknown for {len(unknown)} guests", "link")
    assert set(page.locator("tbody th a").all_inner_texts()) == unknown


def test_guest_filters_are_kept_in_a_shareable_url(demo: Demo, page: Page, open_console: OpenConsole) -> None:
    page.goto("/console/guests")
    check_page(page, "guests")
    for label, value, names in (
        ("Cluster", "labcluster", None),
        ("Distribution", "debian", None),
        ("Node", "pve2", ["db1", "queue1", "build1", "db-vm1"]),
        ("Status", "running", ["db1", "db-vm1"]),
        ("Tag", "queue", []),
    ):
        page.get_by_label(label, exact=True).select_option(value)
        expect(page).to_have_url(re.compile(f"{label.lower()}={value}"))
        if names is not None:
            expect(page.locator("tbody th a")).to_have_text(names)
    press(page, "Clear filter", "link")
    page.get_by_label("Find").press_sequentially("web")
    expect(page.locator("tbody th a")).to_have_text(["web1", "web-vm1"])
    page.get_by_label("Updates", exact=True).select_option("unknown")
    expect(page.locator("tbody th a")).to_have_text(["web-vm1"])
    with page.expect_download() as download:
        page.get_by_role("link", name="Download CSV").click()
    assert [line.split(",")[1] for line in Path(download.value.path()).read_text().splitlines()] == ["name", "web-vm1"]
    colleague = open_console(demo.stage.url, "", java_script_enabled=False)
    colleague.goto(page.url)
    sign_in(colleague, EMAIL, demo.stage.password)
    expect(colleague.locator("tbody th a")).to_have_text(["web-vm1"])
    colleague.get_by_label("Find").fill("mail")
    press(colleague, "Filter")
    expect(colleague.locator("tbody th a")).to_have_text(["mail-vm1"])


def test_review_a_dry_run_and_watch_the_patch(demo: Demo, page: Page) -> None:
    demo.lab.repository(101).add(GATED)
    before = installed(demo, 101)
    page.goto("/console/guests")
    for name in ("web1", "mail1", "queue1"):
        page.get_by_label(f"Select {name}").check()
    press(page, "Dry run for selected")
    expect(page.locator("#skipped")).to_contain_text("queue1")
    page.get_by_label("Exclude nanny-demo-conf").check()
    press(page, "Patch as shown")
    confirm(page)
    expect(page.get_by_role("alert")).to_contain_text("Repeat the dry run")
    press(page, "Repeat dry run")
    expect(page.locator("#left")).to_contain_text("nanny-demo-conf")
    check_page(page, "dry-run")
    assert installed(demo, 101) == before
    press(page, "Patch as shown")
    confirm(page)
    patches = {"mode": "apply", "vmid": 101}
    (patch,) = until(lambda: demo.stage.http.get("/api/patches", params=patches).json()["items"], "the patch of web1")
    page.goto(f"/console/orders/{patch['id']}")
    expect(page.locator("#stdout")).to_contain_text("<b>migrating</b>")
    expect(page.get_by_role("list", name="Steps")).to_contain_text("running")
    assert 0 < float(page.get_by_role("progressbar").get_attribute("value")) < 1
    check_page(page, "patch-running")
    (demo.lab.guest(101).rootfs / "srv/go").touch()
    expect(page.locator("#order-status")).to_contain_text("completed")
    changed = {name for name, version in installed(demo, 101).items() if version != before[name]}
    assert set(page.locator("#packages tbody th").all_inner_texts()) == changed == set(before) - {"nanny-demo-conf"}
    expect(page.locator("#left")).to_contain_text("Excluded in the task")
    check_page(page, "order")
    open_guest(page, "web1")
    expect(page.locator("#snapshots")).to_contain_text("before a patch")


def test_cancel_a_running_order(demo: Demo, page: Page) -> None:
    http = demo.stage.http
    script = http.post("/api/scripts", json={"name": "slow", "content": "#!/bin/sh\necho waiting\nsleep 500\n"}).json()
    request = {"policy": {"mode": "dry-run", "script_id": script["id"]}, "select": {"vmids": [101]}}
    _, (task,) = run_tasks.start(http, request)
    page.goto(f"/console/orders/{task['id']}")
    expect(page.locator("#stdout")).to_contain_text("waiting")
    press(page, "Cancel task")
    confirm(page)
    expect(page.locator("#order-status")).to_contain_text("cancelled")
    until(lambda: not http.get(f"/api/orders/{task['id']}").json()["holds_until"], "the script's end")


def test_guest_and_node_pages_show_updates_usage_and_storage(page: Page) -> None:
    open_guest(page, "cache1")
    expect(page.locator("#updates tbody tr").first).to_contain_text("security")
    expect(page.locator("#summary header time")).to_be_visible()
    expect(page.locator("#history")).to_contain_text("Dry run")
    expect(page.get_by_role("img", name="Memory usage")).to_be_visible()
    page.get_by_text("Hold a package").click()
    page.get_by_label("Package", exact=True).fill("nanny-demo-lib")
    page.get_by_label("Reason").fill("2.5 breaks the cache")
    press(page, "Hold")
    expect(page.locator("#updates")).to_contain_text("held")
    page.get_by_text("Figures as a table").click()
    expect(page.get_by_role("group", name="Usage figures")).to_contain_text("MiB used")
    check_page(page, "guest")
    press(page, "pve1", "link")
    expect(page.locator("#storage")).to_contain_text("local")
    check_page(page, "node")


def test_investigation_proposal_is_approved_and_patches_the_guest(demo: Demo, page: Page) -> None:
    open_guest(page, "db1")
    press(page, "Investigate")
    expect(page.locator("#step-1")).to_be_visible()
    expect(page.locator("#proposals")).to_contain_text("Install all updates", timeout=240_000)
    expect(page.locator("[id^=cause-]", has_text="/srv/data").first).to_contain_text("Evidence")
    page.locator("#step-1 summary").first.click()
    check_page(page, "investigation")
    assert installed(demo, 102)["nanny-demo-web"] != "1.1-1"
    press(page, "Approve")
    confirm(page)
    page.get_by_role("link", name="Open task").click(timeout=240_000)
    expect(page.locator("#packages")).to_contain_text("nanny-demo-web")
    assert installed(demo, 102)["nanny-demo-web"] == "1.1-1"


def test_a_guest_without_snapshots_is_patched_after_a_backup(demo: Demo, page: Page) -> None:
    demo.lab.cluster.update(107, mp0="/srv/data,mp=/data")
    open_guest(page, "proxy1")
    press(page, "Patch…", "link")
    press(page, "Patch proxy1 now")
    expect(page.locator("#packages")).to_contain_text("nanny-demo-tls", timeout=240_000)
    path = f"/api/rollouts/{demo.stage.http.get('/api/rollouts?name=proxy1').json()['items'][0]['id']}"
    until(lambda: demo.stage.http.get(path).json()["finished_at"], "the end of the patch")
    demo.lab.cluster.update(107, mp0=None)
    (target,) = demo.stage.http.get(f"{path}/targets").json()["items"]
    order = demo.stage.http.get(f"/api/patches/{target['orders']['patch']}").json()
    report = order["report"]
    assert (target["state"], report["protection"]["kind"]) == ("succeeded", "backup"), target
    assert {probe["name"] for probe in report["probes"]} == {"services"}
    assert order["backup_storage"] == "local"
    assert order["package_count"] > 0


def test_add_a_schedule_without_javascript(demo: Demo, open_console: OpenConsole) -> None:
    page = open_console(demo.stage.url, EMAIL, demo.stage.password, java_script_enabled=False)
    page.goto("/console/schedules")
    press(page, "Add a schedule", "link")
    page.get_by_text("Select by tag, name, pool or node").click()
    page.get_by_label("Type").select_option("qemu")
    page.get_by_text("Packages, images and applications").click()
    page.get_by_label("Action").select_option("dry-run")
    submit(page, "Preview", {"Name": "machines", "Tags": "web", "Start": f"{(now().hour + 12) % 24:02}:00"})
    expect(page.locator("#preview")).to_contain_text("web-vm1")
    press(page, "Add schedule")
    expect(page.locator("#schedule")).to_contain_text("Virtual machines with the tag web")
    press(page, "Delete")
    confirm(page)
    expect(page.locator("#schedules tbody th a")).to_have_text(["containers"])


def test_see_the_calendar_and_steer_a_rollout(page: Page) -> None:
    page.goto("/console/schedules")
    expect(page.locator("#calendar")).to_be_visible()
    expect(page.locator("#schedules")).to_contain_text("containers")
    check_page(page, "calendar")
    press(page, "Overview", "link")
    press(page, "Rollout security-updates is awaiting approval", "link")
    press(page, "Review plan", "link")
    expect(page.locator("main")).to_contain_text("nanny-demo-tls")
    press(page, "Approve this plan")
    if page.get_by_role("button", name="Approve this plan").count():  # earlier patches have changed the plan
        press(page, "Approve this plan")
    expect(page.locator("#rollout-state")).to_contain_text("baking")
    press(page, "Pause")
    expect(page.locator("#rings [aria-current]")).to_contain_text("paused")
    check_page(page, "rings")
    press(page, "Halt")
    press(page, "Overview", "link")
    expect(page.locator("#attention")).to_contain_text("Rollout security-updates is halted")


@pytest.fixture
def second_team(demo: Demo) -> Iterator[None]:
    """Make forms ask for the team."""
    made = demo.stage.http.post("/api/teams", json={"name": "second"}).raise_for_status().json()
    yield
    demo.stage.http.delete(f"/api/teams/{made['id']}").raise_for_status()


def submit(page: Page, button: str, fields: dict[str, str] | None = None) -> None:
    for label, value in (fields or {}).items():
        page.get_by_label(label, exact=True).fill(value)
    if page.get_by_role("option", name="Choose…").count():
        for team in page.get_by_label("Team", exact=True).all():
            team.select_option(label="default")
    press(page, button)


@pytest.mark.usefixtures("second_team")
def test_users_are_managed_in_the_console_and_audited(demo: Demo, page: Page, open_console: OpenConsole) -> None:
    page.goto("/console/users")
    submit(page, "Add user", {"E-mail": EMAIL, "Name": MARKUP, "Password": PASSWORD})
    expect(page.get_by_role("alert")).to_contain_text("already")
    submit(page, "Add user", {"E-mail": "new@example.com", "Password": PASSWORD})
    expect(page.get_by_role("row", name="new@example.com")).to_contain_text(MARKUP)
    check_page(page, "users")
    press(page, "new@example.com", "link")
    page.get_by_label("Role", exact=True).select_option("operator")
    submit(page, "Set role")
    confirm(page)

    theirs = open_console(demo.stage.url, "new@example.com")
    theirs.goto("/console/account")
    submit(
        theirs,
        "Change password",
        {"Current password": PASSWORD, "New password": "another phrase", "Confirm password": "another phrase"},
    )
    expect(theirs.get_by_role("main")).to_contain_text(re.compile("Password changed.*operator in default", re.DOTALL))
    submit(page, "Disable")
    confirm(page)
    assert theirs.request.get("/api/auth/me").status == 403
    submit(page, "Delete")
    confirm(page)

    page.goto("/console/audit")
    check_page(page, "audit")
    submit(page, "Filter", {"Actor": EMAIL, "Action": "user.remove"})
    expect(page.locator("#entries tbody tr")).to_have_text([re.compile("new@example")])


@pytest.mark.usefixtures("second_team")
def test_token_is_created_shown_once_and_revoked_in_the_console(demo: Demo, page: Page) -> None:
    page.goto("/console/tokens")
    submit(page, "Create token", {"Name": MARKUP})
    secret = page.get_by_label("Secret").input_value()
    assert demo.stage.http.get("/api/auth/me", headers={"Authorization": f"Bearer {secret}"}).status_code == 200
    press(page, "Done", "link")
    assert secret not in page.content()
    check_page(page, "tokens")
    submit(page, "Revoke")
    confirm(page)
    assert demo.stage.http.get("/api/auth/me", headers={"Authorization": f"Bearer {secret}"}).status_code == 401


@pytest.mark.usefixtures("second_team")
def test_script_is_added_and_signed_in_the_console(page: Page) -> None:
    key, content = Signer(Ed25519PrivateKey.generate()), f"#!/bin/sh\n# {MARKUP}\n"
    page.goto("/console/scripts")
    submit(page, "Add key", {"Key name": "safe", "Public key": f"{key.key_id} {key.public_key}"})
    check_page(page, "scripts")
    submit(page, "Add script", {"Script name": "mine", "Or its content": content})
    expect(page.get_by_label("Content of the script")).to_have_text(content)
    submit(page, "Add for safe", {"Or paste a signature": key.sign(b"something else")})
    expect(page.get_by_role("alert")).to_be_visible()
    check_page(page, "script")
    message = script_message(
        page.locator("#version code").first.inner_text(), hashlib.sha256(content.encode()).hexdigest()
    )
    submit(page, "Add for safe", {"Or paste a signature": key.sign(message)})
    expect(page.locator("#version")).to_contain_text("safe")
    page.goto("/console/scripts")
    submit(page, "Retire")
    confirm(page)
    expect(page.get_by_role("row", name="mine")).not_to_contain_text("safe")


def test_a_playbook_is_checked_and_then_run(page: Page, tmp_path: Path) -> None:
    page.goto("/console/playbooks")
    press(page, "note", "link")
    submit(page, "Check", {"count": "many", "where": str(tmp_path / "note")})
    expect(page.get_by_role("alert")).to_contain_text("whole number")
    check_page(page, "playbook")
    submit(page, "Check", {"count": "3"})
    expect(page.get_by_role("button", name="Run as checked")).to_be_visible()
    assert not (tmp_path / "note").exists()
    submit(page, "Run as checked")
    confirm(page)
    expect(page.locator("#summary .badge")).to_have_text("ok")
    expect(page.get_by_role("row", name="Write a note")).to_contain_text("changed")
    assert (tmp_path / "note").read_text() == "3"
    check_page(page, "playbook-run")


def test_forms_neither_repeat_nor_lose_an_entry(demo: Demo, page: Page) -> None:
    http = demo.stage.http
    page.goto("/console/tokens")
    submit(page, "Create token", {"Name": "reloaded"})
    page.reload()
    expect(page.get_by_role("alert")).to_contain_text("already sent")
    assert [row["name"] for row in http.get("/api/tokens").json()["items"]].count("reloaded") == 1

    body = {"name": "kept", "cron": "sun 05:00", "duration_seconds": 3600}
    team_id = http.get("/api/agents").json()["items"][0]["team_id"]
    http.post("/api/windows", json=body | {"team_id": team_id}).raise_for_status()
    page.goto("/console/windows/kept")
    http.put("/api/windows/kept", json=body | {"duration_seconds": 7200}).raise_for_status()
    press(page, "Save window")
    expect(page.get_by_role("alert")).to_contain_text("changed after you opened this form")
    page.reload()
    expect(page.get_by_label("Length")).to_have_value("2h")
    press(page, "Delete")
    confirm(page)
    check_page(page, "undo")
    press(page, "Undo")
    assert http.delete("/api/windows/kept").is_success


def test_the_demo_shows_a_join_command(page: Page) -> None:
    page.goto("/console/join")
    press(page, "Show the join command")
    expect(page.locator("#join-line")).to_contain_text("/api/join/script")


def test_a_colleague_sees_a_changed_setting(demo: Demo, page: Page, open_console: OpenConsole) -> None:
    colleague = open_console(demo.stage.url, EMAIL, demo.stage.password)
    limit = "Patches at a time per node"
    colleague.goto("/console/settings")
    page.goto("/console/settings")
    expect(page.get_by_label("Check for updates every")).to_be_disabled()
    submit(page, "Save patching", {limit: "0"})
    expect(page.get_by_label(limit)).to_have_attribute("aria-invalid", "true")
    submit(page, "Save patching", {limit: "2"})
    assert [
        row["value"] for row in demo.stage.http.get("/api/settings").json() if row["name"] == "patch_node_limit"
    ] == [2]
    expect(colleague.get_by_label(limit)).to_have_value("2")
    submit(page, "Switch off")
    assert page.request.get("/api/llm-cache/stats").json()["cache_enabled"] is False
    check_page(page, "settings")


def test_all_other_pages_are_accessible(page: Page) -> None:
    for route, path in crawl(page).items():
        if route not in CHECKED:
            page.goto(path)
            assert violations(page) == [], path
