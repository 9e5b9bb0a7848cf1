"""The container of the default installation gets another address; its agent, the mail and the installer follow."""

import json
import os

import pytest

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
#: What the agent knows of the control plane's place.
FOUND = "cat /var/lib/nannyagent/address.json 2>/dev/null || echo {}"
#: The node's DHCP server gets a pool of one other address, and the container asks again.
OTHER_POOL = f"""
cd /etc/systemd/network
sed -i -e 's/^PoolOffset=.*/PoolOffset={POOL + POOL_SIZE}/' -e 's/^PoolSize=.*/PoolSize=1/' 20-vmbr0.network
systemctl restart systemd-networkd
pct exec {CONTAINER} -- sh -c 'ip address flush dev eth0; systemctl restart systemd-networkd'
"""
PLANES_STATE = "ip route; journalctl --unit='nanny-*' --output=short --lines=60"


def announcements(mailbox: Mailbox) -> list[str]:
    """Return the mails that tell of the new address. Messages that wait together are one mail, with one subject."""
    texts = (f"{mail['Subject']}\n{mail.get_body(('plain',)).get_content()}" for mail in mailbox.mails)
    return [text for text in texts if "address changed" in text]


def test_a_new_lease_is_followed_announced_and_taken_over(tmp_path_factory: pytest.TempPathFactory) -> None:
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
        node(f"tar -xf {FILES}/*.tar; nanny-ops-*/run install --yes --email {EMAIL} --no-advisories")
        # The lab does not look into containers, as Proxmox VE does; it is told their leases.
        leases, former = testbed.proxmox.cluster.guests[CONTAINER].behaviour.leases, plane("hostname -I").strip()
        leases["eth0"] = f"{former}/24"
        plane(f"{trust}; nanny-ops notification add me --mail {EMAIL} --server {new_cluster.MAIL_SERVER}")
        until(
            lambda: json.loads(node(FOUND)).get("vmid") == CONTAINER,
            "the agent notes the container",
            seconds=REPORT,
            pause=3,
        )
        trusted = node("cat /etc/nanny-ops/agent.toml /etc/nanny-ops/ca.pem")

        mailbox.mails.clear()
        node(OTHER_POOL)
        new = str(node.machine.network.interface(POOL + POOL_SIZE).ip)
        until(
            lambda: plane("hostname -I").split() == [new],
            "the container has only its new lease",
            seconds=REPORT,
            pause=3,
        )
        leases["eth0"] = f"{new}/24"
        until(
            lambda: json.loads(node(FOUND))["address"] == new,
            "the agent finds the control plane",
            seconds=REPORT,
            pause=3,
        )
        log = "journalctl --unit=nanny-agent --output=cat"
        until(
            lambda: "event=link_up" in node(log).partition("event=control_plane_moved")[2],
            "it has its link",
            seconds=REPORT,
            pause=3,
        )
        assert node("cat /etc/nanny-ops/agent.toml /etc/nanny-ops/ca.pem") == trusted
        assert new in node("nanny-agent status")
        (text,) = until(
            lambda: announcements(mailbox),
            "it is announced",
            seconds=REPORT,
            pause=3,
            log=lambda: f"{[mail['Subject'] for mail in mailbox.mails]}\n{plane(PLANES_STATE)}",
        )
        assert f"https://{new}:8443/console" in text
        assert f"https://{former}:" not in text

        assert f"Its address has changed to {new}" in node("nanny-ops-*/run install")
        assert f'url = "https://{new}:8443"' in node("cat /etc/nanny-ops/agent.toml")
        plane(f"nanny-ops patch {GUEST} --yes")
