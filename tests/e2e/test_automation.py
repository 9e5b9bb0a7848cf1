"""The examples of docs/automation.md meet a release that leaves a blank page.

Control plane, agent, health check and the examples' programs are real; Proxmox VE and its guests are the demo's
simulation. A shell stands in for cron, and Homepage is not run: the tile's request is sent, and its fields are read.
"""

import json
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import httpx
import pytest
import yaml

from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.demo_guests import DB, WEB
from nanny_ops.lab.demo.stage import PROGRAMS, Stage, cluster, control_plane
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests.simulated import Package
from nanny_ops.lab.lab import Lab
from tests.fakes.receiver import Mailbox, serve_mail
from tests.support.installed_collection import install_collection
from tests.support.programs import need_program
from tests.support.tree import ROOT

PAGE = (ROOT / "docs/automation.md").read_text()
ADDRESS = "https://ops.example.com:8443"
GUILTY, INBOX, CONTENT = "demo-webmail", "srv/inbox.html", "<h1>Inbox</h1><p>There are three new messages.</p>\n"
#: After any newer version the server still runs, and answers with 200.
POSTINST = f"dpkg-query -W {GUILTY} | grep -qF 1.0-1 || : >{INBOX}\n"
HELD = f"Held: {GUILTY} 1.2-1"


def block(after: str) -> str:
    """Return the first block of code after a text of the page."""
    return re.findall(r"(?s)```\w+\n(.*?)```", PAGE.partition(after)[2])[0]


@dataclass(frozen=True)
class Site:
    stage: Stage
    lab: Lab
    home: Path
    mailbox: Mailbox
    #: The rollouts that have waited for their recheck.
    hurried: list[str] = field(default_factory=list)

    def token(self, *scopes: str) -> str:
        return self.stage.post("/api/tokens", {"name": "-".join(scopes), "scopes": scopes})["token"]

    def offer(self, version: str, *, security: bool = False) -> None:
        guest = self.lab.power.simulated(WEB)
        others = [package for package in guest.packages() if package.name != GUILTY]
        guest.write_packages([*others, Package(GUILTY, "1.0-1", version, security)])
        self.stage.check_for_updates({"kinds": ["lxc", "qemu"]})

    def pending(self, vmid: int) -> list[str]:
        return [one.name for one in self.lab.power.simulated(vmid).packages() if one.candidate != one.installed]

    def page(self) -> str:
        return (self.lab.guest(WEB).rootfs / INBOX).read_text()

    def run(self, line: str) -> tuple[int, str]:
        """Run a line with as few variables as cron gives; return its exit code and all that it has printed."""
        environ = {"HOME": str(self.home), "PATH": "/usr/bin:/bin"}
        log = self.home / "printed"
        with log.open("w") as output:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            process = subprocess.Popen(["/bin/sh", "-c", line], env=environ, cwd=self.home, **streams)
        try:
            self.stage.wait("the example", lambda: self._hurry() or process.poll() is not None)
        finally:
            process.kill()
        return process.wait(), log.read_text()

    def _hurry(self) -> None:
        """End the 15 minutes before the recheck, as an admin can."""
        for rollout in self.stage.get("/api/rollouts", state="baking")["items"]:
            self.stage.post(f"/api/rollouts/{rollout['id']}/skip-ring", {})
            self.hurried.append(rollout["id"])


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with tempfile.TemporaryDirectory(prefix="nanny-test-") as name:  # simulated guests cannot enter ``tmp_path``
        folder = Path(name)
        folder.chmod(0o711)
        lab = Lab(LabPlan(nodes=1, guests=2, real=0), folder, whole=False)
        with serve_mail() as mailbox, control_plane(folder, 0, {}) as stage, cluster(stage, lab):
            root = lab.guest(WEB).rootfs
            demo_guests.run_in(lab, WEB, f"printf '{CONTENT}' >{INBOX}; simulated-server start {GUILTY} 8080 {INBOX}")
            (root / "var/lib/simulated/postinst").write_text(POSTINST)
            stage.post("/api/notifications", {"name": "me", "url": mailbox.url, "rules": ["digest", "failures"]})
            made = Site(stage, lab, tmp_path, mailbox)
            variables = block("these variables").replace(ADDRESS, stage.url)
            variables = variables.replace("nanny-ops-ca.pem", "certs/ca-certificates.crt")
            (tmp_path / ".nanny-env").write_text(variables.replace("the-token", made.token("read", "patch")))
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
    return _ansible(site, "night.yml")


def shipped_playbook(site: Site, *, rolls_back: bool) -> tuple[int, str]:
    (site.home / "nanny.yml").write_text("plugin: nanny.ops.fleet\n")
    options = "" if rolls_back else "-e patch_rollback=never"
    return _ansible(site, f"nanny.ops.patch -i nanny.yml -e careful=true {options}")


def _ansible(site: Site, arguments: str) -> tuple[int, str]:
    variables = f"LC_ALL=C.UTF-8 ANSIBLE_CONFIG={ROOT}/ansible.cfg"
    return site.run(f". ~/.nanny-env && {variables} {PROGRAMS}/ansible-playbook {arguments}")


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
    code, printed = site.run(preview)
    assert code == 0, printed
    assert site.stage.items("/api/rollouts") == []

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
