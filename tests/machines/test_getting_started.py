"""The three commands of the README, and those of docs/getting-started.md, are typed on new machines as they stand.

Proxmox VE 8 is one node that installs from the archive, with DHCP. Proxmox VE 9, in a shard, is three
nodes, a clone, and a fixed address. No machine has a route out of the testbed's network.
"""

import json
import os
import re
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from email.message import EmailMessage
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from tests.fakes.receiver import Mailbox
from tests.machines import new_cluster
from tests.machines.admin_terminal import Answer, Terminal
from tests.machines.conftest import need_machines
from tests.machines.documented_commands import Command, pattern, read, split
from tests.support.built import built_release
from tests.support.machines.system_container import POOL, TEMPLATE
from tests.support.molecule.testbed import Testbed
from tests.support.molecule.testbed_plan import MachinePlan, TestbedPlan
from tests.support.processes import TIME_LIMIT
from tests.support.tiers import SUITES
from tests.support.tree import ROOT
from tests.support.waiting import until

# The packages are built on the way, and the first test may have to make the images.
pytestmark = [pytest.mark.machine, pytest.mark.timeout(2400)]
INSTALL = (ROOT / "README.md").read_text().partition("## Install\n")[2].split("```")[1]
README = [text for _, text in split(INSTALL.splitlines()[1:])]
IN_CONTAINER, _, ON_MACHINE = (ROOT / "docs/getting-started.md").read_text().partition("## On a machine of its own")
PLANE, NODE, EMAIL = "ops.example.com", "pve1", "you@example.com"
CONTAINER, GOOD, BAD = "100", 101, 102
#: Debian -> the Proxmox VE that is based on it, and the number of its nodes.
CLUSTERS = {"bookworm": ("8.4", 1), "trixie": ("9.2", 3)}
CLONE, FILES = "/srv/clone", "/srv/dist"
TOKEN, FORMER_TOKEN = "/etc/credstore/nanny-agent.pve-token", "/etc/nanny-ops/pve-token"
JOB_TOKEN = "/etc/nanny-ops/pve-job-token"
#: Seconds for a whole night, on a busy machine.
NIGHT = 900


@dataclass
class Site:
    """A cluster on which the README has been followed, and the mail server of its admin."""

    testbed: Testbed
    terminal: Terminal
    mailbox: Mailbox
    #: What each command of the README has printed.
    printed: list[str]

    @property
    def node(self) -> SystemdMachine:
        return self.testbed.machines[NODE]

    def inside(self, *argv: str, vmid: int | str = CONTAINER) -> str:
        """Return what a program prints in a container, on whichever node that is."""
        node = self.testbed.machines[self.testbed.proxmox.cluster.guests[int(vmid)].node]
        return node.must("pct", "exec", str(vmid), "--", *argv, timeout=TIME_LIMIT)

    def ask(self, *words: str) -> Any:
        return json.loads(self.inside("nanny-ops", *words, "--json"))


@pytest.fixture
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """What ``./run release`` writes."""
    need_machines()
    return built_release(tmp_path_factory)


def log_in(testbed: Testbed, name: str, *answers: Answer) -> Terminal:
    """Return root's terminal on a machine; a question without an answer of its own gets the default."""
    known = ["-o", f"UserKnownHostsFile={testbed.known_hosts}", "-i", str(testbed.key_file)]
    argv = ["ssh", "-t", *known, f"root@{testbed.machines[name].address}"]
    answers = (Answer("first admin: $", EMAIL), *answers, Answer(r"\[y/N\]:? ?$", "y"), Answer(r"\]: $", ""))
    return Terminal(argv, answers, {**os.environ, "TERM": "xterm"}, patience=NIGHT)


def unpack(terminal: Terminal) -> None:
    """Type the commands with which docs/install.md unpacks the archive."""
    terminal.type(f"cp {FILES}/* .")
    block = (ROOT / "docs/install.md").read_text().partition("### The archive")[2].split("```")[1]
    for _, text in split(block.splitlines()[1:]):
        terminal.type(text)


