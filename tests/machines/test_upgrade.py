"""``./run install`` upgrades each released commit, which is set up as its own manual says and then used."""

import os
import re
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from tests.machines import new_cluster
from tests.machines.conftest import need_machines
from tests.machines.root_shell import REPORT, Shell
from tests.support import released
from tests.support.built import built_release
from tests.support.machines.system_container import TEMPLATE
from tests.support.molecule.testbed import Testbed
from tests.support.molecule.testbed_plan import MachinePlan, TestbedPlan
from tests.support.tiers import SUITES
from tests.support.waiting import until

pytestmark = [pytest.mark.machine, pytest.mark.timeout(3600)]
PLANE, NODE, EMAIL, PASSWORD = "ops.example.com", "pve1", "you@example.com", "only for this test"
URL, OLD, NEW = f"https://{PLANE}:8443", "/srv/old", "/srv/new"
#: The guest that is patched before the upgrade, and the one that is patched after it.
FIRST, SECOND = 101, 102
#: Listing -> the fields of its rows that an upgrade must keep.
KEPT = {
    "user list": ("id", "email", "is_admin"),
    "agent list": ("agent_id", "hostname"),
    "patch list --mode apply": ("id", "status", "outcome"),
    "token list": ("id", "name"),
}
#: The releases that had no installer.
BY_HAND = ("0.1.0", "0.2.0")
PLANE_BY_HAND = f"""
tar --one-top-level=old -xf {OLD}/nanny-ops-*.tar
old/install.sh --service
nanny-ops certificate make --name {PLANE}
cat >/etc/nanny-ops/control.toml <<'TOML'
host = "0.0.0.0"
port = 8443
public_url = "{URL}"
tls_cert = "/etc/nanny-ops/tls/cert.pem"
tls_key = "/etc/nanny-ops/tls/key.pem"
TOML
echo '{PASSWORD}' | nanny-ops-admin user add --email {EMAIL} --role admin --password-stdin
systemctl enable --now nanny-ops.service nanny-ops-backup.timer nanny-ops-certificate.timer
# The unit of 0.1.0 counts as started before it listens.
until python3 -c 'import socket; socket.create_connection(("127.0.0.1", 8443))' 2>/dev/null; do sleep 1; done
echo '{PASSWORD}' | nanny-ops login --url {URL} --email {EMAIL} --password-stdin
"""
NODE_BY_HAND = f"""
apt-get install --yes {OLD}/nanny-agent_*.deb
pveum user add nanny@pve
pveum acl modify / --users nanny@pve --roles PVEAuditor
pveum user token add nanny@pve agent --privsep 0 --output-format json >token.json
install -d -m 700 /etc/credstore
python3 -c 'import json; print("nanny@pve!agent=" + json.load(open("token.json"))["value"])' >token
install -m 600 token /etc/credstore/nanny-agent.pve-token
echo 'operations = ["patch", "investigation"]' >/etc/nanny-ops/policy.toml
cp ca.pem /etc/nanny-ops/
sed -i -e 's|^#url = .*|url = "{URL}"|' -e 's|^#ca_file|ca_file|' /etc/nanny-ops/agent.toml
nanny-agent register --token-file enrollment-token
systemctl enable --now nanny-agent
"""
INSTALL_FROM = "mkdir {0} && tar -xf /srv/{0}/nanny-ops-*.tar -C {0} && {0}/*/run install"


@pytest.fixture(scope="module")
def new(tmp_path_factory: pytest.TempPathFactory) -> Path:
    need_machines()
    return built_release(tmp_path_factory)


def binds_of(version: str, new: Path, scratch: Path, *builds: tuple[str, ...]) -> dict[str, str]:
    """Build a release, and return the folders that machines need."""
    tree = released.export(version, scratch / "source")
    for build in builds:
        released.build(tree, scratch / "old", *build)
    (scratch / "curl").mkdir()
    return {str(scratch / "old"): OLD, str(new): NEW, str(new_cluster.lend_curl(scratch / "curl")): new_cluster.CURL}


def fill(plane: Shell, version: str) -> None:
    """Give a control plane a patch, a hold, a token and a setting."""
    until(
        lambda: FIRST in [guest["vmid"] for guest in plane.ask("guest list")],
        "the agent reports its guests",
        seconds=REPORT,
        pause=3,
    )
    patch, hold = f"patch {FIRST} --yes --no-reboot", "hold"
    if list(released.RELEASED).index(version) < list(released.RELEASED).index("0.10.0"):
        patch, hold = f"patch run --guest {FIRST} --apply --watch", "exception"
    plane(f"""
        nanny-ops {patch}
        nanny-ops {hold} add nanny-demo-lib --reason 'Not before the audit'
        nanny-ops token add --name monitor --scope read >token
        echo 'backup_keep = 9  # mine' >>/etc/nanny-ops/control.toml
    """)


def data_of(plane: Shell, node: Shell) -> dict[str, Any]:
    """Return what an upgrade must keep, as root's session from before it reads it."""
    data: dict[str, Any] = {
        listing: [[row[field] for field in fields] for row in plane.ask(listing)] for listing, fields in KEPT.items()
    }
    # The oldest releases call a hold an exception.
    noun = "hold" if plane("nanny-ops hold --help >/dev/null 2>&1 && echo yes || true").strip() else "exception"
    data["holds"] = [[row["id"], row["reason"]] for row in plane.ask(f"{noun} list")]
    data["output"] = plane(f"nanny-ops patch log {data['patch list --mode apply'][0][0]}")
    data["settings"] = plane("cd /etc/nanny-ops; cat control.toml tls/ca.pem tls/cert.pem")
    data["policy"] = node("cat /etc/nanny-ops/policy.toml")
    assert all(data.values()), data
    return data


