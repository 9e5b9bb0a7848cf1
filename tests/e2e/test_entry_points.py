"""Each way to patch, without any option, meets an update that leaves a blank page, and ends with a working guest.

Control plane, agent, health check and clients are real; Proxmox VE and its guests are the demo's simulation.
``tests/conventions/test_entry_points.py`` fails for a new way that is missing here.
"""

import asyncio
import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
from mcp import Client as McpClient
from mcp import StdioServerParameters

from nanny_ops.client import Client
from nanny_ops.errors import NannyError
from nanny_ops.lab.demo import demo_cve
from nanny_ops.lab.demo.demo_guests import DB, WEB
from nanny_ops.lab.demo.stage import EMAIL, PROGRAMS, TIMEOUT
from nanny_ops.lab.guests.simulated import Package
from nanny_ops.protocol.operation import ENDED
from tests.e2e.blank_page import CONTENT, GUILTY, Site, ansible, open_site
from tests.support.form_fields import press

NAME, VERSION, CVE = "web1", "1.2-1", "CVE-2099-0100"
CLOSED, PAUSED = "may be interrupted only in its maintenance window", "All changes are paused"
Way = Callable[[Site], object]
#: Each way, with the routes, modules, playbooks and source files that it stands for.
WAYS: dict[Way, tuple[str, ...]] = {}


def way(*covered: str) -> Callable[[Way], Way]:
    def register(start: Way) -> Way:
        WAYS[start] = covered
        return start

    return register


@contextmanager
def site_with_update(home: Path) -> Iterator[Site]:
    with open_site(home) as made:
        made.lab.power.simulated(DB).write_packages([])
        made.lab.power.simulated(WEB).write_packages([Package(GUILTY, "1.0-1", VERSION, security=True)])
        yield made


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with site_with_update(tmp_path) as made:
        yield made


@pytest.fixture(scope="module", params=[CLOSED, PAUSED], ids=["window", "pause"])
def restricted(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Site, str]]:
    """A site in which the guest may not be interrupted, and the reason. All ways share it, since none may change it."""
    with site_with_update(tmp_path_factory.mktemp("home")) as made:
        if request.param == CLOSED:
            window = {"name": "own", "cron": "0 4 29 2 *", "duration_seconds": 3600, "guest_ids": [guest_id(made)]}
            made.stage.post("/api/windows", window)
        else:
            made.stage.http.put("/api/pause").raise_for_status()
        yield made, request.param


def cli(site: Site, line: str) -> tuple[int, str]:
    return site.run(f". ~/.nanny-env && {PROGRAMS}/nanny-ops {line}")


def task(site: Site) -> dict[str, Any]:
    return {"agent_id": site.stage.items("/api/agents")[0]["agent_id"], "vmid": WEB, "mode": "apply"}


def play(site: Site, *tasks: dict[str, Any]) -> tuple[int, str]:
    (site.home / "play.yml").write_text(json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": tasks}]))
    return ansible(site, "play.yml")


@contextmanager
def console(site: Site) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=site.stage.url, follow_redirects=True, trust_env=False, timeout=TIMEOUT) as browser:
        if not site.cookies:  # the control plane limits the sign-ins of a minute
            browser.post("/console/sign-in", data={"email": EMAIL, "password": site.stage.password}).raise_for_status()
            site.cookies.update(browser.cookies)
        browser.cookies = site.cookies
        yield browser


def guest_id(site: Site) -> str:
    return next(guest["id"] for guest in site.stage.items("/api/proxmox/guests") if guest["vmid"] == WEB)


def send_ticked_guest(site: Site, browser: httpx.Client, action: str) -> httpx.Response:
    csrf = re.search(r'name="csrf" value="([^"]+)"', browser.get("/console/guests").text)[1]
    return browser.post(action, data={"csrf": csrf, "guest": guest_id(site)}).raise_for_status()


