"""The commands of docs/applications.md, the pages and the report, against the app with simulated agents."""

import json
import re
import shlex
from collections.abc import Iterator
from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet import image, updates
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.notifications import report
from nanny_ops.cli.operator.patching import hold, order, patch_now, patch_wait
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.client import Client
from nanny_ops.control.accounts import users
from nanny_ops.protocol.application import OutsideData
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.support import transcripts
from tests.support.operator_client import PASSWORD, sign_in_as, submit
from tests.support.tree import ROOT
from tests.unit.control.applications.distribution import Distribution
from tests.unit.control.applications.site import APP, IMAGES, ONE, TWO, Site

GUEST = "/console/guests/guest-110"


@pytest.fixture
def site(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return a second cluster whose guest shop has an image update; time passes while a command watches."""
    control = fleet.app.state.control
    sim = SimulatedFleet(control.database, now)
    sim.by_vmid.update(dict.fromkeys(range(100, 110)))  # the numbers of the first cluster are taken
    sim.add_cluster("home", ["n1"], {"shop": ""})
    control.clock, made = lambda: sim.now, Site(sim, "shop")

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(20):
            sim.run(20)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    monkeypatch.setattr(simulated_fleet, "_patch_result", made.result)
    for module in (image, updates, report, hold, patch_now, schedule):
        monkeypatch.setattr(module, "connect", order.connect)
    return made


def roll_out(site: Site, policy: dict[str, Any]) -> str:
    key = site.sim.start(policy=policy, select={"names": ["shop"]}, all=False)
    site.sim.run(100)  # the operator's token must not expire
    return key


def check(site: Site) -> None:
    roll_out(site, {"mode": "dry-run"})
    site.ask()


def run(line: str) -> str:
    done = CliRunner().invoke(app, shlex.split(line, comments=True)[1:], prog_name="nanny-ops")
    # The results of this site have no health check, so a patch that installs something needs attention.
    code = patch_wait.WARNED if "Something needs attention; see" in done.stderr else 0
    assert done.exit_code == code, (line, done.output, done.exception)
    return done.output


def words(line: str) -> str:
    return " ".join(run(line).split())


def test_the_commands_of_the_manual_update_schedule_and_hold(site: Site, fleet: TestClient) -> None:
    check(site)
    admin, database = {"email": "root@example.com", "password": PASSWORD}, site.sim.database
    database.write_now(lambda tx: users.add(tx, admin["email"], "admin", users.hash_password(PASSWORD), site.sim.now))
    fleet.headers["Authorization"] = f"Bearer {fleet.post('/api/auth/login', json=admin).json()['access_token']}"
    blocks = re.findall(r"```sh\n(nanny-ops .*?)```", (ROOT / "docs/applications.md").read_text(), re.DOTALL)
    outputs = [run(line) for block in blocks for line in block.splitlines()]
    assert fleet.app.state.control.settings.image_checks == "on"
    assert f"new images: {APP}" in outputs[1]
    assert site.runs == {"shop": TWO}
    (added,) = fleet.get("/api/schedules").json()["items"]
    assert (added["policy"]["update_images"], added["min_age_hours"]) == (True, 72)
    assert site.record(site.sim.jobs[-1]).accept_outside_data == ["media"]
    run("nanny-ops schedule change apps --no-images")
    assert not fleet.get("/api/schedules").json()["items"][0]["policy"]["update_images"]


def test_the_manual_shows_the_pending_image(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    check(site)
    (line,) = transcripts.commands("applications.md")
    assert re.search(rf"110 shop +shop +web +{APP} +pending", run(line))
    transcripts.use_terminal(monkeypatch, lambda: site.sim.now)
    transcripts.check("applications.md", line, run(line))


def test_image_list_prints_each_warning_as_one_line(site: Site) -> None:
    def warnings() -> list[str]:
        return [line for line in run("nanny-ops image list").splitlines() if line.startswith("Warning")]

    assert [line[:32] for line in warnings()] == ["Warning: Containers are found by"]
    roll_out(site, {"mode": "dry-run"})
    assert [line[:37] for line in warnings()] == ["Warning: Some images were not checked"]


@pytest.mark.parametrize("options", ["--dry-run", "--images --dry-run", "--yes"])
def test_an_order_that_updates_no_images_does_not_say_that_there_is_nothing_to_update(site: Site, options: str) -> None:
    check(site)
    said = words(f"nanny-ops patch shop {options}")
    assert said.endswith("update Note: Docker images were not checked; 'nanny-ops image list' shows their updates")


def test_the_list_says_why_a_patch_leaves_an_image(site: Site) -> None:
    site.service = {"opt_out": "label"}
    check(site)
    (row,) = json.loads(run("nanny-ops image list --json"))
    assert row["why"]
    assert row["why"] in words("nanny-ops image list")


def test_a_report_does_not_call_images_unchecked_that_its_patch_has_pulled(site: Site) -> None:
    policy = {"mode": "apply", "update_images": True, "protect": "prefer-snapshot"}
    said = run(f"nanny-ops report {roll_out(site, policy)}")
    assert "new images" in said
    assert "are not checked" not in said


def test_updates_and_the_report_name_the_images_that_are_pending_and_new(site: Site) -> None:
    assert "images of 1 guest are not checked" in run(f"nanny-ops report {roll_out(site, {'mode': 'apply'})}")
    site.ask()
    assert "Images: 1 with an update." in run("nanny-ops updates")
    key = roll_out(site, {"mode": "apply"})
    assert "Images: 1 with an update" in run(f"nanny-ops report {key} --full")
    key = roll_out(site, IMAGES)
    assert f"new images: {APP}" in run(f"nanny-ops report {key}")
    assert [row["state"] for row in json.loads(run("nanny-ops image list --json"))] == ["up_to_date"]


def test_the_console_shows_images_as_text_and_updates_them(site: Site, fleet: TestClient) -> None:
    site.project = {"outside": [OutsideData(path="/mnt/<b>", kind="cifs")]}
    check(site)
    console = sign_in_as(fleet, "operator")
    page = console.get(GUEST).text
    assert APP in page
    assert "1 image" in page
    assert "/mnt/&lt;b&gt; (cifs)" in page
    assert "--accept-outside-data shop" in console.get(f"{GUEST}/patch?images=true").text
    for fields, digest in (({}, ONE), ({"images": "true", "accept": "shop"}, TWO)):
        assert submit(console, f"{GUEST}/patch", f"{GUEST}/patch", **fields).status_code == 200
        site.sim.run(300)
        assert site.runs == {"shop": digest}
    assert "updated to 222222222222" in console.get(f"/console/orders/{site.sim.jobs[-1].order.id}").text
    assert "0 packages changed; new images for 1 service" in console.get(GUEST).text


def test_versions_and_release_notes_are_in_lists_results_pages_and_the_report(site: Site, fleet: TestClient) -> None:
    site.respond = served = Distribution()
    site.runs["shop"], site.newest = served.push(amd64="1.0"), served.push(amd64="1.1")
    notes, console = "https://github.com/shop/app/releases", sign_in_as(fleet, "operator")
    site.service, site.update = {"version": "1.0"}, {"old_version": "1.0", "version": "1.1", "notes_url": notes}
    check(site)
    assert re.search(rf"pending +1.0 -> 1.1 .* {notes}", run("nanny-ops image list --wide"))
    page = console.get(GUEST).text
    assert "1.0 -&gt; 1.1" in page
    assert f'href="{notes}"' in page
    key = roll_out(site, IMAGES)
    facts = (f"new images: {APP} (1.0 to 1.1)", f"release notes: {notes}")
    report = words(f"nanny-ops report {key}")
    assert [fact for fact in facts if fact not in report] == []
    order_id = site.sim.jobs[-1].order.id
    page = console.get(f"/console/orders/{order_id}").text
    assert "updated from 1.0 to 1.1" in page
    assert f'href="{notes}"' in page
    site.runs["shop"] = ONE
    assert "only held updates are pending" in words("nanny-ops patch shop --images --yes")
    again = words(f"nanny-ops patch shop --images --yes --include-held image:{APP}")  # going back has held it
    assert [fact for fact in facts if fact not in again] == []


def test_another_team_sees_no_images(site: Site, fleet: TestClient) -> None:
    check(site)
    assert fleet.get("/api/images").json()["total"] == 1
    assert sign_in_as(fleet, "viewer", "other").get(GUEST).status_code == 404
    assert fleet.get("/api/images?guest_id=none").status_code == 404