@pytest.fixture(params=SUITES)
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, dist: Path) -> Iterator[Site]:
    suite, (release, nodes), cache = request.param, CLUSTERS[request.param], cache_dir(dict(os.environ))
    from_clone, template = nodes > 1, prepared_image(cache, base=machine_image(cache, suite))
    binds = {str(new_cluster.lend_curl(tmp_path_factory.mktemp("curl"))): new_cluster.CURL, str(dist): FILES}
    wheels = {str(path): f"/srv/{path.name}" for path in new_cluster.wheels_to_build()} if from_clone else {}
    binds |= {str(template): TEMPLATE} | wheels | ({str(ROOT): CLONE} if from_clone else {})
    machines = [MachinePlan(f"pve{number + 1}", suite, updates=True, lab=True, binds=binds) for number in range(nodes)]
    plan = TestbedPlan(machines, control_plane=False, proxmox=release, containers=2)
    with ExitStack() as stack:
        testbed = stack.enter_context(Testbed(plan, tmp_path_factory.mktemp("testbed"), cache))
        node = testbed.machines[NODE]
        new_cluster.make_like_new(testbed, dhcp=not from_clone)
        # Otherwise the simulated VM would miss the ports of tests that end meanwhile.
        new_cluster.separate_from_host(testbed.proxmox)
        new_cluster.offer_bad_update(testbed, BAD)
        testbed.proxmox.cluster.update(BAD, tags="prod")
        testbed.proxmox.cluster.update(GOOD, tags="test")
        mailbox, trust = stack.enter_context(new_cluster.mail_server(node.host_address))
        answer = Answer(r"fixed IP address for it \[yes\]: $", str(node.network.interface(POOL)) if from_clone else "")
        site = Site(testbed, stack.enter_context(closing(log_in(testbed, NODE, answer))), mailbox, [])
        if from_clone:
            new_cluster.make_without_pip(node, list(wheels.values()), tmp_path_factory.mktemp("apt"))
            site.terminal.type(f"cd {CLONE}")
        else:
            unpack(site.terminal)
        site.printed.append(site.terminal.type(README[0]))
        site.inside("sh", "-c", trust)
        site.printed += [site.terminal.type(command) for command in README[1:]]
        yield site
        (testbed.home / "transcript").write_text(site.terminal.transcript)


def assert_shown(command: Command, printed: str) -> None:
    missing = [line for line in command.shown if not pattern(line).search(printed)]
    assert not missing, f"{command.text}: not printed: {missing}\n{printed}"


def test_the_three_commands_lead_to_a_night_and_the_printed_line_joins_a_node(site: Site) -> None:
    """Each step begins with what the one before has left."""
    the_guide_has_the_three_commands_of_the_readme_and_what_they_print(site)
    the_control_plane_is_in_an_unprivileged_container_and_only_the_agent_on_the_node(site)
    daemon_token_has_only_audit_privileges_and_lacks_none(site)
    the_password_that_is_shown_signs_in_at_the_address_that_is_shown(site)
    scheduled_run_patches_one_guest_rolls_one_back_and_mails_a_report(site)
    the_same_command_upgrades_after_a_backup(site)
    schedule_warns_of_a_missing_or_underprivileged_job_token(site)
    status_says_why_proxmox_is_not_read(site)
    the_printed_line_joins_a_node_that_has_left(site)


def the_guide_has_the_three_commands_of_the_readme_and_what_they_print(site: Site) -> None:
    commands = read(IN_CONTAINER)
    assert [command.text for command in commands[:3]] == [text.partition("  #")[0].rstrip() for text in README]
    for command, printed in zip(commands, site.printed, strict=False):
        assert_shown(command, printed)
    for command in commands[3:]:
        assert_shown(command, site.terminal.type(command.text))


