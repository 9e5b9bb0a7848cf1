"""The commands of docs/development/releasing.md and of the hosted CI exist, and generated files are marked."""

import re
import subprocess
from pathlib import Path

import yaml

from release import carried
from tests.support.processes import TIME_LIMIT
from tests.support.shards import SHARDS
from tests.support.tree import ROOT

PAGE = (ROOT / "docs/development/releasing.md").read_text()
WORKFLOW = (ROOT / ".github/workflows/ci.yml").read_text()


def _shell(line: str, cwd: Path = ROOT) -> str:
    return subprocess.run(
        ["sh", "-c", line], cwd=cwd, capture_output=True, text=True, timeout=TIME_LIMIT, check=True
    ).stdout


def _documented(start: str) -> str:
    return next(line for line in PAGE.splitlines() if line.startswith(start))


def test_run_has_every_command_that_the_page_names() -> None:
    named = set(re.findall(r"\./run ([a-z-]+)", PAGE))
    assert {"release", "package", "wheelhouse", "collection"} <= named
    assert named <= set(re.findall(r"^  ([a-z-]+)", _shell("./run"), re.MULTILINE))


def test_a_commit_on_which_a_part_has_not_passed_gets_no_tag(tmp_path: Path) -> None:
    (tmp_path / "run").write_text('#!/bin/sh\necho "$@"; exit 1\n')
    (tmp_path / "run").chmod(0o755)
    printed = _shell(_documented("./run test due --dry-run").replace("git tag", "echo tagged") + " || true", tmp_path)
    assert printed == "test due --dry-run\n"


def test_the_search_for_the_version_finds_the_package_the_collection_and_examples() -> None:
    files = {Path(line.partition(":")[0]).name for line in _shell(_documented("git grep")).splitlines()}
    assert {"__init__.py", "galaxy.yml", "install.md", "getting-started.md", "site.yml"} <= files


def test_the_second_list_of_checksums_has_every_released_file(tmp_path: Path) -> None:
    table = "\n".join(line for line in PAGE.splitlines() if line.startswith("| `./run"))
    names = sorted(re.findall(r"`([\w-]+VERSION[\w.-]+)`", table))
    (tmp_path / "dist").mkdir()
    for name in (*names, "SHA256SUMS"):
        (tmp_path / "dist" / name).write_text(name)
    _shell(_documented("(cd dist"), tmp_path)
    assert len(names) == 5
    assert sorted((tmp_path / "dist/SHA256SUMS.all").read_text().split()[1::2]) == names


def test_the_workflow_can_only_read_and_pins_its_actions() -> None:
    workflow = yaml.safe_load(WORKFLOW)
    jobs = workflow["jobs"].values()
    assert workflow["permissions"] == {"contents": "read"}
    assert not any("permissions" in job for job in jobs)
    commands = [job["steps"][-1]["run"] for job in jobs]
    assert commands == [".ci/run", "./run test shard ${{ matrix.name }}", "./run test full"]
    assert workflow["jobs"]["shard"]["strategy"]["matrix"]["name"] == [shard.name for shard in SHARDS]
    actions = [step["uses"] for job in jobs for step in job["steps"] if "uses" in step]
    assert [action for action in actions if not re.search(r"@[0-9a-f]{40}$", action)] == []


def test_the_files_that_the_collection_carries_are_marked_as_generated() -> None:
    marked = _shell("git ls-files ':(attr:linguist-generated)' ':!docs' ':!requirements'").split()
    wanted = {*carried.modules(), *(carried.FOLDER / name for name in carried.files())}
    assert wanted <= {ROOT / name for name in marked}
