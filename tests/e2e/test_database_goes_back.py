"""The control plane's database goes back in time, with real processes: no order is lost, and none runs twice."""

import shutil
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.run import run
from tests.e2e.site import Site
from tests.integration.control.conftest import sign_in
from tests.support.bare import bare
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
#: It waits for its file, so that the test decides what runs when the database is copied.
SCRIPT = """#!/bin/sh
echo patched >>/root/{0}-runs
until [ -e /root/{0}-go ]; do sleep 0.2; done
echo '[{{"name": "hello", "old_version": "1", "version": "2"}}]'
"""


def runs(site: Site, name: str) -> list[int]:
    return [len(site.inside(post.vmid, "cat", f"/root/{name}-runs", check=False).stdout.split()) for post in site.posts]


def go(site: Site, name: str) -> None:
    for post in site.posts:
        site.inside(post.vmid, "touch", f"/root/{name}-go")


def boots(site: Site) -> list[bytes]:
    """Return when each container has started."""
    return [site.inside(post.vmid, "cat", "/proc/1/stat").stdout.rpartition(b")")[2].split()[19] for post in site.posts]


def outcomes(site: Site, **query: Any) -> dict[str, str | None]:
    changes = [row for row in site.rows("/api/orders", **query) if row["spec"].get("mode") != "dry-run"]
    return {row["id"]: row["outcome"] for row in changes}


def admin(site: Site, backups: Path, *words: str, exit_code: int = 0) -> str:
    program = str(Path(sys.executable).parent / "nanny-ops")
    env = {"NANNY_DATA_DIR": str(site.server.data_dir), "NANNY_BACKUP_DIR": str(backups), "NANNY_PORT": "0"}
    done = run([program, "db", *words], timeout=TIME_LIMIT, env=env)
    assert done.exit_code == exit_code, done
    return done.stderr.decode()


def test_a_rollout_whose_control_plane_is_rolled_back_repeats_no_step(site: Site, tmp_path: Path) -> None:
    request = {
        "policy": {"mode": "apply", "script_id": site.upload(SCRIPT.format("rollback"))},
        "select": {"vmids": [post.vmid for post in site.posts]},
        "rings": [{"concurrency": 1}],
        "reboot": "always",
    }

    def planned() -> int:
        rings = site.operator.post("/api/rollouts/plan", json=bare(request)).json().get("rings", ())
        return sum(len(ring["targets"]) for ring in rings)

    until(lambda: planned() == 2, "the inventory", pause=1)
    key = site.operator.post("/api/rollouts", json=bare(request)).raise_for_status().json()["id"]

    def completed() -> bool:
        return bool(site.operator.get(f"/api/rollouts/{key}").json()["outcome"] == "ok")

    until(lambda: runs(site, "rollback") == [1, 0], "the first patch", pause=1)
    site.server.kill()  # a snapshot of its guest has the files as a power cut leaves them
    shutil.copytree(site.server.data_dir, tmp_path / "snapshot")
    site.start_plane()
    go(site, "rollback")
    until(completed, "the rollout", pause=1)
    before, booted = outcomes(site, parent_id=key), boots(site)
    assert list(before.values()) == ["ok"] * 4

    # The second agent gives its orders back before the rollout reaches its guest, or is sent them again.
    for late in site.posts:
        site.server.kill()
        shutil.rmtree(site.server.data_dir)
        shutil.copytree(tmp_path / "snapshot", site.server.data_dir)
        late.proxy.refuse()
        site.start_plane()
        until(lambda: list(outcomes(site).values()).count("ok") == 2, "the results of the other agent", pause=1)
        late.proxy.admit()
        until(completed, "the rollout, once more", pause=1)
        assert (outcomes(site, parent_id=key), runs(site, "rollback"), boots(site)) == (before, [1, 1], booted)


def test_restore_of_an_older_backup_recovers_later_orders_from_agents(site: Site, tmp_path: Path) -> None:
    script_id = site.upload(SCRIPT.format("restore"))
    open_then = site.wait_for(site.order(script_id=script_id), ["running"])
    admin(site, tmp_path, "backup")
    go(site, "restore")
    site.wait_for(open_then)
    later = site.execute(site.posts[1], script_id=site.upload(SCRIPT.format("restore") + "# a newer script\n"))
    body = {"agent_id": site.post.agent.id, "vmid": str(site.post.vmid)}
    reboot = site.operator.post("/api/reboots", json=body).raise_for_status().json()["id"]
    until(lambda: outcomes(site)[reboot] == "ok", "the reboot", pause=1)
    before, booted = outcomes(site), boots(site)

    restore = ("restore", "--force", str(next(tmp_path.glob("*.tar.gz"))))
    assert "Stop the control plane first" in admin(site, tmp_path, *restore, exit_code=2)  # it runs on another port
    site.server.stop()
    admin(site, tmp_path, *restore)
    site.start_plane()
    until(lambda: outcomes(site) == before, "all results", pause=1)
    assert (runs(site, "restore"), boots(site)) == ([1, 1], booted)
    assert "All changes are paused" in site.operator.post("/api/reboots", json=body).text
    assert site.look(later["id"])["package_list"] == later["package_list"]
    with closing(sign_in(site.server, "admin")) as auditor:
        logged = [row["action"] for row in auditor.get("/api/audit").json()["items"] if row["object"] == reboot]
    assert sorted(logged) == ["order.recover", "reboot.create", "reboot.end"]