def the_control_plane_is_in_an_unprivileged_container_and_only_the_agent_on_the_node(site: Site) -> None:
    assert len(re.findall(r"(?m)(?:\]|first admin): ", site.printed[0])) == 3, "questions"
    settings = site.node.must("pct", "config", CONTAINER).splitlines()
    assert {"unprivileged: 1", "onboot: 1", "features: nesting=1", "tags: nanny-ops"} <= set(settings)
    assert site.inside("cat", "/proc/self/uid_map").split() == ["0", "100000", "65536"]
    units = ("nanny-ops.service", "nanny-ops-backup.timer", "nanny-ops-certificate.timer")
    assert site.inside("systemctl", "is-enabled", *units).split() == ["enabled"] * 3
    assert site.inside("systemctl", "is-active", *units).split() == ["active"] * 3
    assert 'advisory_feeds = "on"' in site.inside("cat", "/etc/nanny-ops/control.toml")
    assert EMAIL in site.terminal.type("nanny-ops-admin user list")
    assert site.node.must("ls", "/opt").split() == ["nanny-agent"]
    assert "nanny-ops" not in site.node.must("ls", "/var/tmp", "/tmp", "/var/lib", "/usr/share")
    assert "nanny-ops-install" not in site.inside("ls", "/var/tmp")
    assert site.testbed.proxmox.cluster.storages["local"].volumes_on(NODE) == [], "the template is removed"
    assert len(site.ask("agent", "list")) == len(site.testbed.machines)
    for node in site.testbed.machines.values():
        assert "The policy is strict" in node.must("nanny-agent", "policy")
    assert re.search(r"(?m)^curl .* --strict --cluster", site.printed[0])


def daemon_token_has_only_audit_privileges_and_lacks_none(site: Site) -> None:
    held = site.testbed.proxmox.access.privileges(f"nanny-ops-read@pve!node-{NODE}", f"/vms/{GOOD}")
    assert [name for name in held if not name.endswith(".Audit")] == []
    assert "VM.Snapshot" in site.printed[0].partition("Create it?")[0]
    assert [agent["problems"] for agent in site.ask("agent", "list")] == [[]] * len(site.testbed.machines)


def the_password_that_is_shown_signs_in_at_the_address_that_is_shown(site: Site) -> None:
    names = ("Console", "Password", "Certificate +SHA-256")
    url, password, digest = (re.findall(rf"{name} +(\S+)", site.printed[0])[-1] for name in names)
    login = [
        "nanny-ops",
        "login",
        "--url",
        url.removesuffix("/console"),
        "--email",
        EMAIL,
        "--fingerprint",
        digest,
        "--password-stdin",
    ]
    argv = ["pct", "exec", CONTAINER, "--", "env", "XDG_CONFIG_HOME=/tmp/other", *login]
    done = site.node.run(argv, stdin=password.encode(), timeout=TIME_LIMIT)
    assert done.exit_code == 0, done.stderr


def scheduled_run_patches_one_guest_rolls_one_back_and_mails_a_report(site: Site) -> None:
    """No other night of the tests begins by the real clock, or runs with the units and tokens of an installation."""
    soon = datetime.now(UTC) + timedelta(minutes=1)
    # Nothing names the guilty package here, so a search would take minutes; test_wordpress_nights.py has one.
    shorter = ("--recheck=1m",)
    site.inside("nanny-ops", "schedule", "change", "all-guests", f"--time={soon:%H:%M}", "--time-zone=UTC", *shorter)
    (report,) = until(
        lambda: reports_in(site.mailbox),
        "the mail with the report",
        seconds=NIGHT,
        log=lambda: site.inside("nanny-ops", "task", "history"),
    )
    kept = site.testbed.home / "report.eml"
    kept.write_bytes(report.as_bytes())
    version = ("dpkg-query", "--show", "--showformat=${Version}", "nanny-demo-web")
    assert site.inside(*version, vmid=GOOD) == "1.1-1"
    assert site.inside(*version, vmid=BAD) == "1.0-1"
    assert site.inside(*version) == "1.1-1", "the control plane's own container is patched too"
    assert report["To"] == EMAIL
    assert "1 guest rolled back" in report["Subject"]
    for kind in ("plain", "html"):
        text = text_of(report, kind)
        named = re.findall(r"\b(?:db1|web1)\b", text)
        assert named[0] == "db1", f"what needs a person comes first: {kept}"
        assert "web1" in named
        assert "nanny-demo-tls" in text
        missed = re.findall("not checked again|health check not repeated", " ".join(text.split()))
        assert missed == [], f"the recheck has reached every guest: {kept}"


