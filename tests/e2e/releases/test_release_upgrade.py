"""Debian 12 to 13 with Debian's real packages, through the real command line, control plane and agent."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.machine.release import readiness
from nanny_ops.protocol.readiness import ServiceTrial
from tests.e2e.site import Site
from tests.support.release_lab import ANY_PHP, DATA, OLD_PHP, ReleaseGuest, add_guest, release_lab
from tests.support.shells import SHELLS, lent
from tests.support.waiting import until

#: Seconds for an upgrade; it takes a tenth of that on an idle machine.
UPGRADE = 2400
pytestmark = [pytest.mark.lxc, pytest.mark.timeout(UPGRADE + 300)]
PROGRAM = Path(sys.executable).parent / "nanny-ops"
#: All that an upgrade changes and a rollback must bring back.
STATE = "dpkg-query -W; cat /etc/apt/sources.list /etc/apt/sources.list.d/*; ls /var/cache"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An installation whose node allows release upgrades and no own scripts, with a newer control plane."""
    home = tmp_path_factory.mktemp("releases")
    (home / "policy.toml").write_text('operations = ["patch", "release-upgrade"]\nown_scripts = []\n')
    with release_lab(home, ANY_PHP) as (guest,):
        settings = {"NANNY_AGENT_POLICY_FILE": str(home / "policy.toml")}
        made = Site(guest.lab, home / "site", guest.lab.nodes, agent_settings=settings, ahead=True)
        try:
            made.open()
            until(lambda: made.rows("/api/proxmox/guests"), "the guests are reported")
            yield made
        finally:
            made.close()


def typed(site: Site, *words: str) -> tuple[int, str]:
    """Return the exit code and the output of ``nanny-ops``."""
    token = site.operator.headers["Authorization"].removeprefix("Bearer ")
    environ = {"PATH": os.environ["PATH"], "NANNY_URL": site.server.url, "NANNY_TOKEN": token}
    done = subprocess.run([PROGRAM, *words], input="", env=environ, capture_output=True, text=True, timeout=UPGRADE)
    return done.returncode, done.stdout + done.stderr


def snapshots(guest: ReleaseGuest) -> set[str]:
    return set(guest.lab.cluster.guests[guest.vmid].snapshots)


def test_the_readiness_is_the_same_with_each_shell_and_awk(site: Site) -> None:
    guest = add_guest(site.lab, site.post.vmid, OLD_PHP)
    results = []
    for shell in SHELLS:
        with lent(site.container(guest.vmid).rootfs, shell):
            checked = readiness.check(guest.target, None)
        assert ServiceTrial(service="nginx", result="passed") in checked.readiness.trials
        results.append(([check.name for check in checked.readiness.checks], checked.readiness.packages, checked.files))
    assert "php-socket" in results[0][0]
    assert results == [results[0]] * len(SHELLS)


def test_a_setting_that_the_new_nginx_rejects_is_found_without_a_change_of_the_guest(site: Site) -> None:
    guest = add_guest(site.lab, site.post.vmid, ANY_PHP)
    guest.sh("echo 'ssl off;' >/etc/nginx/conf.d/old.conf; systemctl reload nginx")
    files = "find /etc /usr /var/lib/dpkg /var/lib/apt /var/tmp -mindepth 1 -printf '%p %C@\\n' | sha256sum"
    state = f"{files}; cat /run/nginx.pid; findmnt --raw"
    before = guest.sh(state)
    code, said = typed(site, "release-upgrade", "check", str(guest.vmid))
    said = " ".join(said.split())
    assert code == 1, said
    assert "Blocker: configuration" in said, said
    assert 'unknown directive "ssl" in /etc/nginx/conf.d/old.conf:1' in said
    assert (guest.sh(state), guest.page()) == (before, f"8.2: {DATA}")


def test_a_guest_whose_site_answers_502_afterwards_is_refused_and_with_an_override_rolled_back(site: Site) -> None:
    guest = add_guest(site.lab, site.post.vmid, OLD_PHP)
    before, earlier = guest.sh(STATE), snapshots(guest)
    code, said = typed(site, "release-upgrade", "run", str(guest.vmid), "--yes")
    assert code == 1, said
    assert "--override php-socket" in said, said
    assert snapshots(guest) == earlier, said
    code, said = typed(site, "release-upgrade", "run", str(guest.vmid), "--yes", "--override", "php-socket")
    order = site.look(site.rows("/api/patches")[0]["id"])
    assert (code, order["outcome"]) == (1, "rolled_back"), said[-4000:]
    assert "now gives status 502" in order["reason"]
    assert any(OLD_PHP in evidence["line"] for evidence in order["report"]["evidence"]), order["report"]["evidence"]
    assert (guest.release(), guest.page(), guest.sh(STATE)) == ("12", f"8.2: {DATA}", before)


def test_a_guest_is_upgraded_and_serves_its_data_though_the_agent_is_killed_meanwhile(site: Site) -> None:
    guest, agent = add_guest(site.lab, site.post.vmid, ANY_PHP), site.post.agent
    earlier = snapshots(guest)
    code, said = typed(site, "release-upgrade", "run", str(guest.vmid), "--yes", "--no-wait")
    assert code == 0, said
    order_id, sources = said.split()[0], site.container(guest.vmid).rootfs / "etc/apt/sources.list"
    until(lambda: "trixie" in sources.read_text() or site.look(order_id)["outcome"], "new sources", seconds=UPGRADE)
    agent.kill()
    agent.start()
    code, said = typed(site, "task", "watch", order_id)
    order = site.look(order_id)
    assert (code, order["outcome"], order["report"]["watch"]["result"]) == (0, "ok", "healthy"), said[-4000:]
    assert "Setting up php8.4-fpm" in said
    assert "pg_upgradecluster 15 main" in said
    assert (guest.release(), guest.page()) == ("13", f"8.4: {DATA}")
    assert guest.sh("cat /etc/apt/sources.list /etc/apt/sources.list.d/* | grep -o 'bookworm\\|trixie'").split() == [
        "trixie",
        "trixie",
    ]
    assert "nanny-ops-release" not in guest.sh("ls /var/cache")
    assert {step["name"]: step["outcome"] for step in order["report"]["steps"]}["network"] == "ok"
    assert ([item["code"] for item in order["verdict"]["reasons"]], len(snapshots(guest) - earlier)) == (
        ["upgrade_to_do"],
        1,
    )
