"""Updates are taken back through the real command line, control plane and agent."""

import json
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks._downgrades.guest import DEADLINE, Guest, downgrade_image
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.protocol.pins import PIN_FILE
from tests.e2e.site import Site
from tests.integration.control.conftest import sign_in
from tests.support.containers import need_real_containers
from tests.support.waiting import until

pytestmark = [pytest.mark.lxc, pytest.mark.timeout(DEADLINE)]

PROGRAM = Path(sys.executable).parent / "nanny-ops"
#: Stops apt before dpkg, until the test removes a file.
PAUSE = 'DPkg::Pre-Invoke { "touch /run/paused; while [ -e /etc/apt/apt.conf.d/99pause ]; do sleep 0.2; done"; };\n'
#: Installs a shop and its library, and offers an update of each. That of the library breaks the page /buy.
SHOP = r"""
build() { # package, revision, dependency, path; stdin has the file
    install -D /dev/stdin "/srv/$1/$4"
    printf '%s\n' "Package: $1" "Version: 1.0-$2" "Depends: $3" 'Architecture: all' 'Maintainer: A <a@example.org>' \
        'Description: made up' | install -D -m 644 /dev/stdin "/srv/$1/DEBIAN/control"
    dpkg-deb --build "/srv/$1" "$REPOSITORY/$1.deb"
}
server='#!/usr/bin/perl
use IO::Socket::INET; use Till; $SIG{PIPE} = "IGNORE";
my $port = IO::Socket::INET->new(LocalAddr => "127.0.0.1:8080", Listen => 9, ReuseAddr => 1) or die;
while (my $client = $port->accept) {
    sysread $client, my $request, 9999;
    print $client "HTTP/1.0 ", ($request =~ m{ /buy } ? till() : 200), " Shop\r\n\r\nshop\n";
}'
mkdir $REPOSITORY
echo "$server" | build shop 1 libtill-perl usr/bin/shop
echo 'sub till { 200 } 1' | build libtill-perl 1 perl-base usr/share/perl5/Till.pm
dpkg --install $REPOSITORY/*.deb
printf '%s\n' [Service] ExecStart=/usr/bin/shop [Install] WantedBy=multi-user.target >/etc/systemd/system/shop.service
systemctl enable --now shop
echo "$server" | build shop 2 libtill-perl usr/bin/shop
echo 'sub till { 500 } 1' | build libtill-perl 2 perl-base usr/share/perl5/Till.pm
publish
"""
#: Offers a further revision of the shop beside the earlier ones; its server begins with the given code.
RELEASE = r"""
sed -i "s/^Version: .*/Version: 1.0-$1/" /srv/shop/DEBIAN/control
sed "1a $2" /usr/bin/shop >/srv/shop/usr/bin/shop
printf '%s\n' '#!/bin/sh' 'systemctl restart shop || :' | install /dev/stdin /srv/shop/DEBIAN/postinst
dpkg-deb --build /srv/shop "$REPOSITORY/shop-$1.deb"
publish
"""


@pytest.fixture
def site(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Site]:
    """An installation with one real container, on a storage with snapshots; the parameter is its number of nodes."""
    need_real_containers()
    plan = LabPlan(nodes=getattr(request, "param", 1), guests=4, real=1)
    with Lab(plan, tmp_path, refusal_delay=0, pace=0.02, whole=False) as lab:
        lab.access.grants += [
            Grant("/", "nanny@pve", "PVEVMAdmin"),
            Grant("/storage", "nanny@pve", "PVEDatastoreAdmin"),
        ]
        (vmid,) = lab.real_vmids()
        storages, container = lab.cluster.storages, lab.power.container(vmid)
        storages["thin"] = replace(storages["local"], name="thin", kind="lvmthin", content=("rootdir",), volumes={})
        lab.cluster.update(vmid, rootfs=f"thin:vm-{vmid}-disk-0,size=4G", features="nesting=1")
        container.destroy()
        container.create(downgrade_image(lab.cache), lab.cluster.guests[vmid].name, systemd=True)
        (container.rootfs / "etc/machine-id").write_text(f"{uuid.uuid4().hex}\n")
        lab.start(vmid)
        Guest(container).sh("await_boot")
        made = Site(lab, tmp_path / "site", lab.nodes, agent_settings={"NANNY_AGENT_PROXMOX_INTERVAL": "300"})
        try:
            made.open()
            until(lambda: made.rows("/api/proxmox/guests"), "the guests are reported")
            yield made
        finally:
            made.close()


