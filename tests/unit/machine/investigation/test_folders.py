"""The folders that a policy adds to what investigations read, in a real shell on this host."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.diagnosis.catalogue import parse
from nanny_ops.errors import CommandRefused, SettingsError
from nanny_ops.machine.inspection import run_step
from nanny_ops.machine.trust import policy
from tests.support.steps import CONTAINER, step

pytestmark = pytest.mark.process


def test_a_refusal_says_how_to_allow_the_folder() -> None:
    line = "cat /opt/app/docker-compose.yml"
    assert parse(line, CONTAINER, folders=["/opt/app"]).to_shell() == line
    with pytest.raises(CommandRefused, match=r"policy \(/opt/ap\).*'nanny-agent allow /opt/app' on the node"):
        parse(line, CONTAINER, folders=["/opt/ap"])
    with pytest.raises(CommandRefused, match="outside the scope of guest"):
        parse(line, CONTAINER, "node", ["/opt/app"])


def test_nothing_leads_out_of_a_folder_and_its_secrets_stay(tmp_path_factory: pytest.TempPathFactory) -> None:
    base = tmp_path_factory.mktemp("folders").resolve()
    app = base / "app"
    app.mkdir()
    files = {
        "app/config.php": ("'port' => 81, 'dbpassword' => 'hunter2',\ndefine('DB_PASSWORD', 'hunter2');\n", 0o640),
        "app/.env": ("hunter2", 0o644),
        "app/app.env.bak": ("hunter2", 0o644),
        "app/users.db": ("SQLite format 3\0hunter2", 0o644),
        "app/users.db-wal": ("hunter2", 0o644),
        "app/own.yml": ("hunter2", 0o600),
        "app/bundle.txt": ("-----BEGIN PRIVATE KEY----- hunter2", 0o644),
        "outside.yml": ("hunter2", 0o644),
    }
    for name, (text, mode) in files.items():
        (base / name).write_text(text)
        (base / name).chmod(mode)
    for name, destination in {"link.yml": base / "outside.yml", "up": base, "alias.yml": app / ".env"}.items():
        (app / name).symlink_to(destination)
    closed = [".env", "own.yml", "bundle.txt", "link.yml", "up/outside.yml", "alias.yml", "../outside.yml"]
    request = step(f"cat {app}/config.php", f"grep -r . {app}", f"cat {app}/*/*", *(f"cat {app}/{n}" for n in closed))
    results = run_step(replace(request, folders=(str(app),)), path=os.defpath).command_results
    assert ["'port' => 81" in result.output for result in results[:2]] == [True, True]
    assert [result.status for result in results[3:]] == ["refused"] * len(closed)
    assert "hunter2" not in str(results)
    assert run_step(request, path=os.defpath).command_results[0].status == "refused"


def test_a_search_reads_links_to_files_and_names_what_it_skips(tmp_path_factory: pytest.TempPathFactory) -> None:
    app = tmp_path_factory.mktemp("links").resolve()
    (app / "enabled").mkdir()
    (app / "front").write_text("listen 81;\n")
    (app / "front").chmod(0o644)
    for name, destination in {"front": "../front", "up": "..", "gone": "../none"}.items():
        (app / "enabled" / name).symlink_to(destination)
    request = replace(step(f"grep -R listen {app}/enabled 2>/dev/null"), folders=(str(app),))
    assert sorted(run_step(request, path=os.defpath).command_results[0].output.splitlines()) == [
        f"{app}/enabled/front:listen 81;",
        f"{app}/enabled/gone: skipped, a link that leads to no regular file",
        f"{app}/enabled/up: skipped, a link to a directory; name it to search it",
    ]


def test_a_log_that_not_all_may_read_is_read_once_its_folder_is_allowed(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    app = tmp_path_factory.mktemp("logs").resolve()
    (app / "app.log").write_text("failed\n")
    (app / "app.log").chmod(0o640)
    request = step(f"cat {app}/app.log", f"cat {app}/*.log")
    named, matched = run_step(request, path=os.defpath).command_results
    assert (named.status, named.output) == ("refused", "")
    assert "only if every user may read it" in named.error
    assert f"'nanny-agent allow {app}'" in named.error
    assert "app.log: skipped, not every user may read it" in matched.output
    allowed = run_step(replace(request, folders=(str(app),)), path=os.defpath).command_results
    assert [result.output for result in allowed] == ["failed\n"] * 2


@pytest.mark.parametrize("folder", ["/", "opt", "/opt/*", "/opt/../etc", "/opt/a b", "/etc", "/proc/1", "/root/app"])
def test_a_policy_names_only_plain_folders_of_applications(tmp_path: Path, folder: str) -> None:
    (tmp_path / "policy.toml").write_text(f'folders = ["/opt/App/", "{folder}"]')
    with pytest.raises(SettingsError, match="the folder of an application"):
        policy.load(str(tmp_path / "policy.toml"))
