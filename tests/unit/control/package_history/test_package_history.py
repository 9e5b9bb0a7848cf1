"""The package history: what becomes a row, and how rows are listed, exported and kept."""

import csv
import random
from collections.abc import Iterator
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest
from alembic import command
from fastapi import FastAPI
from fastapi.testclient import TestClient
from sqlalchemy import select, update
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import patch as patch_command
from nanny_ops.client import Client
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.package import package_history
from nanny_ops.control.db.tables.rollout import rollouts
from nanny_ops.control.fleet.store.package_set_store import PackageSet
from nanny_ops.control.migrations import steps
from nanny_ops.control.package_history import api as package_history_api
from nanny_ops.control.package_history import differences, recording
from nanny_ops.control.package_history import export as history_export
from nanny_ops.control.package_history.differences import Source
from nanny_ops.control.package_history.store import package_history_store
from nanny_ops.control.package_history.store.package_history_store import Change
from nanny_ops.errors import DatabaseUnreachable, SettingsError, Unreachable
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.installed import InstalledPackage, InstalledReport
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, Step
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.updater import UpdaterResult
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as


def stored(database: Database, *names: str) -> list[tuple[Any, ...]]:
    columns = package_history.c[names or ("package", "old_version", "new_version", "action", "source")]
    query = select(*columns).order_by(package_history.c.id)
    return database.read_now(lambda tx: [tuple(row) for row in tx.connection.execute(query)])


def replayed(versions: dict[str, str], changes: list[Change]) -> dict[str, str]:
    result = dict(versions)
    for one in changes:
        assert result.get(one.package, "") == one.old_version
        result[one.package] = one.new_version
    return {name: version for name, version in result.items() if version}


@pytest.mark.parametrize("seed", range(40))
def test_the_rows_lead_from_one_reading_to_the_next_and_their_reversal_leads_back(seed: int) -> None:
    chance, names = random.Random(seed), "abcdef"
    first = {name: "1" for name in names if chance.random() < 0.8}
    at_patch = {name: chance.choice(["1", "2"]) for name in first}
    known = [Change(name, at_patch.get(name, ""), "3", "upgrade", "patch") for name in chance.sample(names, 3)]
    last = replayed(at_patch, known) | {chance.choice(names): "4"}
    last.pop(chance.choice(list(first) or ["a"]), None)
    before, after = ({name: frozenset({one}) for name, one in found.items()} for found in (first, last))
    earlier, later = differences.unexplained(before, known, after, Source.OTHER_TOOL)
    rows = [*earlier, *known, *later]
    assert replayed(first, rows) == last
    assert replayed(last, differences.reversal(rows)) == first


@pytest.mark.parametrize(
    ("manager", "before", "known", "after"),
    [
        ("apt", ["c 1 amd64", "c 1 i386"], [("c", "1", "2"), ("c:i386", "1", "2")], ["c 2 amd64", "c 2 i386"]),
        ("dnf", ["c 1 amd64", "c 1 i686"], [("c.i686", "1", "2")], ["c 1 amd64", "c 2 i686"]),
        ("dnf", ["c 1 amd64_v2"], [("c", "1", "2")], ["c 2 amd64_v2"]),
        ("dnf", ["kernel 1 amd64"], [("kernel", "1", "2")], ["kernel 1 amd64", "kernel 2 amd64"]),
        ("apt", ["a 1 all"], [("a", "", ""), ("my application", "1", "2")], ["a 2 all"]),
    ],
)
def test_the_changes_of_a_task_are_not_blamed_on_another_tool(
    manager: str, before: list[str], known: list[tuple[str, str, str]], after: list[str]
) -> None:
    old, new = (
        differences.versions_of(
            PackageSet("", "", "", "amd64", manager, tuple(InstalledPackage(*row.split()) for row in rows))
        )
        for rows in (before, after)
    )
    changes = [Change(*one, "upgrade", "patch") for one in known]
    assert differences.unexplained(old, changes, new, Source.OTHER_TOOL) == ([], [])


@pytest.fixture
def packaged(database: Database, now: datetime) -> PackagedFleet:
    made = PackagedFleet(database, now, {"only": ["app", "libssl"]})
    made.guests["only"].has_saved_packages = True
    made.check()
    return made


def test_an_update_by_another_tool_is_a_row_with_the_period_in_which_it_happened(packaged: PackagedFleet) -> None:
    packaged.publish("libssl")
    packaged.check()
    assert stored(packaged.database) == []
    packaged.guests["only"].has["libssl"] = 2
    packaged.check()
    packaged.check()
    assert stored(packaged.database) == [("libssl", "1", "2", "upgrade", "other_tool")]
    ((after, time, *rest),) = stored(packaged.database, "changed_after", "time", "security", "task", "requester")
    assert (after < time, rest) == (True, [True, "", ""])


