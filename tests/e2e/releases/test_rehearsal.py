"""Patches that are rehearsed on clones of a real container, through the real command line, control plane and agent."""

import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.images.apt_repository import AptRepository
from nanny_ops.lab.images.deb import Deb
from tests.e2e.agent_process import keepers
from tests.e2e.site import Site
from tests.support.rehearsal_lab import allow_clones, clones, leftovers
from tests.support.release_lab import ANY_PHP, DATA, ReleaseGuest, release_lab
from tests.support.tree import ROOT
from tests.support.waiting import until

#: Seconds for a rehearsed patch, most of which watches the clone and the guest.
PATCH = 1500
pytestmark = [pytest.mark.lxc, pytest.mark.timeout(PATCH + 300)]
COMMANDS = re.findall(r"```sh\n(.*)\n```", (ROOT / "docs/release-upgrades.md").read_text())
#: A package that configures nginx, which reads its configuration only at its next start.
PACKAGE, FILE = "site-settings", "etc/nginx/conf.d/site.conf"
GOOD, HARMFUL = "keepalive_requests 50;\n", "keep_alive yes;\n"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An installation whose node allows rehearsals and no own scripts, with a newer control plane.

    Its guest has the first version of the package.
    """
    home = tmp_path_factory.mktemp("rehearsal")
    (home / "policy.toml").write_text(
        'operations = ["patch", "reboot", "prune"]\nrehearsals = true\nown_scripts = []\n'
    )
    with release_lab(home, ANY_PHP) as (guest,):
        allow_clones(guest.lab)
        guest.lab.cluster.update(guest.vmid, onboot=1, protection=1)
        settings = {"NANNY_AGENT_POLICY_FILE": str(home / "policy.toml")}
        made = Site(guest.lab, home / "site", guest.lab.nodes, agent_settings=settings, ahead=True)
        try:
            made.open()
            offer(made, GOOD).sh(f"apt-get -q update; apt-get -qy install {PACKAGE}")
            until(lambda: made.rows("/api/proxmox/guests"), "the guests are reported")
            yield made
        finally:
            made.close()


def offer(site: Site, settings: str, *others: Deb) -> ReleaseGuest:
    """Offer the next version and these others, from the guest's memory, which a clone has no more than a network."""
    guest, repository = ReleaseGuest(site.lab, site.post.vmid), AptRepository(site.directory / "repository")
    version = len(list(repository.directory.glob("pool/*/*.deb"))) + 1
    repository.add(Deb(PACKAGE, str(version), files={FILE: settings}), *others)
    repository.copy_to(site.container(guest.vmid).rootfs)
    guest.sh(
        "list=/etc/apt/sources.list.d/nanny-demo.list; folder=$(sed -n '1s/.*file:\\([^ ]*\\).*/\\1/p' $list)\n"
        'rm -rf /run/offered; mv "$folder" /run/offered; sed -i "s|file:$folder|copy:/run/offered|" $list'
    )
    return guest


def patch(site: Site) -> tuple[int, str]:
    """Type the command of the manual."""
    return typed(site, *shlex.split(COMMANDS[-1]), "--yes")


def typed(site: Site, *argv: str) -> tuple[int, str]:
    """Return the exit code and the output of a command."""
    token = site.operator.headers["Authorization"].removeprefix("Bearer ")
    environ = {"PATH": str(Path(sys.executable).parent), "NANNY_URL": site.server.url, "NANNY_TOKEN": token}
    done = subprocess.run(argv, input="", env=environ, capture_output=True, text=True, timeout=PATCH)
    return done.returncode, done.stdout + done.stderr


def last_patch(site: Site) -> dict[str, Any]:
    return site.look(next(row["id"] for row in site.rows("/api/patches") if row["mode"] == "apply"))


def state(guest: ReleaseGuest) -> tuple[str, dict[str, Any]]:
    """Return the packages, the settings and the start time of a guest."""
    settings = {key: value for key, value in guest.lab.cluster.guests[guest.vmid].conf.items() if key != "parent"}
    return guest.sh(f"dpkg-query -W; cat /{FILE}; cut -d ' ' -f 22 /proc/1/stat"), settings


