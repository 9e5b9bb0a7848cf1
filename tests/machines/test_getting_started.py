"""docs/getting-started.md leads to a patched guest: its commands are typed on new machines as they stand there.

Names in the page are names of the machines. What the page asks a person to put in (the code that a machine shows, the
secret of the token) is taken from what was printed before.
"""

import json
import os
import re
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.image import cache_dir
from nanny_ops.lab.systemd_machine import SystemdMachine
from tests.machines.admin_terminal import Answer, Terminal
from tests.machines.conftest import need_machines
from tests.machines.documented_commands import CLONE, Command, pattern, read
from tests.support.molecule.testbed import Testbed
from tests.support.molecule.testbed_plan import MachinePlan, TestbedPlan
from tests.support.tiers import SUITES
from tests.support.tree import ROOT

# The packages are built on the way, and the first test may have to make the images.
pytestmark = [pytest.mark.machine, pytest.mark.timeout(1800)]
PAGE = ROOT / "docs/getting-started.md"
PLANE, NODE, GUEST = "ops.example.com", "pve1", 101
#: Debian -> the Proxmox VE that is based on it.
RELEASES = {"bookworm": "8.4", "trixie": "9.2"}
TOKEN, FORMER_TOKEN = "/etc/credstore/nanny-agent.pve-token", "/etc/nanny-ops/pve-token"
PASSWORD = "only for this test"
ANSWERS = (
    Answer(r"\(yes/no/\[fingerprint\]\)\? ", "yes"),
    Answer(r"(?i)(?:password[^\n:]*|once more): ?$", PASSWORD),
    Answer(r"\[y/N\]: ?$", "y"),
)
#: What the page shows in the place of something that was printed before: how it stands there -> how it was printed.
PLACEHOLDERS = {
    r"(?<=agent approve )\w+": r"enter the code\s+(\w+)",
    r"(?<==)0{8}(-0{4}){3}-0{12}": r"value +│ ([0-9a-f-]{36})",
}
#: What a command prints that then waits for a person elsewhere.
WAITS = {"nanny-agent register": r"good for \d+ minutes"}
#: What shows the page's lines only after the agent's first report, and the seconds for which it is typed again.
STATUS, FIRST_REPORT = "nanny-agent status", 60


class Administrator:
    """Has a terminal on each machine and one in a clone of the repository."""

    def __init__(self, terminals: dict[str, Terminal]) -> None:
        self.terminals = terminals
        self.waiting: set[str] = set()

    def type(self, command: Command) -> None:
        """Type a command where the page says, and compare what is printed with what the page shows."""
        terminal = self.terminals[command.place]
        if command.place in self.waiting:
            terminal.wait()
            self.waiting.remove(command.place)
        until = next((shown for begins, shown in WAITS.items() if command.text.startswith(begins)), "")
        printed = terminal.type(self.filled(command.text), until)
        if until:
            self.waiting.add(command.place)
        ends = time.monotonic() + (FIRST_REPORT if command.text == STATUS else 0)
        while missing := [line for line in command.shown if not pattern(line).search(printed)]:
            assert time.monotonic() < ends, f"{PAGE.name}:{command.line}: not printed: {missing}\n{printed}"
            printed = terminal.type(STATUS, "")

    def filled(self, text: str) -> str:
        """Put what was printed before in the place of the page's examples."""
        printed = "".join(terminal.transcript for terminal in self.terminals.values())
        for placeholder, source in PLACEHOLDERS.items():
            if re.search(placeholder, text):
                text = re.sub(placeholder, re.findall(source, printed)[-1], text)
        return text


@pytest.fixture(scope="module", params=SUITES)
def testbed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Testbed]:
    """A node of Proxmox VE with a container, and a new machine with the other Debian for the control plane."""
    need_machines()
    node, release = request.param, RELEASES[request.param]
    (plane,) = set(SUITES) - {node}
    machines = [MachinePlan(NODE, image=node, lab=True), MachinePlan(PLANE, image=plane)]
    plan = TestbedPlan(machines, control_plane=False, proxmox=release)
    with Testbed(plan, tmp_path_factory.mktemp("testbed"), cache_dir(dict(os.environ))) as made:
        make_like_new(made.machines[NODE])
        yield made


def make_like_new(machine: SystemdMachine) -> None:
    """Remove the lab's own user, and let root in by password, as Proxmox VE does and Debian does not."""
    machine.must("pveum", "user", "delete", "nanny@pve")
    assert machine.run(["chpasswd"], stdin=f"root:{PASSWORD}".encode()).exit_code == 0
    machine.must("sh", "-c", "echo PermitRootLogin yes >/etc/ssh/sshd_config.d/root.conf; systemctl restart ssh")