def upgrade(shell: Shell, plane: Shell) -> str:
    """Run the new installer without any option, and return what it prints."""
    printed = shell(INSTALL_FROM.format("new"))
    assert "Password" not in printed
    plane(f"test -s {re.findall(r'Backed up to (.+)[.]', printed)[0]}")
    assert plane("cat /opt/nanny-ops/current/manifest.json") == shell("cat new/*/manifest.json")
    url = re.findall(r"Console +(.+)/console", printed)[0]
    plane(f"nanny-ops-admin audit verify; NANNY_URL={url} NANNY_TOKEN=$(cat token) nanny-ops guest list")
    return printed


def assert_new_agent_patches(plane: Shell, node: Shell) -> None:
    """The agent is the new build, and patches a guest without the package that the old release has held."""
    offered = node(f"tar -xOf {NEW}/*.tar --wildcards '*.deb' >new.deb; dpkg-deb --info new.deb md5sums")
    assert node("dpkg-query --control-show nanny-agent md5sums") == offered
    until(
        lambda: [agent["problems"] for agent in plane.ask("agent list")] == [[]],
        "the agent misses nothing",
        seconds=REPORT,
        pause=3,
    )
    plane(f"nanny-ops patch {SECOND} --yes --protect require-snapshot")
    query = "dpkg-query --show --showformat='${Version} ' nanny-demo-lib nanny-demo-web"
    (lib, web), (held, patched) = (node(f"pct exec {vmid} -- {query}").split() for vmid in (FIRST, SECOND))
    assert (patched, held != lib) == (web, True)


@pytest.mark.parametrize("version", BY_HAND)
def test_a_release_that_was_set_up_by_hand_is_upgraded(version: str, new: Path, tmp_path: Path) -> None:
    binds = binds_of(version, new, tmp_path, ("package",), ("wheelhouse", "--product=nanny-ops"))
    machines = [MachinePlan(NODE, SUITES[0], lab=True, binds=binds), MachinePlan(PLANE, SUITES[0], binds=binds)]
    plan = TestbedPlan(machines, control_plane=False, proxmox="8.4", containers=2)
    with Testbed(plan, tmp_path, cache_dir(dict(os.environ))) as testbed:
        new_cluster.make_like_new(testbed, dhcp=False)
        # The command line of 0.1.0 has no other way to trust a CA.
        plane = Shell(testbed.machines[PLANE], ("env", "SSL_CERT_FILE=/etc/nanny-ops/tls/ca.pem"))
        node = Shell(testbed.machines[NODE])
        plane(PLANE_BY_HAND)
        (node.machine.rootfs / "root/ca.pem").write_text(plane("cat /etc/nanny-ops/tls/ca.pem"))
        (node.machine.rootfs / "root/enrollment-token").write_text(plane("nanny-ops enrollment-token add --name pve"))
        node(NODE_BY_HAND)
        fill(plane, version)
        before = data_of(plane, node)

        printed = upgrade(plane, plane)
        assert data_of(plane, node) == before
        assert version in node("nanny-agent --version")
        assert "is outdated" in plane(f"nanny-ops patch {SECOND} --dry-run 2>&1 || true")

        node(re.findall(r"(?m)^curl .*", printed)[-1] + " --yes")
        after = data_of(plane, node)
        assert (after["agent list"], after["policy"]) == (before["agent list"], before["policy"])
        assert_new_agent_patches(plane, node)


@pytest.mark.parametrize("version", [version for version in released.RELEASED if version not in BY_HAND])
def test_the_container_of_a_released_installer_is_upgraded_with_its_node(
    version: str, new: Path, tmp_path: Path
) -> None:
    cache = cache_dir(dict(os.environ))
    binds = binds_of(version, new, tmp_path, ("bundle",))
    binds[str(prepared_image(cache, base=machine_image(cache, SUITES[0])))] = TEMPLATE
    machines = [MachinePlan(NODE, SUITES[0], lab=True, binds=binds)]
    with Testbed(TestbedPlan(machines, control_plane=False, proxmox="8.4", containers=2), tmp_path, cache) as testbed:
        new_cluster.make_like_new(testbed, dhcp=True)
        node = Shell(testbed.machines[NODE])
        plane = Shell(node.machine, ("pct", "exec", "100", "--"))
        node(f"{INSTALL_FROM.format('old')} --yes --email {EMAIL} --no-advisories")
        fill(plane, version)
        plane("nanny-ops schedule add weekly sat 02:00")
        before = data_of(plane, node)
        reader = (f"nanny-ops-read@pve!node-{NODE}", f"/vms/{FIRST}")
        if version == "0.3.0":  # it let the reading token make backups
            assert "VM.Backup" in testbed.proxmox.access.privileges(*reader)

        upgrade(node, plane)
        assert data_of(plane, node) == before
        assert [schedule["name"] for schedule in plane.ask("schedule list")] == ["weekly"]
        assert [name for name in testbed.proxmox.access.privileges(*reader) if not name.endswith(".Audit")] == []
        assert_new_agent_patches(plane, node)
