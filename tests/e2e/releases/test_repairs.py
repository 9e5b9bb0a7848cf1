"""Upgrades that need an admin's hands, on a real container and with a made-up release of two packages."""

import re
from collections.abc import Iterator

import pytest

from nanny_ops.lab.demo import demo_release
from nanny_ops.lab.images.apt_repository import AptRepository
from nanny_ops.lab.images.deb import Deb, build
from nanny_ops.protocol.release_upgrade import REPAIRS
from tests.e2e.releases.test_release_upgrade import UPGRADE, typed
from tests.e2e.site import Site
from tests.support.rehearsal_lab import allow_clones, leftovers
from tests.support.release_lab import ANY_PHP, DATA, ReleaseGuest, add_guest, release_lab
from tests.support.tree import ROOT
from tests.support.waiting import until

pytestmark = [pytest.mark.lxc, pytest.mark.timeout(UPGRADE + 300)]
(DOCUMENTED,) = re.findall(r"```sh\n(#!/bin/sh\n.*?)```", (ROOT / "docs/release-upgrades.md").read_text(), re.DOTALL)
PACKAGE, SETTINGS = "site-settings", "etc/nginx/conf.d/site.conf"
#: dpkg stops at it until the configuration is a new one, and after that nginx does not survive a reboot.
NEXT = Deb(
    PACKAGE,
    "2",
    files={SETTINGS: "keep_alive yes;\n"},
    scripts={
        "postinst": "#!/bin/sh\ngrep -q new /etc/dovecot/dovecot.conf || { echo 'Fatal: Unknown setting'; exit 1; }\n"
    },
)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An installation whose node allows release upgrades and rehearsals, and no own scripts."""
    home = tmp_path_factory.mktemp("repairs")
    policy = home / "policy.toml"
    policy.write_text('operations = ["patch", "release-upgrade"]\nrehearsals = true\nown_scripts = []\n')
    with release_lab(home, ANY_PHP) as (guest,):
        allow_clones(guest.lab)
        made = Site(guest.lab, home / "site", guest.lab.nodes, agent_settings={"NANNY_AGENT_POLICY_FILE": str(policy)})
        try:
            made.open()
            until(lambda: made.rows("/api/proxmox/guests"), "the guests are reported")
            yield made
        finally:
            made.close()


@pytest.fixture
def guest(site: Site, tmp_path_factory: pytest.TempPathFactory) -> ReleaseGuest:
    """A new guest that has the first version of the package, and the made-up release as its only next one."""
    made, repository = add_guest(site.lab, site.post.vmid, ANY_PHP), AptRepository(tmp_path_factory.mktemp("apt"))
    repository.add(Deb(PACKAGE, "1"))
    inside = repository.copy_to(site.container(made.vmid).rootfs).directory
    made.sh("sed -i s/file:/copy:/ /etc/apt/sources.list.d/*")  # apt downloads nothing from file:, and a clone needs it
    made.sh(f"apt-get -q update; apt-get -qy install {PACKAGE}\n{demo_release.REPACK}")
    made.sh("mkdir /etc/dovecot; echo old >/etc/dovecot/dovecot.conf; echo new >/root/dovecot-2.4.conf")
    build(NEXT, inside / "pool/trixie")
    AptRepository(inside, demo_release.SUITES).publish()
    return made


def test_an_upgrade_waits_twice_for_a_repair_by_hand_and_outlives_its_agent(site: Site, guest: ReleaseGuest) -> None:
    name = str(guest.vmid)
    code, said = typed(site, "release-upgrade", "run", name, "--yes", "--wait-for-repair", "1h")
    assert code == 1, said
    assert PACKAGE in said, said
    assert f"release-upgrade continue {name}" in " ".join(said.split()), said
    order_id = site.rows("/api/patches")[0]["id"]
    site.post.agent.kill()
    site.post.agent.start()
    until(lambda: site.look(order_id)["repair_wait"], "it still waits", seconds=UPGRADE)

    guest.sh("cp /root/dovecot-2.4.conf /etc/dovecot/dovecot.conf")
    code, said = typed(site, "release-upgrade", "continue", name)
    assert code == 1, said
    assert 'unknown directive "keep_alive"' in " ".join(said.split()), said

    guest.sh(f": >/{SETTINGS}")
    code, said = typed(site, "release-upgrade", "continue", name)
    order = site.look(order_id)
    assert (code, order["outcome"], order["report"]["watch"]["result"]) == (0, "ok", "healthy"), said
    assert [package["name"] for package in order["package_list"]] == ["base-files", PACKAGE]
    assert (guest.release(), guest.page(), guest.sh("dpkg --audit")) == ("13", f"8.2: {DATA}", "")
    assert len(site.rows("/api/proxmox/events", kind="patch.waiting")) == 2


def test_an_upgrade_that_waits_is_rolled_back_without_its_agent(site: Site, guest: ReleaseGuest) -> None:
    code, said = typed(site, "release-upgrade", "run", str(guest.vmid), "--yes", "--wait-for-repair", "1m")
    assert code == 1, said
    order = site.rows("/api/patches")[0]
    site.post.agent.kill()
    result = site.post.agent.state_dir / "jobs" / order["id"] / "result.json"
    until(result.exists, "the job has ended", seconds=UPGRADE)
    assert (guest.release(), guest.page(), guest.sh("dpkg --audit")) == ("12", f"8.2: {DATA}", "")
    site.post.agent.start()
    ended = site.wait_for(order)
    assert ended["outcome"] == "rolled_back", ended
    assert "Nobody continued it within 1m." in ended["reason"], ended


def test_prepared_repairs_take_a_clone_and_then_the_guest_to_the_new_release(site: Site, guest: ReleaseGuest) -> None:
    folder = site.container(guest.vmid).rootfs / REPAIRS.lstrip("/")
    folder.mkdir(parents=True)
    for name, text in {"50-dovecot": DOCUMENTED, "60-nginx": f"#!/bin/sh\n: >/{SETTINGS}\n"}.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    code, said = typed(site, "release-upgrade", "run", str(guest.vmid), "--yes", "--rehearse")
    order = site.look(site.rows("/api/patches")[0]["id"])
    assert (code, order["outcome"], order["report"]["rehearsal"]["result"]) == (0, "ok", "passed"), said
    assert "Prepared repairs have run: 50-dovecot, 60-nginx." in order["report"]["notes"]
    assert (guest.release(), guest.page(), leftovers(site.lab)) == ("13", f"8.2: {DATA}", [])