def test_a_rollback_undoes_the_rows_since_its_snapshot_also_in_earlier_releases(packaged: PackagedFleet) -> None:
    database = packaged.database
    packaged.schedule()
    packaged.publish("app")
    packaged.run(6 * 3600)
    packaged.roll_back("only")
    packaged.check()
    assert stored(database) == [("app", "1", "2", "upgrade", "patch"), ("app", "2", "1", "downgrade", "rollback")]
    recorded = stored(database, *history_export.COLUMNS)
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0072")
        connection.execute(update(rollouts).values(approvals=[{"email": "a@example.org"}, {"email": "b@example.org"}]))
    steps.upgrade(database)
    assert stored(database, "approver") == [("a@example.org, b@example.org",), ("",)]
    assert [row[:-2] for row in stored(database, *history_export.COLUMNS)] == [row[:-2] for row in recorded]


@pytest.mark.parametrize("has_downgrades", [True, False])
def test_the_rows_of_a_harmful_patch_lead_to_what_the_guest_has(packaged: PackagedFleet, has_downgrades: bool) -> None:
    if not has_downgrades:
        packaged.without_downgrades()
    packaged.schedule()
    packaged.publish("libssl")
    packaged.publish("app", breaks=("only",))
    packaged.night()
    packaged.check()
    rows = [Change(*row) for row in stored(packaged.database)]
    has = {name: str(version) for name, version in packaged.guests["only"].has.items()}
    assert replayed({"app": "1", "libssl": "1"}, rows) == has
    assert ("app", "2", "1", "downgrade", "automatic_downgrade" if has_downgrades else "rollback", None) in rows
    assert "other_tool" not in {one.source for one in rows}


def test_the_order_decides_the_source_and_dry_runs_and_clones_have_no_rows(packaged: PackagedFleet) -> None:
    packaged.publish("app")
    packaged.order("only")
    patch, listed = packaged.jobs[-1].order, [PackageChange(name="app", old_version="1", version="2")]
    assert recording.own_changes(patch, listed, None) == [Change("app", "1", "2", "upgrade", "patch")]
    cases: list[tuple[dict[str, Any], list[str]]] = [
        ({"mode": "dry-run"}, []),
        ({"clone_only": True}, []),
        ({"downgrade": {"packages": ["app"]}}, ["downgrade"]),
        ({"downgrade": {"packages": ["app"], "is_search_step": True}}, ["bisection"]),
        ({"downgrade": {"packages": ["app"], "is_unattended": True}}, ["automatic_downgrade"]),
        ({"undo": {"patch_id": patch.id}}, ["automatic_downgrade"]),
    ]
    for terms, sources in cases:
        found = recording.own_changes(replace(patch, request=patch.request | terms), listed, None)
        assert [one.source for one in found] == sources


@pytest.mark.parametrize("is_rolled_back", [True, False])
def test_packages_and_applications_have_the_time_of_their_step(packaged: PackagedFleet, is_rolled_back: bool) -> None:
    packaged.publish("app")
    packaged.order("only")
    start = packaged.jobs[-1].order.created_at
    order = replace(packaged.jobs[-1].order, finished_at=start + timedelta(hours=1))
    names = ["script", "updaters", "probe", "downgrade", "downgrade-others", "rollback" if is_rolled_back else "watch"]
    report = PatchReport(
        steps=[
            Step(name=name, started_at=stamp(start + timedelta(minutes=number)), duration_ms=60_000)
            for number, name in enumerate(names)
        ],
        updater_results=[
            UpdaterResult(name="mail", old_version="1.0", version="1.1", has_run=True),
            UpdaterResult(name="shop", why="failed", old_version="3", version="4", has_run=True),
            UpdaterResult(name="blog", why="failed", old_version="3", has_run=True),
            UpdaterResult(name="wiki", why="same_version", old_version="5", version="5", has_run=True),
        ],
        rolled_back=is_rolled_back,
    )
    if not is_rolled_back:
        update = RecentUpdate(source="lib", packages=[ReplacedPackage(name="lib", old_version="7", version="8")])
        report = replace(report, downgraded=[update])
    before, listed = len(stored(packaged.database)), [PackageChange(name="app", old_version="1", version="2")]
    packaged.database.write_now(lambda tx: recording.record_patch(tx, order, listed, report))
    rows = stored(packaged.database, "time", "package", "old_version", "new_version", "source")[before:]
    undone = (
        [
            (6, "app", "2", "1", "rollback"),
            (6, "app:mail", "1.1", "1.0", "rollback"),
            (6, "app:shop", "4", "3", "rollback"),
        ]
        if is_rolled_back
        else [(1, "lib", "7", "8", "patch"), (5, "lib", "8", "7", "automatic_downgrade")]
    )
    assert [(round((time - start).total_seconds() / 60), *rest) for time, *rest in rows] == [
        (1, "app", "1", "2", "patch"),
        (2, "app:mail", "1.0", "1.1", "patch"),
        (2, "app:shop", "3", "4", "patch"),
        *undone,
    ]