def test_a_harmful_patch_is_caught_on_the_clone_and_the_original_is_left_as_it_was(site: Site) -> None:
    guest = offer(site, HARMFUL)
    before = state(guest)
    code, said = patch(site)
    order = last_patch(site)
    assert code != 0, said
    assert order["outcome"] == "rehearsal_failed", said
    assert order["verdict"]["changed"] is False, said
    breakage = order["verdict"]["breakage"]
    assert breakage["package"] == PACKAGE, breakage
    assert 'unknown directive "keep_alive"' in breakage["line"], breakage
    assert f"Cause: {PACKAGE} " in " ".join(said.split())
    assert (state(guest), guest.page(), leftovers(site.lab)) == (before, f"8.2: {DATA}", [])


def test_a_good_patch_reaches_the_original_with_the_version_of_the_clone_and_can_be_undone(site: Site) -> None:
    guest = offer(site, GOOD)
    before = guest.sh("dpkg-query -W")
    code, said = patch(site)
    order = last_patch(site)
    rehearsal = order["report"]["rehearsal"]
    assert (code, order["outcome"], rehearsal["result"], rehearsal["unproven"]) == (0, "ok", "passed", []), said
    assert rehearsal["versions"] == [guest.sh(f"dpkg-query -W -f '${{Package}}=${{Version}}' {PACKAGE}")]
    assert [package["name"] for package in order["package_list"]] == [PACKAGE]
    assert (guest.page(), leftovers(site.lab)) == (f"8.2: {DATA}", [])
    snapshot = order["report"]["protection"]["name"]
    until(lambda: snapshot in [row["name"] for row in site.rows("/api/snapshots")], "the snapshot is reported")
    code, said = typed(site, "nanny-ops", "snapshot", "rollback", snapshot, "--yes")
    assert (code, guest.sh("dpkg-query -W")) == (0, before), said


def test_no_clone_is_left_when_agent_and_job_are_killed_while_it_runs(site: Site) -> None:
    guest, agent, lab = offer(site, GOOD), site.post.agent, site.lab
    before, order = state(guest), site.order(rehearse=True, include_held=[PACKAGE])
    until(lambda: any(lab.power.container(vmid).pid() for vmid in clones(lab)), "the clone runs", seconds=PATCH)
    agent.kill()
    for pid in keepers(agent.state_dir / "jobs" / order["id"]):
        os.kill(pid, signal.SIGKILL)
    assert leftovers(lab)
    agent.start()
    ended = site.wait_for(order, deadline=PATCH)
    assert ended["outcome"] == "agent_error", ended["reason"]
    assert "the script was not run" in ended["reason"], ended["reason"]
    assert (state(guest), leftovers(lab)) == (before, [])
    assert {row["vmid"] for row in site.rows("/api/proxmox/guests")} == set(lab.cluster.guests)


@pytest.mark.timeout(2 * PATCH)
def test_without_a_rehearsal_downgrades_find_the_cause_and_the_guest_gets_its_other_updates(site: Site) -> None:
    restart = {"postinst": "#!/bin/sh\nsystemctl restart nginx || true\n"}
    guest = offer(site, GOOD, Deb("site-tools", "1"), Deb("site-theme", "1"))
    guest.sh(f"apt-get -q update; apt-get -qy install {PACKAGE} site-tools site-theme")
    before = guest.sh(f"dpkg-query -W {PACKAGE}")
    offer(site, HARMFUL, Deb("site-tools", "2", scripts=restart), Deb("site-theme", "2"))
    words = ("patch", str(guest.vmid), "--careful", "--recheck", "0", "--yes", "--no-wait")
    earlier = {row["id"] for row in site.rows("/api/rollouts")}
    code, said = typed(site, "nanny-ops", *words)
    assert code == 0, said
    (rollout,) = (row for row in site.rows("/api/rollouts") if row["id"] not in earlier)

    def targets() -> list[dict[str, Any]]:
        return list(site.rows(f"/api/rollouts/{rollout['id']}/targets"))

    until(lambda: targets()[0]["state"] not in {"pending", "running"}, "the guest is done", seconds=2 * PATCH - 300)
    (target,) = targets()
    assert target["state"] == "succeeded", target
    assert not any("rollback" in name for name in target["orders"]), target["orders"]
    assert guest.sh(f"dpkg-query -W {PACKAGE} site-theme site-tools") == f"{before}\nsite-theme\t2\nsite-tools\t2"
    assert (guest.page(), leftovers(site.lab)) == (f"8.2: {DATA}", [])
    for command in (("patch", "show", str(guest.vmid)), ("report", rollout["id"])):
        said = " ".join(typed(site, "nanny-ops", *command)[1].split())
        assert re.search(rf"Cause: {PACKAGE} \d+ \((confirmed|likely)", said), said
        assert "Data loss" not in said
