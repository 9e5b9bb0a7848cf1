"""Agent and helper on Debian 13, whose Python is strict, ask the API of their node without a setting."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.lab import ADMIN_TOKEN
from nanny_ops.lab.systemd_machine import SystemdMachine
from tests.machines.agent_node import PYTHON, AgentNode
from tests.machines.conftest import need_machines
from tests.support.machines.machine_lab import MachineLab
from tests.support.tiers import SUITES

pytestmark = pytest.mark.machine
TOKEN = "/etc/nanny-ops/pve-job-token"
ASK = """
import sys
from nanny_ops.agent import app, settings
from nanny_ops.helper import settings as helper
from nanny_ops.machine.readings import host
from nanny_ops.machine.proxmox.client import Client

if sys.argv[1] == "helper":
    access = helper.load(None).proxmox.access
else:
    given = settings.load({}, {"NANNY_AGENT_PVE_TOKEN": sys.stdin.read()}, needs_url=False)
    access = app.proxmox_access(given, host.describe({}))
with Client(access) as client:
    print(client.get("version")["release"])
"""


@pytest.fixture
def site(tmp_path: Path, package: Path) -> Iterator[tuple[MachineLab, AgentNode]]:
    need_machines()
    image = machine_image(cache_dir(dict(os.environ)), SUITES[1])
    with SystemdMachine(image, tmp_path / "machine", hostname="pve1") as machine:
        plan = LabPlan(nodes=1, guests=1, real=0)
        with MachineLab(plan, tmp_path, tmp_path / "cache", machines={"pve1": machine}) as lab:
            node = AgentNode(machine, package, tmp_path)
            node.install()
            node.write(TOKEN, token(lab), "600")
            yield lab, node


def token(lab: MachineLab) -> str:
    return f"{ADMIN_TOKEN}={lab.tokens[ADMIN_TOKEN].secret}"


def test_node_api_stays_trusted_after_ca_renewal_or_a_custom_certificate(site: tuple[MachineLab, AgentNode]) -> None:
    lab, node = site

    def ask(who: str) -> str:
        asked = [PYTHON, "-c", ASK, who]
        argv = asked if who == "helper" else ["runuser", "--user", "nannyagent", "--", *asked]
        done = node.machine.run(argv, stdin=token(lab).encode())
        return (done.stdout or done.stderr).decode()

    def both() -> list[str]:
        return [ask("agent").strip(), ask("helper").strip()]

    assert both() == [lab.plan.version] * 2
    lab.renew_authority()
    assert both() == [lab.plan.version] * 2
    lab.upload_certificate("pve1", "pve1.example.org")
    assert both() == [lab.plan.version] * 2