@pytest.fixture
def administrator(testbed: Testbed, tmp_path: Path) -> Iterator[Administrator]:
    """One who may log in as root on both machines."""
    environ = {**os.environ, "TERM": "xterm"}
    known = ["-o", f"UserKnownHostsFile={testbed.known_hosts}", "-i", str(testbed.key_file)]
    with ExitStack() as open_ones:
        terminals = {
            name: Terminal(["ssh", "-t", *known, f"root@{machine.address}"], ANSWERS, environ)
            for name, machine in testbed.machines.items()
        }
        terminals[CLONE] = Terminal(in_clone(testbed, tmp_path), ANSWERS, environ)
        for terminal in terminals.values():
            open_ones.callback(terminal.close)
        yield Administrator(terminals)


def in_clone(testbed: Testbed, home: Path) -> list[str]:
    """Return what starts a shell in this repository that knows the machines' names and has a key for them."""
    hosts, config = home / "hosts", home / "ssh_config"
    known = "".join(f"{machine.address} {name}\n" for name, machine in testbed.machines.items())
    hosts.write_text(Path("/etc/hosts").read_text() + known)
    config.write_text(f"IdentityFile {testbed.key_file}\nUserKnownHostsFile {home}/known\n")
    mounts = f"mount --bind {hosts} /etc/hosts && mount --bind {config} /etc/ssh/ssh_config"
    shell = f"cd {ROOT} && {mounts} && exec bash --noprofile --norc -i"
    return ["unshare", "--mount", "--propagation", "private", "sh", "-c", shell]


def test_the_page_leads_to_a_patched_guest(testbed: Testbed, administrator: Administrator) -> None:
    for command in read(PAGE.read_text()):
        administrator.type(command)
    assert not administrator.waiting, "a command still waits when the page ends"
    version = ["pct", "exec", str(GUEST), "--", "dpkg-query", "--show", "--showformat=${Version}", "nanny-demo-web"]
    assert testbed.machines[NODE].must(*version) == "1.1-1"
    forecast_follows_the_second_token(testbed.machines[NODE], administrator.terminals[PLANE])


def forecast_follows_the_second_token(node: SystemdMachine, plane: Terminal) -> None:
    """The page makes no token for jobs, and a schedule says so until the helper has one that may make snapshots."""
    plane.type("nanny-ops window add night --cron '0 2 1 1 *' --duration 2h --time-zone UTC", "")
    terms = f"--window night --vmid {GUEST} --apply --protect prefer-snapshot --reboot if-required"
    said = plane.type(f"nanny-ops schedule add web {terms}", "")
    assert ("no API token for jobs" in said, "does not allow" in said) == (True, False), said
    node.must("pveum", "user", "add", "nanny-job@pve")
    node.must("pveum", "acl", "modify", "/", "--users", "nanny-job@pve", "--roles", "PVEAuditor")
    printed = node.must("pveum", "user", "token", "add", "nanny-job@pve", "agent", "--privsep", "0")
    token = f"nanny-job@pve!agent={re.findall('[0-9a-f-]{36}', printed)[-1]}"
    node.run(["install", "-m", "600", "/dev/stdin", "/etc/nanny-ops/pve-job-token"], stdin=token.encode())
    node.must("systemctl", "stop", "nanny-agent-helper")
    ends = time.monotonic() + FIRST_REPORT  # on a busy machine the agent answers later than a request waits
    while "lacks VM.Snapshot" not in (said := plane.type("nanny-ops schedule change web --reboot always", "")):
        assert time.monotonic() < ends, said


def test_status_says_why_proxmox_is_not_read(testbed: Testbed) -> None:
    node = testbed.machines[NODE]
    node.must("mv", TOKEN, "/root/token")
    assert TOKEN in proxmox(node, read=False)["reason"], "it says where to put the token"
    node.must("cp", "/root/token", FORMER_TOKEN)
    proxmox(node, read=True)
    node.must("sh", "-c", f"echo 'pve_token_file = \"{FORMER_TOKEN}\"' >>/etc/nanny-ops/agent.toml")
    reason = proxmox(node, read=False)["reason"]
    assert f"{FORMER_TOKEN} cannot be read" in reason
    assert f"move it to {TOKEN}" in reason


def proxmox(node: SystemdMachine, *, read: bool) -> dict[str, Any]:
    """Restart the agent, which may fail, and return what its status says of Proxmox VE once it is as expected."""
    node.run(["systemctl", "restart", "nanny-agent"])
    ends = time.monotonic() + 60
    while True:
        found: dict[str, Any] = json.loads(node.run(["nanny-agent", "status", "--json"]).stdout)["proxmox"]
        if found["read"] == read and "not read it yet" not in found["reason"]:
            return found
        assert time.monotonic() < ends, found
        time.sleep(0.5)