def succeed(site: Site, line: str, exit_code: int = 0) -> str:
    """Run ``nanny-ops``, which must end with that code, and return its output."""
    token = site.operator.headers["Authorization"].removeprefix("Bearer ")
    environ = {"PATH": os.environ["PATH"], "NANNY_URL": site.server.url, "NANNY_TOKEN": token}
    argv = [PROGRAM, *line.split()]
    done = subprocess.run(argv, input="", env=environ, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == exit_code, done.stdout + done.stderr
    return done.stdout + done.stderr


def versions(guest: Guest) -> list[str]:
    return guest.sh("dpkg-query -W -f '${Version} ' iputils-ping nginx nginx-common").split()


def test_an_update_goes_back_though_the_agent_is_killed_and_is_held_until_a_newer_one(site: Site) -> None:
    vmid = site.post.vmid
    guest = Guest(site.container(vmid))
    guest.sh("start_servers; offer_each nginx iputils; publish")
    _, old, _ = versions(guest)
    succeed(site, f"patch {vmid} --yes")
    ping, harmful, _ = versions(guest)
    assert harmful != old
    guest.sh("write_note monday")
    assert "nginx" in succeed(site, f"patch downgrade {vmid}")

    pause = guest.container.rootfs / "etc/apt/apt.conf.d/99pause"
    pause.write_text(PAUSE)
    paused = Path(f"/proc/{guest.container.pid()}/root/run/paused")
    with ThreadPoolExecutor() as pool:
        command = pool.submit(succeed, site, f"patch downgrade {vmid} nginx --yes")
        until(lambda: paused.exists() or command.done(), "apt is about to install")
        site.post.agent.kill()
        pause.unlink()
        site.post.agent.start()
        command.result()
    assert versions(guest) == [ping, old, old]
    assert guest.sh("read_notes") == "monday"

    assert "security updates were skipped" in succeed(site, f"patch {vmid} --yes", exit_code=9)
    assert versions(guest) == [ping, old, old]

    guest.sh("write_note tuesday; raise nginx; publish")
    succeed(site, f"patch {vmid} --dry-run")  # as the daily check does
    succeed(site, f"patch {vmid} --yes")
    assert versions(guest)[1] not in (old, harmful)
    assert guest.sh("read_notes").split() == ["monday", "tuesday"]


def test_a_search_cannot_test_a_spared_service_and_its_commands_work(site: Site) -> None:
    vmid = site.post.vmid
    guest = Guest(site.container(vmid))
    guest.sh(SHOP.replace("shop.service", "docker-shop.service").replace("--now shop", "--now docker-shop"))
    succeed(site, f"patch {vmid} --yes")
    guest.sh("systemctl restart docker-shop")
    search = f"patch downgrade {vmid} libtill-perl --search --probe http://127.0.0.1:8080/buy --yes"

    result = " ".join(succeed(site, search, exit_code=17).split())
    assert "docker-shop.service kept running the newer version, because a search does not restart" in result
    assert guest.sh("dpkg-query -W libtill-perl").split() == ["libtill-perl", "1.0-2"]
    assert "run 'nanny-ops patch downgrade web1 libtill-perl'" in result
    by_name = f"patch downgrade {vmid} libtill-perl --probe http://127.0.0.1:8080/buy --yes"
    result = " ".join(succeed(site, by_name, exit_code=13).split())
    assert "not yet in effect Status: docker-shop.service still runs the newer version" in result
    succeed(site, re.findall(r"Action: run 'nanny-ops ([^']+)'", result)[0])
    assert "the failure no longer occurs" in succeed(site, by_name)

    pin_file = guest.container.rootfs / PIN_FILE.lstrip("/")
    assert "libtill-perl" in pin_file.read_text()
    listing = " ".join(succeed(site, f"patch downgrade {vmid}").split())
    succeed(site, re.findall(r"'nanny-ops ([^']+--include-held[^']+)'", listing)[0] + " --yes")
    assert guest.sh("dpkg-query -W libtill-perl").split() == ["libtill-perl", "1.0-2"]
    assert not pin_file.exists()
    assert "libtill-perl" not in succeed(site, "hold list")


@pytest.mark.parametrize("site", [2], indirect=True)
def test_orders_straight_after_a_migration_are_done_on_the_new_node(site: Site) -> None:
    first, second = (post.agent for post in site.posts)
    vmid = site.post.vmid
    guest = Guest(site.container(vmid))
    guest.sh(SHOP)
    succeed(site, f"patch {vmid} --yes")

    site.lab.migrate(vmid, second.node.name)
    succeed(site, f"patch downgrade {vmid} libtill-perl --yes")
    assert guest.sh("dpkg-query -W libtill-perl").split() == ["libtill-perl", "1.0-1"]
    assert [one["agent_id"] for one in site.rows("/api/patches") if one["downgrade"]] == [second.id]

    site.lab.migrate(vmid, first.node.name)
    assert f"on {first.node.name}: rebooted." in succeed(site, f"reboot {vmid} --yes")
    assert [(one["agent_id"], one["outcome"]) for one in site.rows("/api/reboots")] == [(first.id, "ok")]

    site.lab.migrate(vmid, second.node.name)
    assert f"on {second.node.name}: 1 update pending" in succeed(site, f"patch {vmid} --dry-run")


def test_two_weeks_beside_unattended_upgrades(site: Site) -> None:
    vmid = site.post.vmid
    guest = Guest(site.container(vmid))
    pin_file = guest.container.rootfs / PIN_FILE.lstrip("/")

    def after_own_updates() -> str:
        guest.sh("apt-get update; unattended-upgrade")
        return guest.sh("dpkg-query -W -f '${Version}' shop")

    def pinned_holds() -> list[tuple[str, bool]]:
        holds = json.loads(succeed(site, "hold list --json --suspects"))
        return [(hold["version"], hold["pinned"]) for hold in holds]

    # The first week. The repository still has a revision between the installed one and the harmful one.
    guest.sh(f"{SHOP}rm $REPOSITORY/libtill-perl.deb")
    guest.sh(RELEASE, "3", "die;")
    assert "repaired by a downgrade" in succeed(site, f"patch {vmid} --yes", exit_code=9)
    assert after_own_updates() == "1.0-1", "neither the harmful revision nor the one between"
    assert "1 update pending" in succeed(site, f"patch {vmid} --dry-run")
    assert pinned_holds() == [("1.0-3", True)]

    pin_file.unlink()
    succeed(site, f"patch {vmid} --dry-run")
    assert (pin_file.exists(), pinned_holds()) == (False, [("1.0-3", False)])
    assert "only nanny-ops" in succeed(site, "hold list")

    # The second week: a patch with nothing to install brings the pin back, and then the correction appears.
    succeed(site, f"patch {vmid} --yes", exit_code=9)
    assert after_own_updates() == "1.0-1"
    guest.sh(RELEASE, "4", "1;")
    assert after_own_updates() == "1.0-4"
    succeed(site, f"patch {vmid} --yes")
    assert (pin_file.exists(), pinned_holds()) == (False, [])

    # An admin's rollback pins too.
    guest.sh(RELEASE, "5", "1;")
    succeed(site, f"patch {vmid} --yes")
    snapshot = max(json.loads(succeed(site, "snapshot list --json")), key=lambda row: row["made_at"])
    succeed(site, f"snapshot rollback {snapshot['name']} --yes")
    guest.sh("await_boot")
    assert after_own_updates() == "1.0-4"


def test_unattended_upgrades_obeys_a_hold_also_for_a_later_version(site: Site) -> None:
    vmid = site.post.vmid
    guest = Guest(site.container(vmid))

    def after_own_updates() -> list[str]:
        guest.sh("apt-get update; unattended-upgrade")
        return guest.sh("dpkg-query -W -f '${Version} ' libtill-perl shop").split()

    def await_tasks() -> None:
        until(lambda: all(row["outcome"] for row in site.rows("/api/orders")), "the tasks have ended")

    guest.sh(SHOP)
    succeed(site, f"patch {vmid} --dry-run")
    await_tasks()
    hold = {"package": "sho*", "reason": "Not yet."}
    with closing(sign_in(site.server, "admin")) as admin:
        assert admin.post("/api/package-exceptions", json=hold).status_code == 201
    await_tasks()
    assert after_own_updates() == ["1.0-2", "1.0-1"]
    assert "the system too" in succeed(site, "hold list")

    guest.sh(RELEASE, "3", "1;")
    assert after_own_updates() == ["1.0-2", "1.0-1"], "a version that is published after the pin"
    succeed(site, f"patch {vmid} --yes")
    guest.sh("apt-get -y dist-upgrade")
    assert after_own_updates() == ["1.0-2", "1.0-1"]
    assert "the system too" in succeed(site, "hold list")

    await_tasks()
    succeed(site, "hold remove sho*")
    await_tasks()
    assert not (guest.container.rootfs / PIN_FILE.lstrip("/")).exists()
    assert after_own_updates() == ["1.0-2", "1.0-3"]


def test_a_search_clears_the_innocent_update_and_keeps_the_guilty_one_back(site: Site) -> None:
    vmid, page = site.post.vmid, "http://127.0.0.1:8080/buy"
    guest = Guest(site.container(vmid))
    guest.sh(SHOP)
    succeed(site, f"patch {vmid} --yes")
    guest.sh("systemctl restart shop; echo monday >/srv/orders")

    output = succeed(site, f"patch downgrade {vmid} --search --probe {page} --yes")
    assert "faulty update libtill-perl found and downgraded" in output
    assert "1 other update is installed again" in output
    assert guest.sh("dpkg-query -W libtill-perl shop").split() == ["libtill-perl", "1.0-1", "shop", "1.0-2"]
    assert guest.sh(f"curl --fail --silent {page}; cat /srv/orders").split() == ["shop", "monday"]
    assert guest.sh("grep ^Package: /etc/apt/preferences.d/00-nanny-ops-downgrades") == "Package: libtill-perl"
