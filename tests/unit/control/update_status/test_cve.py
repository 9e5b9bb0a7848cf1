"""Patches that advisories choose: by CVE, fixes of point releases, and exploited holes below the minimum age."""

import asyncio
import io
import json
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import patch, patch_now
from nanny_ops.client import Client
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Delivery, Refresher
from nanny_ops.control.db.database import Database
from nanny_ops.control.holds import update_supply
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import ValidationFailed
from tests.fakes import advisory_feeds as feeds
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.advisories.site import package, put_packages
from tests.unit.control.rollouts.site import CANARY
from tests.unit.control.rollouts.test_version_limit import Site

HOLE, OTHER = "CVE-2099-0001", "CVE-2099-0002"


def load_feeds(database: Database, now: datetime, folder: Path) -> None:
    refresher = Refresher(database, Settings(data_dir=folder), lambda: now)
    holes = {"tls": {HOLE: feeds.fixed("2")}, "old-tls": {HOLE: feeds.unfixed()}, "sql": {OTHER: feeds.fixed("2")}}
    debian = feeds.debian(holes)
    for name, content in (("debian", debian), ("kev", feeds.kev(HOLE))):
        delivery = Delivery(source="test", fetched_at=now)
        asyncio.run(refresher.take(feed_catalogue.named(name), io.BytesIO(content), delivery))