def press_when_shown(site: Site, browser: httpx.Client, address: object, label: str) -> None:
    """Press the button whose label matches a pattern, once the page has it."""
    button = re.compile(f">({label})</button>")
    site.stage.wait(label, lambda: button.search(page := browser.get(str(address)).text) or CLOSED in page)
    page = browser.get(str(address)).text
    assert button.search(page), page
    press(browser, page, button.search(page)[1])


def approve_proposal(site: Site) -> None:
    with console(site) as browser:
        thread = re.search(r'href="(/console/chat/[^"/]+)"', browser.get("/console/chat").text)[1]
        press_when_shown(site, browser, thread, r"Approve \S+")


def run_schedule(site: Site) -> None:
    (schedule,) = site.stage.items("/api/schedules")
    site.stage.post(f"/api/schedules/{schedule['id']}/run", {})


@way()
def command(site: Site) -> None:
    assert cli(site, f"patch {NAME} --yes")[0] != 0


@way()
def cron(site: Site) -> None:
    assert cli(site, "patch --all --yes --quiet")[0] == 1


@way()
def schedule_command(site: Site) -> None:
    assert cli(site, "schedule add weekly sat 02:00")[0] == 0
    assert cli(site, "schedule run weekly --watch")[0] == 1


@way("POST /api/schedules", "PUT /api/schedules/{schedule_id}")
def schedule_request(site: Site) -> None:
    site.stage.post("/api/windows", {"name": "night", "cron": "0 2 29 2 *", "duration_seconds": 3600})
    terms = {"name": "weekly", "window": "night", "all": True}
    site.stage.post("/api/schedules", terms | {"policy": {"mode": "dry-run"}})
    site.stage.http.put("/api/schedules/weekly", json=terms | {"policy": {"mode": "apply"}}).raise_for_status()
    run_schedule(site)


@way("POST /api/patches")
def patch_request(site: Site) -> None:
    site.stage.post("/api/patches", task(site))


@way("POST /api/orders")
def order_request(site: Site) -> None:
    site.stage.post("/api/orders", {"kind": "patch", **task(site)})


@way("POST /api/rollouts", "control/rollouts/api.py")
def rollout_request(site: Site) -> None:
    site.stage.post("/api/rollouts", {"select": {"names": [NAME]}, "policy": {"mode": "apply"}})


@way()
def python_client(site: Site) -> None:
    with Client(site.stage.url, site.stage.token) as client:
        client.place_patch(task(site))


@way("module order")
def order_module(site: Site) -> None:
    assert play(site, {"nanny.ops.order": {"guest": NAME}})[0] == 0  # the task itself has repaired the guest


@way("module rollout")
def rollout_module(site: Site) -> None:
    assert play(site, {"nanny.ops.rollout": {"all": True}})[0] == 2


@way("module schedule")
def schedule_module(site: Site) -> None:
    code, printed = play(site, {"nanny.ops.schedule": {"name": "weekly", "time": "sat 02:00"}})
    assert code == 0, printed
    run_schedule(site)


@way("playbook patch")
def patch_playbook(site: Site) -> None:
    (site.home / "nanny.yml").write_text("plugin: nanny.ops.fleet\n")
    assert ansible(site, "nanny.ops.patch -i nanny.yml")[0] == 2


@way("playbook night")
def night_playbook(site: Site) -> None:
    assert ansible(site, "nanny.ops.night")[0] == 2


@way("control/patching/pages/guest.py")
def patch_button(site: Site) -> None:
    with console(site) as browser:
        press_when_shown(site, browser, f"/console/guests/{guest_id(site)}/patch", "Patch .* now")


@way("control/patching/pages/dry_run.py")
def patch_as_shown_button(site: Site) -> None:
    with console(site) as browser:
        press_when_shown(site, browser, send_ticked_guest(site, browser, "/console/dry-runs").url, "Patch as shown")


