"""The commands of docs/cves.md, the routes and the pages, with a mirror on loopback."""

import json
import re
import shlex
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.fleet import cve, cve_feed
from nanny_ops.client import Client
from nanny_ops.control.accounts import users
from nanny_ops.control.advisories import bundle
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.errors import Conflict, Forbidden, SettingsError, ValidationFailed
from tests.fakes import advisory_feeds as feeds
from tests.support import transcripts
from tests.support.operator_client import PASSWORD, submit
from tests.support.tree import ROOT
from tests.unit.control.advisories.site import TEAM, package, put_packages

HOLE, OTHER = "CVE-2024-6387", "CVE-2099-0002"
FEEDS = {
    "debian": feeds.debian({"openssh": {HOLE: feeds.fixed("1:9.2p1-2+deb12u3"), OTHER: feeds.unfixed()}}),
    "ubuntu-24.04": feeds.ubuntu({"openssh": {HOLE: ("1:9.6p1-3ubuntu13.3", "security")}}),
    "kev": feeds.kev(HOLE),
    "epss": feeds.epss({HOLE: 0.25}),
    "end-of-life": feeds.ends({"debian": [{"name": "12", "eolFrom": "2029-01-31", "eoesFrom": "2033-06-30"}]}),
}
Run = Callable[[str], Result]


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def mirror(tmp_path: Path) -> Iterator[str]:
    (tmp_path / "mirror").mkdir()
    for name, content in FEEDS.items():
        (tmp_path / "mirror" / feed_catalogue.named(name).file).write_bytes(content)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=tmp_path / "mirror")) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def run(fleet: TestClient, mirror: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Run:
    """Return what runs ``nanny-ops cve`` as an admin; web1 has the hole."""
    control, admin = fleet.app.state.control, {"email": "root@example.com", "password": PASSWORD}
    now, old = control.clock(), package("openssh-server", "1:9.2p1-2", "openssh")
    vars(control.settings)["advisory_mirror"] = mirror
    control.database.write_now(lambda tx: users.add(tx, admin["email"], "admin", users.hash_password(PASSWORD), now))
    control.database.write_now(lambda tx: put_packages(tx, "web1", [old], now))
    token = fleet.post("/api/auth/login", json=admin).json()["access_token"]

    def answer(request: httpx.Request) -> httpx.Response:
        found = fleet.request(
            request.method, request.url.raw_path.decode(), content=request.read(), headers=request.headers
        )
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    for module in (cve, cve_feed):
        monkeypatch.setattr(
            module, "connect", lambda: Client("http://127.0.0.1", token, transport=httpx.MockTransport(answer))
        )
    monkeypatch.chdir(tmp_path)
    for module in (cve, bundle):
        monkeypatch.setattr(module, "now", lambda: now)
    return lambda line: CliRunner().invoke(
        cve.app, shlex.split(line) + ["--mirror", mirror] * line.startswith("bundle")
    )


def test_the_commands_of_the_manual(run: Run, fleet: TestClient) -> None:
    lines = re.findall(
        r"^(?:\$ )?nanny-ops cve (?!report)([^#\n]*)", (ROOT / "docs" / "cves.md").read_text(), re.MULTILINE
    )
    printed = {}
    for line in lines:
        result = run(line)
        assert result.exit_code == 0, (line, result.output, result.exception)
        printed[line.strip()] = " ".join(result.output.split())
    assert f"{HOLE} yes unrated 25.0% openssh fix available: 1" in printed["list"]
    assert "Warning: The state of" in printed["list"]
    assert "100 web1 fix available openssh 1:9.2p1-2 1:9.2p1-2+deb12u3" in printed[f"show {HOLE}"]
    assert OTHER not in printed["list"]
    assert OTHER in printed["list --guest web1 --all"]
    assert "No SSH from outside" in printed["accepted"]
    assert [row["cve"] for row in json.loads(run("list --json").stdout)] == [HOLE]


def test_the_manual_shows_the_list(run: Run, now: datetime, monkeypatch: pytest.MonkeyPatch) -> None:
    run("enable")
    transcripts.use_terminal(monkeypatch, lambda: now)
    transcripts.check("cves.md", "nanny-ops cve list", run("list").output)


@pytest.mark.parametrize("line", ["list", "list --guest web1"])
def test_list_says_that_it_is_outdated_until_the_matcher_has_run(
    run: Run, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    run("enable")
    assert cve.UPDATING not in run(line).stderr
    monkeypatch.setattr(exposure_store, "change_mark", lambda _: ("a patch has ended",))
    assert cve.UPDATING in run(line).stderr
    run("refresh")
    assert cve.UPDATING not in run(line).stderr


def test_a_guest_that_was_exposed_is_shown_as_fixed(run: Run, console: TestClient, fleet: TestClient) -> None:
    control, new = fleet.app.state.control, package("openssh-server", "1:9.2p1-2+deb12u3", "openssh")
    run("enable")
    control.database.write_now(lambda tx: put_packages(tx, "web1", [new], control.clock()))
    run("refresh")
    assert "web1 fixed openssh" in " ".join(run(f"show {HOLE}").stdout.split())
    page = console.get(f"/console/cves/{HOLE}", params={"state": "fixed"}).text
    assert "fixed: 1" in page
    assert "exposed since" in page
    assert "not affected: " not in page


def test_cve_status_is_unknown_without_advisories(run: Run, console: TestClient) -> None:
    assert "There are no advisories" in run("list").output
    assert {row["state"] for row in json.loads(run(f"show {HOLE} --json").stdout)["findings"]} == {"unknown"}
    guest = console.get("/api/cve-targets").json()["items"][-1]
    assert (guest["open"], guest["coverage"]) == (None, "unknown")
    for page in ("/console/cves", f"/console/guests/{guest['target_id']}", "/console/agents/a1"):
        assert "There are no advisories" in console.get(page).text
    assert isinstance(run("refresh").exception, Conflict)


def test_a_bundle_carries_feeds_without_any_fetching(run: Run, tmp_path: Path) -> None:
    made = run("bundle b.zip --release debian:12 --release alpine-3.23")
    assert made.exit_code == 1
    assert "alpine-3.23-main: 127.0.0.1 answered with status 404" in made.output
    (tmp_path / "cut.zip").write_bytes((tmp_path / "b.zip").read_bytes()[:-40])
    for wrong, kind in (("cut.zip", SettingsError), ("none", SettingsError), ("b.zip --feed debian", ValidationFailed)):
        assert isinstance(run(f"import {wrong}").exception, kind)
    assert run("import b.zip").exit_code == 0
    assert {(row["state"], row["source"]) for row in json.loads(run("feeds --json").stdout)} == {("current", "b.zip")}
    assert HOLE in run("list").stdout


def test_the_feed_refreshes_the_end_of_support(run: Run, fleet: TestClient) -> None:
    def put_system(tx: Tx) -> None:
        (kept,) = (row for row in patch_status_store.of_teams(tx, [TEAM]).values() if "installed" in row.body)
        patch_status_store.put(tx, replace(kept, body={**kept.body, "system": {"id": "debian", "version": "12"}}))

    def last_day() -> str:
        return next(row["supported_until"] for row in fleet.get("/api/upkeep").json()["items"] if row["name"] == "web1")

    fleet.app.state.control.database.write_now(put_system)
    assert (last_day(), run("enable").exit_code, last_day()) == ("2028-06-30", 0, "2029-01-31")


def test_only_an_admin_of_the_installation_changes_feeds(fleet: TestClient) -> None:
    answers = fleet.put("/api/advisory-feeds/kev", content=FEEDS["kev"]), fleet.post("/api/advisory-feeds/refresh")
    assert [answer.status_code for answer in answers] == [Forbidden.status] * 2


def test_console_shows_a_cve_and_can_accept_its_risk(run: Run, console: TestClient) -> None:
    run("enable")
    key, page = console.get("/api/cve-targets").json()["items"][0]["target_id"], f"/console/cves/{HOLE}"
    for address in (
        "/console/cves",
        f"/console/cves?q={HOLE.lower()}",
        f"/console/guests/{key}",
        f"/console/cve-targets/{key}",
    ):
        assert all(words in console.get(address).text for words in (HOLE, "exploited", "fix available")), address
    assert "The installed packages are not known" in console.get("/console/cve-targets").text
    until = re.search(r'name="until"[^>]*value="([\d-]+)"', console.get(page).text)[1]
    refused = submit(console, page, "/console/cve-acceptances", cve=HOLE, reason="<b>Firewall", until="2001-01-01")
    assert "at most a year from now" in refused.text
    accepted = submit(console, page, "/console/cve-acceptances", cve=HOLE, reason="<b>Firewall", until=until)
    assert "&lt;b&gt;Firewall" in accepted.text
    assert HOLE not in console.get("/console/cves").text
    assert "is open again" in submit(console, page, re.search(r'action="([^"]*/remove)"', accepted.text)[1]).text