@pytest.fixture
def site(sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Site:
    """Of six guests that all have an update of web, db and mail are exposed by tls, and wiki was never checked."""
    made = Site(sim)
    monkeypatch.setattr(simulated_fleet, "_patch_result", made.result)
    load_feeds(sim.database, sim.now, tmp_path)
    made.offered["web"].append("2")
    for name in ("test", "web1", "web2"):
        made.has[name]["tls"] = "2"
    sim.start(policy={"mode": "dry-run"}, exclude={"names": ["wiki"]})
    sim.run(600)
    return made


def applied(site: Site) -> dict[str, dict[str, Any]]:
    return {job.machine.name: job.order.request for job in site.sim.jobs if job.kind == "apply"}


def test_the_updates_of_an_exposed_guest_are_unknown_if_its_last_check_was_not_offered_the_fix(site: Site) -> None:
    db = site.sim.machines["db"]
    site.sim.database.write_now(lambda tx: package_store.drop(tx, db.node, f"lxc:{db.vmid}", ["tls"]))
    plan = site.plan(policy={"mode": "apply", "cves": [HOLE]})
    found = {target.name: target.packages for ring in plan.rings for target in ring.targets}
    assert (found["db"], [package.name for package in found["mail"]]) == (None, ["tls"])


@pytest.mark.safeguard
def test_cve_rollout_patches_only_exposed_targets_with_the_fixing_packages(site: Site) -> None:
    terms = {"policy": {"mode": "apply", "cves": ["cve-2099-0001"], "probes": [{"kind": "tcp", "port": 80}]}}
    plan = site.plan(**terms, rings=CANARY)
    assert {package.name: names for package, names in plan.packages().items()} == {"tls": ["db", "mail"]}
    assert [(item.name, "unknown whether the target is exposed" in item.reason) for item in plan.skipped] == [
        ("wiki", True)
    ]
    key = site.sim.start(**terms)
    site.sim.run()
    assert {name: request["only"] for name, request in applied(site).items()} == {"db": ["tls"], "mail": ["tls"]}
    assert site.sim.get(key).outcome == "ok"
    with pytest.raises(ValidationFailed, match=f"No selected target is known to need a fix for {HOLE}"):
        site.plan(**terms)


def test_a_patch_that_leaves_its_cve_open_is_not_ok(site: Site) -> None:
    site.offered["tls"].clear()  # the mirror lags behind the advisory
    key = site.sim.start(policy={"mode": "apply", "cves": [HOLE]}, select={"names": ["db"]})
    site.sim.run()
    db = site.sim.targets(key)["db"]
    assert (db.outcome, db.reason.partition(". ")[0]) == ("partial", f"Still exposed to {HOLE}, through tls")
    assert site.sim.get(key).outcome != "ok"


@pytest.mark.parametrize(
    ("name", "origin", "age", "reason"),
    [
        ("tls", "Debian", 8, "Its packages were last checked on"),
        ("tls", "Other", 0, "No feed describes its build of tls"),
        ("old-tls", "Debian", 0, "its distribution has no fix"),
    ],
)
def test_target_with_stale_or_uncovered_data_is_not_treated_as_fixed(
    site: Site, name: str, origin: str, age: int, reason: str
) -> None:
    seen_at, packages = site.sim.now - timedelta(days=age), [package(name, "2", origin=origin)]
    site.sim.database.write_now(lambda tx: put_packages(tx, "web1", packages, seen_at, kernel="6.1"))
    skipped = {item.name: item.reason for item in site.plan(policy={"mode": "apply", "cves": [HOLE]}).skipped}
    assert reason in skipped["web1"]


def test_a_target_that_was_fixed_since_the_plan_is_no_failure(site: Site) -> None:
    key = site.sim.start(policy={"mode": "apply", "cves": [HOLE]}, rings=[{"names": ["db"], "bake_seconds": 600}])
    site.sim.start(select={"names": ["mail"]})
    site.sim.run()
    assert (site.sim.get(key).counts, site.sim.begun()) == ({"succeeded": 2}, ["db", "mail"])


@pytest.mark.parametrize(
    ("policy", "message"),
    [
        ({"cves": ["CVE-2099-9999"]}, "no advisory names CVE-2099-9999"),
        ({"cves": ["openssl"]}, "is not the id of a CVE"),
        ({"cves": [HOLE], "only": ["web"]}, "the CVEs choose the packages"),
    ],
)
def test_plan_rejects_unknown_or_malformed_cve_selections(site: Site, policy: dict[str, Any], message: str) -> None:
    with pytest.raises(ValidationFailed, match=message):
        site.plan(policy={"mode": "apply", **policy})


def test_advisories_make_an_unmarked_update_a_security_update(site: Site) -> None:
    terms = {"policy": {"mode": "apply", "security_only": True}, "select": {"updates": "security"}}
    assert list(site.plan(**terms).packages().values()) == [["db", "mail"]]
    site.sim.start(**terms)
    site.sim.run()
    assert {name: request["fixes"] for name, request in applied(site).items()} == {"db": ["tls"], "mail": ["tls"]}


@pytest.mark.safeguard
def test_fix_for_an_exploited_cve_ignores_the_minimum_age(site: Site) -> None:
    assert [package.name for package in site.plan(min_age_hours=72).packages()] == ["tls"]
    site.sim.start(min_age_hours=72, select={"names": ["db"]})
    site.sim.run()
    assert site.has["db"] == {"tls": "2", "web": "1"}


def test_cve_fix_can_be_ordered_from_the_cli_and_the_console(
    fleet: TestClient, console: TestClient, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    database, now = fleet.app.state.control.database, fleet.app.state.control.clock()

    def check(version: str, **more: Any) -> None:
        database.write_now(lambda tx: put_packages(tx, "web1", [package("tls", version)], now, **more))
        asyncio.run(Matcher(database, update_supply, lambda: now).run())

    def answer(request: httpx.Request) -> httpx.Response:
        headers = {**request.headers, "Authorization": str(fleet.headers["Authorization"])}
        found = fleet.request(request.method, request.url.raw_path.decode(), content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    def preview(*words: str) -> Any:
        return CliRunner().invoke(patch.app, ["--all", "--cve", HOLE, "--preview", "--json", *words])

    def planned() -> list[str]:
        return [target["name"] for ring in json.loads(preview().stdout)["rings"] for target in ring["targets"]]

    for module in (patch_now,):
        monkeypatch.setattr(
            module, "connect", lambda: Client("http://127.0.0.1", transport=httpx.MockTransport(answer))
        )
    load_feeds(database, now, tmp_path)
    check("1")
    assert planned() == ["web1"]
    asked = CliRunner().invoke(patch.app, ["--all", "--cve", HOLE], input="n\n")
    assert "To patch: web1" in asked.output, (asked.output, asked.exception)

    check("2", stale={"web.service": ["tls"]})
    assert "installed but not running" in str(preview("--no-restart-services").exception.details)
    assert planned() == ["web1"]


@pytest.mark.parametrize(("exposed", "reboot"), [(["web1"], "if-required"), (["web1", "pve1"], "never")])
def test_the_page_plans_the_guests_once_and_reboots_nothing_with_a_host(
    fleet: TestClient,
    console: TestClient,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    exposed: list[str],
    reboot: str,
) -> None:
    database, now = fleet.app.state.control.database, fleet.app.state.control.clock()
    load_feeds(database, now, tmp_path)
    database.write_now(lambda tx: [put_packages(tx, name, [package("tls", "1")], now) for name in exposed])
    asyncio.run(Matcher(database, update_supply, lambda: now).run())
    plan = Mock(wraps=rollout_kind.preview)
    monkeypatch.setattr(rollout_kind, "preview", plan)
    assert "web1" in console.get(f"/console/cves/{HOLE}/fix").text
    requests = [call.args[2] for call in plan.call_args_list]
    assert [request.reboot for request in requests if "lxc" in request.select.kinds] == [reboot]
