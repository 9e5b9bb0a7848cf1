"""The command line, the control plane and the agent repair a guest while a client writes; Proxmox VE is the lab's."""

import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from threading import Event

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from tests.e2e.site import Site
from tests.e2e.test_downgrade import succeed
from tests.integration.downgrades.managers.guest import Guest, Manager, each
from tests.integration.downgrades.managers.image import package_image
from tests.integration.downgrades.managers.packages import Package
from tests.support.containers import need_real_containers
from tests.support.waiting import until

pytestmark = [pytest.mark.lxc, pytest.mark.timeout(1500)]

OSTYPE = {"dnf": "centos", "zypper": "opensuse", "apk": "alpine"}
_SERVICE = """#!/bin/sh
case $1 in
    status) kill -0 "$(cat /run/NAME.pid)" ;;
    *)
        kill "$(cat /run/NAME.pid)" && sleep 0.5
        setsid sh -c 'echo $$ >/run/NAME.pid; exec /usr/bin/NAME' </dev/null >>/var/log/NAME.log 2>&1 &
        sleep 0.5 ;;
esac 2>/dev/null"""
_RESTART = "[ ! -e /run/shop.pid ] || /etc/init.d/shop restart"
#: The shop reads its library at its start, and the ledger acknowledges each record that it has stored.
SHOP = Package(
    "shop",
    1,
    files={
        "/usr/bin/shop": "#!/bin/sh\n. /usr/lib/till\nexec busybox httpd -f -p 8080 -h /usr/share/shop",
        "/usr/share/shop/index.html": "shop",
        "/etc/init.d/shop": _SERVICE.replace("NAME", "shop"),
    },
    after_install=_RESTART,
)
LEDGER = Package(
    "ledger",
    1,
    files={
        "/usr/bin/ledger": "#!/bin/sh\nexec busybox httpd -f -p 8081 -h /usr/share/ledger",
        "/usr/share/ledger/cgi-bin/add": '#!/bin/sh\necho "$QUERY_STRING" >>/srv/ledger/records && printf "\\r\\n"',
        "/etc/init.d/ledger": _SERVICE.replace("NAME", "ledger"),
    },
)
_START = """
mkdir -p /srv/ledger /srv/shop /etc/rc2.d; echo format 1 >/srv/shop/stock
for name in shop ledger; do ln -s ../init.d/$name /etc/rc2.d/S01$name; /etc/init.d/$name start; done
"""


def till(revision: int, code: str = ":") -> Package:
    return Package("lib_Till", revision, files={"/usr/lib/till": code}, after_install=_RESTART)


@pytest.fixture
def site(tmp_path: Path, manager: Manager) -> Iterator[Site]:
    """An installation whose guest has the shop, and has had one patch."""
    need_real_containers()
    with Lab(LabPlan(nodes=1, guests=4, real=1), tmp_path, refusal_delay=0, pace=0.02, whole=False) as lab:
        lab.access.grants += [
            Grant("/", "nanny@pve", "PVEVMAdmin"),
            Grant("/storage", "nanny@pve", "PVEDatastoreAdmin"),
        ]
        (vmid,), storages = lab.real_vmids(), lab.cluster.storages
        storages["thin"] = replace(storages["local"], name="thin", kind="lvmthin", content=("rootdir",), volumes={})
        lab.cluster.update(vmid, rootfs=f"thin:vm-{vmid}-disk-0,size=4G", ostype=OSTYPE[manager.script])
        guest = Guest(lab.power.container(vmid), manager)
        guest.container.destroy()
        guest.container.create(package_image(lab.cache, manager.suite), lab.cluster.guests[vmid].name)
        guest.write("etc/machine-id", f"{uuid.uuid4().hex}\n")
        guest.prepare()
        lab.start(vmid)
        guest.boot()
        guest.install(SHOP, LEDGER, till(1), Package("fonts", 1), Package("plugin", 1))
        guest.sh(_START)
        made = Site(lab, tmp_path / "site", lab.nodes, agent_settings={"NANNY_AGENT_PROXMOX_INTERVAL": "300"})
        try:
            made.open()
            until(lambda: made.rows("/api/proxmox/guests"), "the guests are reported")
            guest.offer(Package("fonts", 2))
            assert "no repository offers the previous version" in succeed(made, f"patch {vmid} --yes")
            yield made
        finally:
            made.close()


@contextmanager
def writing_client(guest: Guest) -> Iterator[list[str]]:
    """Yield the records that the ledger has acknowledged so far."""
    acknowledged, is_over = [], Event()

    def write() -> None:
        while not is_over.wait(1):
            record = uuid.uuid4().hex
            if guest.command(["busybox", "wget", "-qO-", f"http://127.0.0.1:8081/cgi-bin/add?{record}"]).exit_code == 0:
                acknowledged.append(record)

    with ThreadPoolExecutor() as pool:
        client = pool.submit(write)
        try:
            yield acknowledged
        finally:
            is_over.set()
            client.result()


@each()
def test_a_faulty_update_is_found_among_others_and_no_record_is_lost(site: Site, manager: Manager) -> None:
    vmid = site.post.vmid
    guest = Guest(site.container(vmid), manager)
    # The shop's own update needs the plugin's, which the bisection does not know beforehand.
    guest.offer(
        replace(SHOP, revision=2, needs={"plugin": 2}), Package("plugin", 2), till(2, "exit 1"), Package("fonts", 3)
    )
    with writing_client(guest) as acknowledged:
        output = succeed(site, f"patch {vmid} --yes")
    repaired = {"fonts": "3", "ledger": "1", "lib_Till": "1", "plugin": "2", "shop": "2"}
    assert guest.revisions() == repaired, output
    assert "(confirmed)" in output
    assert "the failure returns briefly" in output
    assert acknowledged
    assert set(acknowledged) <= set(guest.sh("cat /srv/ledger/records").split())
    assert guest.sh("busybox wget -qO- http://127.0.0.1:8080") == "shop"

    guest.sh(manager.upgrade)
    succeed(site, f"patch {vmid} --yes")
    assert guest.revisions() == repaired

    guest.offer(till(3))
    succeed(site, f"patch {vmid} --dry-run")  # as the daily check does
    succeed(site, f"patch {vmid} --yes")
    assert guest.revisions()["lib_Till"] == "3"

    assert "fonts" in succeed(site, f"patch downgrade {vmid}")
    succeed(site, f"patch downgrade {vmid} fonts={guest.version(3)} --yes")
    guest.sh(manager.upgrade)
    assert guest.revisions() == repaired | {"fonts": "2", "lib_Till": "3"}