def test_the_manual_names_the_parameters_of_the_export() -> None:
    app = FastAPI()
    app.include_router(package_history_api.router)
    parameters = app.openapi()["paths"]["/api/package-history/export"]["get"]["parameters"]
    manual = (Path(__file__).parents[4] / "docs/audit.md").read_text()
    assert {one["name"]: f"`{one['name']}`" in manual for one in parameters if one["in"] == "query"} == dict.fromkeys(
        ("since", "until", "agent_id", "guest_id", "vmid", "outcome"), True
    )


def test_old_rows_are_deleted_and_the_last_reading_keeps_its_set(packaged: PackagedFleet) -> None:
    database = packaged.database
    packaged.guests["only"].has["app"] = 2
    packaged.check()
    ((time,),) = stored(database, "time")
    assert database.write_now(lambda tx: package_history_store.delete_old_history(tx, time)) == 0
    assert database.read_now(package_history_store.compared_package_sets)
    assert database.write_now(lambda tx: package_history_store.delete_old_history(tx, time + timedelta(days=1))) == 1
    assert not database.read_now(package_history_store.compared_package_sets)


def reading(version: str) -> dict[str, Any]:
    found = InstalledReport(digest=version, count=1, rows=[f"app {version} all - - - "], manager="apt")
    return asdict(PatchReport(installed=found))


def test_changes_after_a_task_without_a_list_have_an_unknown_source(fleet: TestClient) -> None:
    reporter = Reporter(fleet)
    reporter.finish(place_patch(fleet, mode="dry-run"), "app", report=reading("1"))
    reporter.finish(lost := place_patch(fleet, mode="apply"), success=False, outcome="timed_out")
    reporter.finish(place_patch(fleet, mode="dry-run"), report=reading("2"))
    (row,) = fleet.get("/api/package-history").json()["items"]
    assert (row["package"], row["source"], row["task"]) == ("app", "unknown", lost)


def test_the_api_the_console_and_the_command_export_the_same_text(
    fleet: TestClient, console: TestClient, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(history_export, "BATCH", 2)
    Reporter(fleet).finish(place_patch(fleet, mode="apply"), "=1+1", "b", "c", "d", "libssl")
    exported = fleet.get("/api/package-history/export").content
    rows = list(csv.DictReader(exported.decode("utf-8-sig").splitlines()))
    assert [row["package"] for row in rows] == ["'=1+1", "b", "c", "d", "libssl"]
    assert [rows[-1][name] for name in ("name", "old_version", "new_version", "security")] == ["web1", "1", "2", "yes"]
    assert "/console/orders/package-history.csv" in console.get("/console/orders").text
    assert console.get("/console/orders/package-history.csv").content == exported
    other = sign_in_as(fleet, "operator", "other")
    assert other.get("/api/package-history").json()["total"] == 0
    assert len(other.get("/api/package-history/export").text.splitlines()) == 1
    for query in ("vmid=999", "agent_id=none", "outcome=partial", "since=2001-01-01&until=2001-12-31"):
        assert fleet.get(f"/api/package-history?{query}").json()["total"] == 0
    assert fleet.get("/api/package-history/export?since=monday").status_code == 422

    def answer(request: httpx.Request) -> httpx.Response:
        found = fleet.get(request.url.raw_path.decode())
        return httpx.Response(200, content=found.content, headers={"Content-Type": found.headers["Content-Type"]})

    transport, file = httpx.MockTransport(answer), tmp_path / "packages.csv"
    monkeypatch.setattr(patch_command, "connect", lambda: Client("http://127.0.0.1", transport=transport))
    CliRunner().invoke(patch_command.app, ["list", "--packages", "--output", str(file)], catch_exceptions=False)
    assert file.read_bytes() == exported
    assert "libssl" in CliRunner().invoke(patch_command.app, ["list", "--packages"]).output
    assert isinstance(CliRunner().invoke(patch_command.app, ["list", "--since", "2026-01-01"]).exception, SettingsError)


def test_an_interrupted_download_leaves_the_folder_as_it_was(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def pieces() -> Iterator[bytes]:
        yield b"time,name\r\n"
        raise httpx.RemoteProtocolError("peer closed connection without sending complete message body")

    transport = httpx.MockTransport(lambda _: httpx.Response(200, content=pieces()))
    monkeypatch.setattr(patch_command, "connect", lambda: Client("http://127.0.0.1", transport=transport))
    (folder := tmp_path / "audit").mkdir()
    (file := folder / "packages.csv").write_text("last year")
    done = CliRunner().invoke(patch_command.app, ["list", "--packages", "--output", str(file)])
    assert isinstance(done.exception, Unreachable)
    assert [(one.name, one.read_text()) for one in folder.iterdir()] == [(file.name, "last year")]


def test_an_export_that_fails_midway_is_aborted(fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> None:
        raise DatabaseUnreachable

    monkeypatch.setattr(package_history_store, "following", fail)
    # The server closes the connection without the last chunk if the application raises an error.
    with pytest.raises(RuntimeError, match="response already started"):
        TestClient(fleet.app, str(fleet.base_url), headers=dict(fleet.headers)).get("/api/package-history/export")
