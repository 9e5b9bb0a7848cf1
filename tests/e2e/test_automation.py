"""The examples of docs/automation.md meet a release that leaves a blank page.

Control plane, agent, health check and the examples' programs are real; Proxmox VE and its guests are the demo's
simulation. A shell stands in for cron, and Homepage is not run: the tile's request is sent, and its fields are read.
"""

import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx
import pytest
import yaml

from nanny_ops.lab.demo.demo_guests import DB, WEB
from nanny_ops.lab.demo.stage import PROGRAMS
from tests.e2e.blank_page import ADDRESS, CONTENT, GUILTY, PAGE, Site, ansible, block, open_site
from tests.support.installed_collection import install_collection
from tests.support.programs import need_program
from tests.support.tree import ROOT

HELD = f"Held: {GUILTY} 1.2-1"


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with open_site(tmp_path) as made:
        yield made


def cron(site: Site, *, rolls_back: bool) -> tuple[int, str]:
    line = block("## Cron").split(maxsplit=5)[5].strip().replace("/usr/local/bin", str(PROGRAMS))
    code, printed = site.run(line if rolls_back else f"{line} --rollback never")
    assert bool(printed) == bool(code), printed
    return code, printed


def api(site: Site, *, rolls_back: bool) -> tuple[int, str]:
    need_program("curl")
    need_program("jq")
    script = block("## The API")
    code, refusal = site.run(f". ~/.nanny-env\n{script.replace('careful', 'carefull')}")
    assert code != 0
    assert "carefull" in refusal
    if not rolls_back:
        script = script.replace('"careful": true', '"careful": true, "policy": {"rollback": "never"}')
    return site.run(f". ~/.nanny-env\n{script}")


def playbook(site: Site, *, rolls_back: bool) -> tuple[int, str]:
    plays = yaml.safe_load(block("a task of your own"))
    if not rolls_back:
        plays[0]["tasks"][0]["nanny.ops.rollout"]["rollback"] = "never"
    (site.home / "night.yml").write_text(json.dumps(plays))
    return ansible(site, "night.yml")


def shipped_playbook(site: Site, *, rolls_back: bool) -> tuple[int, str]:
    (site.home / "nanny.yml").write_text("plugin: nanny.ops.fleet\n")
    options = "" if rolls_back else "-e patch_rollback=never"
    return ansible(site, f"nanny.ops.patch -i nanny.yml -e careful=true {options}")


def reports(site: Site) -> list[str]:
    return [" ".join(text.split()) for text in site.mailbox.texts if "/console/reports/" in text]


def tile(site: Site) -> dict[str, int]:
    text = block("## A dashboard tile").replace("{{HOMEPAGE_VAR_NANNY_TOKEN}}", site.token("read"))
    widget = yaml.safe_load(text.replace(ADDRESS, site.stage.url))[0]["Proxmox"][0]["nanny-ops"]["widget"]
    answer = httpx.get(widget["url"], headers=widget["headers"], trust_env=False, timeout=60).json()
    return {mapping["label"]: len(answer[mapping["field"]]) for mapping in widget["mappings"]}


@pytest.mark.parametrize("example", [cron, api, playbook, shipped_playbook])
def test_an_example_undoes_a_blank_page_and_fails_if_it_may_not(
    site: Site, example: Callable[..., tuple[int, str]]
) -> None:
    site.offer("1.2-1")
    assert len(site.pending(WEB)) > 1
    code, printed = example(site, rolls_back=True)
    assert code == 0, printed
    assert site.page() == CONTENT
    assert site.pending(WEB) == [GUILTY]
    assert site.pending(DB) == []
    assert site.hurried
    site.stage.wait("the report", lambda: any(HELD in text for text in reports(site)))

    site.offer("1.3-1")
    code, printed = example(site, rolls_back=False)
    assert site.page() == "", printed
    assert code != 0, printed
    assert "web1" in printed
    assert site.stage.items("/api/rollouts")[0]["finished_at"]
    assert tile(site)["To repair"] == 1


def test_the_installed_night_undoes_a_blank_page_and_fails_if_a_security_fix_is_held(site: Site) -> None:
    install_collection(site.home)
    commands = re.findall(r"(?m)^\$ (.*)", PAGE.partition("## A playbook")[2])
    preview, night = (f". ~/.nanny-env && LC_ALL=C.UTF-8 {PROGRAMS}/{command}" for command in commands)
    site.offer("1.2-1")
    scans = site.stage.items("/api/rollouts")
    code, printed = site.run(preview)
    assert code == 0, printed
    assert len(site.stage.items("/api/rollouts")) == len(scans)

    code, printed = site.run(night)
    assert code == 0, printed
    assert HELD in " ".join(printed.split())
    assert site.page() == CONTENT
    assert site.pending(WEB) == [GUILTY]
    assert site.pending(DB) == []

    site.offer("1.3-1", security=True)
    code, printed = site.run(night)
    assert code == 2, printed
    assert "web1" in printed
    assert site.page() == CONTENT


def test_the_request_of_the_readme_starts_a_careful_run(site: Site) -> None:
    need_program("curl")
    (line,) = re.findall(r"(?m)^\$ (.*curl .*)", (ROOT / "README.md").read_text())
    code, printed = site.run(f". ~/.nanny-env && {line}")
    assert code == 0, printed
    run = json.loads(printed)
    assert run["request"]["policy"]["protect"] == "prefer-snapshot"
    site.stage.post(f"/api/rollouts/{run['id']}/abort", {})