@way("control/patching/pages/cve.py")
def fix_cve_button(site: Site) -> None:
    fixed = {"status": "resolved", "fixed_version": VERSION, "urgency": "high"}
    tracker = {GUILTY: {CVE: {"releases": {"bookworm": fixed, "trixie": fixed}}}}
    site.stage.http.put("/api/advisory-feeds/debian", params={"source": "test"}, json=tracker).raise_for_status()
    site.stage.check_for_updates({"names": [NAME]})
    demo_cve.match(site.stage)
    with console(site) as browser:
        press_when_shown(site, browser, f"/console/cves/{CVE}/fix", f"Fix {CVE} now")


@way("control/assistant/tools/patching.py")
def assistant(site: Site) -> None:
    site.stage.check_for_updates({"names": [NAME]})
    with console(site) as browser:
        press(browser, browser.get("/console/chat").text, "Ask", question=f"Patch {NAME}")
    approve_proposal(site)


@way()
def mcp_tool(site: Site) -> None:
    async def propose() -> None:
        environ = {"NANNY_URL": site.stage.url, "NANNY_TOKEN": site.stage.token}
        program = StdioServerParameters(command=str(PROGRAMS / "nanny-ops"), args=["mcp", "--propose"], env=environ)
        async with McpClient(program) as client:
            answer = await client.call_tool("patch_targets", {"targets": [NAME]})
            assert not answer.is_error, answer.content

    site.stage.check_for_updates({"names": [NAME]})
    asyncio.run(propose())
    approve_proposal(site)


@pytest.mark.parametrize("start", WAYS, ids=lambda start: start.__name__)
def test_a_harmful_update_without_any_option_leaves_a_working_guest(site: Site, start: Way) -> None:
    def patches() -> list[dict[str, Any]]:
        return site.stage.get("/api/patches", mode="apply", vmid=str(WEB))["items"]

    start(site)
    site.stage.wait("the patch", lambda: (found := patches()) and all(one["status"] in ENDED for one in found))
    reports = [site.stage.get(f"/api/patches/{one['id']}")["report"] or {} for one in patches()]
    downgraded = [update["source"] for report in reports for update in report.get("downgraded", ())]
    assert downgraded == [GUILTY], "the update was not tried, or not undone by a downgrade"
    assert (site.page(), site.pending(WEB)) == (CONTENT, [GUILTY])


@pytest.mark.parametrize("start", WAYS, ids=lambda start: start.__name__)
def test_no_way_passes_a_closed_window_or_a_pause(restricted: tuple[Site, str], start: Way) -> None:
    def process_id() -> str:
        return (site.lab.guest(WEB).rootfs / f"run/{GUILTY}.pid").read_text()

    site, rule = restricted
    for schedule in site.stage.items("/api/schedules"):
        site.stage.http.delete(f"/api/schedules/{schedule['id']}").raise_for_status()
    (site.home / "printed").write_text("")
    before, earlier, told = process_id(), {one["id"] for one in site.stage.items("/api/rollouts")}, ""
    # Each way expects the result of its patch, and so fails in a manner of its own. The rule must be the reason.
    try:
        start(site)
    except httpx.HTTPStatusError as error:
        told = error.response.text
    except (AssertionError, NannyError) as error:
        told = str(error)
    site.stage.wait("the end of all tasks", lambda: site.stage.get("/api/pause")["running_count"] == 0)
    assert (process_id(), site.page(), site.pending(WEB)) == (before, CONTENT, [GUILTY])
    assert site.stage.get("/api/patches", mode="apply", vmid=str(WEB))["items"] == []
    rollouts = {one["id"] for one in site.stage.items("/api/rollouts")} - earlier
    plans = [site.stage.get(f"/api/rollouts/{key}/plan")["skipped"] for key in rollouts]
    printed = (site.home / "printed").read_text()
    assert rule in " ".join(f"{told} {printed} {plans}".replace("\\n", " ").split())