def reports_in(mailbox: Mailbox) -> list[EmailMessage]:
    return [mail for mail in mailbox.mails if "/console/reports/" in text_of(mail)]


def text_of(mail: EmailMessage, kind: str = "plain") -> str:
    return mail.get_body((kind,)).get_content()


def the_same_command_upgrades_after_a_backup(site: Site) -> None:
    policy = site.node.must("cat", "/etc/nanny-ops/policy.toml")
    site.inside("sh", "-c", "echo 'backup_keep = 9  # mine' >>/etc/nanny-ops/control.toml")
    printed = site.terminal.type(f"{README[0].partition('#')[0]} --no-advisories")
    assert not re.search(r"\]: |Password", printed), "it asks nothing"
    site.inside("test", "-s", re.findall(r"Backed up to (\S+)\.", printed)[0])
    settings = site.inside("cat", "/etc/nanny-ops/control.toml")
    assert 'advisory_feeds = "off"' in settings
    assert "backup_keep = 9  # mine" in settings
    assert site.node.must("cat", "/etc/nanny-ops/policy.toml") == policy
    assert "all-guests" in [schedule["name"] for schedule in site.ask("schedule", "list")]
    assert "all-guests" in site.terminal.type("nanny-ops schedule list"), "the node still has the command"
    assert len(site.ask("agent", "list")) == len(site.testbed.machines)


def schedule_warns_of_a_missing_or_underprivileged_job_token(site: Site) -> None:
    """A schedule warns while the helper has no token, or one that may not make snapshots."""
    site.inside("nanny-ops", "schedule", "remove", "all-guests")  # it runs at the time of day of this test
    month = (datetime.now(UTC) + timedelta(days=90)).month  # the window must stay closed
    site.inside("nanny-ops", "window", "add", "once", f"--cron=0 2 1 {month} *", "--duration=2h", "--time-zone=UTC")
    terms = ("--window=once", f"--guest={GOOD}", "--apply", "--protect=prefer-snapshot")
    site.inside("nanny-ops", "schedule", "add", "web", *terms)
    site.node.must("rm", JOB_TOKEN)
    site.node.must("systemctl", "stop", "nanny-agent-helper")
    site.node.must("systemctl", "restart", "nanny-agent")  # it would notice the loss only within an hour
    await_warning(site, "no API token for jobs")
    site.node.must("cp", TOKEN, JOB_TOKEN)
    site.node.must("systemctl", "stop", "nanny-agent-helper")
    await_warning(site, "lacks VM.Snapshot")


def await_warning(site: Site, warning: str) -> None:
    change = "nanny-ops schedule change web --reboot always"
    # On a busy machine the agent answers later than a request waits.
    until(
        lambda: warning in " ".join(site.terminal.type(change).split()),
        f"the warning '{warning}'",
        log=lambda: site.terminal.type(change),
    )


def status_says_why_proxmox_is_not_read(site: Site) -> None:
    node = site.node
    node.must("mv", TOKEN, "/root/token")
    assert TOKEN in proxmox(node, read=False)["reason"], "it says where to put the token"
    node.must("cp", "/root/token", FORMER_TOKEN)
    proxmox(node, read=True)
    node.must("sh", "-c", f"echo 'pve_token_file = \"{FORMER_TOKEN}\"' >>/etc/nanny-ops/agent.toml")
    reason = proxmox(node, read=False)["reason"]
    assert f"{FORMER_TOKEN} cannot be read" in reason
    assert f"move it to {TOKEN}" in reason
    node.must("sed", "-i", "/^pve_token_file/d", "/etc/nanny-ops/agent.toml")
    node.must("mv", FORMER_TOKEN, TOKEN)


