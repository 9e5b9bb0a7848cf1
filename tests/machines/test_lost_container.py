"""The container of the default installation is destroyed; the node's copy of the nightly backup brings it back."""

import os
import re

import pytest

from nanny_ops.installer.backup_copy import COPIES, JOB
from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from tests.fakes.receiver import Mailbox
from tests.machines import new_cluster
from tests.machines.conftest import need_machines
from tests.machines.root_shell import REPORT, Shell
from tests.support.built import built_release
from tests.support.machines.system_container import POOL, POOL_SIZE, TEMPLATE
from tests.support.molecule.testbed import Testbed
from tests.support.molecule.testbed_plan import MachinePlan, TestbedPlan
from tests.support.tiers import SUITES
from tests.support.waiting import until

pytestmark = [pytest.mark.machine, pytest.mark.timeout(3600)]
NODE, EMAIL, CONTAINER, GUEST, FILES = "pve1", "you@example.com", 100, 101, "/srv/dist"
INSTALL = f"nanny-ops-*/run install --yes --email {EMAIL} --no-advisories"
SECRETS = "cd /etc/nanny-ops; stat -c '%n %a %U %G' control.toml tls/*.pem /var/lib/nanny-ops/*.key; cat tls/ca*.pem"
TRUSTED = "cat /etc/nanny-ops/agent.toml /etc/nanny-ops/ca.pem"


def test_a_lost_container_returns_at_another_address(tmp_path_factory: pytest.TempPathFactory) -> None:
    need_machines()
    cache, curl = cache_dir(dict(os.environ)), new_cluster.lend_curl(tmp_path_factory.mktemp("curl"))
    template = prepared_image(cache, base=machine_image(cache, SUITES[0]))
    binds = {str(built_release(tmp_path_factory)): FILES, str(curl): new_cluster.CURL, str(template): TEMPLATE}
    plan = TestbedPlan([MachinePlan(NODE, SUITES[0], lab=True, binds=binds)], control_plane=False, proxmox="8.4")
    with (
        Testbed(plan, tmp_path_factory.mktemp("testbed"), cache) as testbed,
        new_cluster.mail_server(testbed.machines[NODE].host_address) as (mailbox, trust),
    ):
        new_cluster.make_like_new(testbed, dhcp=True)
        node = Shell(testbed.machines[NODE])
        plane = Shell(node.machine, ("pct", "exec", str(CONTAINER), "--"))
        node(f"tar -xf {FILES}/*.tar; {INSTALL}")
        plane(f"{trust}; nanny-ops notification add me --mail {EMAIL} --server {new_cluster.MAIL_SERVER}")
        plane(f"echo a forgotten password | nanny-ops-admin user password --email {EMAIL} --password-stdin")
        back_up(node, plane)
        until(lambda: plane.ask("guest list"), "the inventory", seconds=REPORT, pause=10)
        plane(f"nanny-ops patch {GUEST} --yes")
        before, patched = (plane(SECRETS), node(TRUSTED)), patches(plane)
        assert len(patched) == 1

        address = node.machine.network.interface(POOL + POOL_SIZE)
        node(f"pct stop {CONTAINER}; pct destroy {CONTAINER}")
        printed = node(f"{INSTALL} --address {address}")
        # The lab does not look into containers, as Proxmox VE does; it is told their addresses.
        testbed.proxmox.cluster.guests[CONTAINER].behaviour.leases["eth0"] = str(address)
        node("\n".join(re.findall(r"(?m)^pct .*", printed)))
        assert (plane(SECRETS), node(TRUSTED)) == before
        until(lambda: patches(plane) == patched, "the agent gives the patch back", seconds=REPORT, pause=10)
        plane(trust)
        works_again(plane, mailbox)


def back_up(node: Shell, plane: Shell) -> None:
    plane("systemctl start nanny-ops-backup || { journalctl --unit=nanny-ops-backup; false; }")
    assert plane("cd /var/backups/nanny-ops; stat -c '%a %U' . *").splitlines() == ["750 root", "600 root"]
    assert node(f"{JOB}; stat -c '%a %U' {COPIES} {COPIES}/*/*").splitlines() == ["700 root", "600 root"]


def patches(plane: Shell) -> dict[str, str]:
    return {row["id"]: row["status"] for row in plane.ask("patch list") if row["mode"] == "apply"}


def works_again(plane: Shell, mailbox: Mailbox) -> None:
    mailbox.mails.clear()
    plane("nanny-ops notification test me")
    assert mailbox.mails
    assert "All changes are paused" in plane(f"! nanny-ops patch {GUEST} --yes 2>&1")
    plane("nanny-ops resume")
    plane(f"nanny-ops patch {GUEST} --yes")
    plane("nanny-ops-admin audit verify; nanny-ops-admin db backup")
    assert plane("find /var/lib/nanny-ops ! -user nanny-ops") == ""
