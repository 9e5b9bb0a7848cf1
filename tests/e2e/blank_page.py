"""The demo's simulation with a guest whose next update leaves a blank page, and the variables of docs/automation.md."""

import re
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import httpx

from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.demo_guests import WEB
from nanny_ops.lab.demo.stage import PROGRAMS, Stage, cluster, control_plane
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests.simulated import Package
from nanny_ops.lab.lab import Lab
from tests.fakes.receiver import Mailbox, serve_mail
from tests.support.tree import ROOT

PAGE = (ROOT / "docs/automation.md").read_text()
ADDRESS = "https://ops.example.com:8443"
GUILTY, INBOX, CONTENT = "demo-webmail", "srv/inbox.html", "<h1>Inbox</h1><p>There are three new messages.</p>\n"
#: With any newer version the server still runs, and answers with 200.
POSTINST = f"if dpkg-query -W {GUILTY} | grep -qF 1.0-1; then printf '{CONTENT}'; fi >{INBOX}\n"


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
    #: The session of the console, once a test has signed in.
    cookies: httpx.Cookies = field(default_factory=httpx.Cookies)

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


@contextmanager
def open_site(tmp_path: Path) -> Iterator[Site]:
    with tempfile.TemporaryDirectory(prefix="nanny-test-") as name:  # simulated guests cannot enter ``tmp_path``
        folder = Path(name)
        folder.chmod(0o711)
        lab = Lab(LabPlan(nodes=1, guests=2, real=0), folder, whole=False)
        with serve_mail() as mailbox, control_plane(folder, 0, {}) as stage, cluster(stage, lab):
            root = lab.guest(WEB).rootfs
            lab.power.simulated(WEB).name_release()
            demo_guests.run_in(lab, WEB, f"printf '{CONTENT}' >{INBOX}; simulated-server start {GUILTY} 8080 {INBOX}")
            (root / "var/lib/simulated/postinst").write_text(POSTINST)
            stage.post("/api/notifications", {"name": "me", "url": mailbox.url, "rules": ["digest", "failures"]})
            made = Site(stage, lab, tmp_path, mailbox)
            variables = block("these variables").replace(ADDRESS, stage.url)
            variables = variables.replace("nanny-ops-ca.pem", "certs/ca-certificates.crt")
            (tmp_path / ".nanny-env").write_text(variables.replace("the-token", made.token("read", "patch")))
            yield made


def ansible(site: Site, arguments: str) -> tuple[int, str]:
    variables = f"LC_ALL=C.UTF-8 ANSIBLE_CONFIG={ROOT}/ansible.cfg"
    return site.run(f". ~/.nanny-env && {variables} {PROGRAMS}/ansible-playbook {arguments}")