def proxmox(node: SystemdMachine, *, read: bool) -> dict[str, Any]:
    """Restart the agent, which may fail, and return what its status says of Proxmox VE once it is as expected."""
    node.run(["systemctl", "restart", "nanny-agent"])

    def expected_status() -> dict[str, Any]:
        found: dict[str, Any] = json.loads(node.run(["nanny-agent", "status", "--json"]).stdout)["proxmox"]
        if found["read"] != read or "not read it yet" in found["reason"]:
            return {}
        return found

    return until(expected_status, f"a status of Proxmox VE with read={read}")


def the_printed_line_joins_a_node_that_has_left(site: Site) -> None:
    """The installer brings its own package; the line fetches script and package from the control plane."""
    site.terminal.type("nanny-agent leave --yes")
    site.node.must("test", "!", "-e", "/opt/nanny-agent")
    assert NODE not in agents_of(site)

    line = re.findall(r"(?m)^curl .*", site.printed[0])[-1]
    site.terminal.type(f"{line} --allow guests")
    agent = agents_of(site)[NODE]
    assert agent["problems"] == []
    assert agent["health_status"] == "healthy"
    assert "The policy is strict" in site.node.must("nanny-agent", "policy")


def agents_of(site: Site) -> dict[str, dict[str, Any]]:
    """Return the agents that are not revoked, by the names of their nodes."""
    return {agent["hostname"]: agent for agent in site.ask("agent", "list") if not agent["revoked_at"]}


@pytest.mark.parametrize("suite", SUITES[1:])
def test_standalone_control_plane_is_installed_joined_and_upgraded(suite: str, dist: Path, tmp_path: Path) -> None:
    (tmp_path / "curl").mkdir()
    binds = {str(new_cluster.lend_curl(tmp_path / "curl")): new_cluster.CURL, str(dist): FILES}
    machines = [MachinePlan(NODE, image=SUITES[0], lab=True, binds=binds), MachinePlan(PLANE, suite, binds=binds)]
    plan = TestbedPlan(machines, control_plane=False, proxmox="8.4")
    with (
        Testbed(plan, tmp_path, cache_dir(dict(os.environ))) as testbed,
        closing(log_in(testbed, PLANE, Answer(r"reach this machine \[\S+\]: $", PLANE))) as plane,
        closing(log_in(testbed, NODE)) as node,
    ):
        new_cluster.make_like_new(testbed, dhcp=False)
        unpack(plane)
        first, *others = read(ON_MACHINE)
        printed = plane.type(first.text)
        assert_shown(first, printed)
        node.type(re.findall(r"(?m)^curl .*", printed)[-1] + " --allow guests")
        for command in others:
            assert_shown(command, plane.type(command.text))
        upgrade_within_a_version(testbed.machines[PLANE], plane)


def upgrade_within_a_version(machine: SystemdMachine, terminal: Terminal) -> None:
    """Another build of the installed version that cannot be installed changes nothing; one that can replaces it."""
    home = "/opt/nanny-ops/current"
    machine.must("sh", "-c", f"echo >>{home}/manifest.json; touch {home}/old")
    machine.must("mount", "--bind", "/bin/false", machine.must("sh", "-c", "command -v flock").strip())
    assert "The programs were not installed" in terminal.type("! ./run install")
    machine.must("umount", machine.must("sh", "-c", "command -v flock").strip())
    machine.must("test", "-e", f"{home}/old")
    assert "101" in terminal.type("nanny-ops guest list")
    assert "Backed up" in terminal.type("./run install")
    machine.must("test", "!", "-e", f"{home}/old")
    assert "101" in terminal.type("nanny-ops guest list")
