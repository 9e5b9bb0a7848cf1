"""Snapshots from the patch that makes them to the order that removes them: real processes, a pretended Proxmox VE."""

import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.maintenance.obstacle import obstacle
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.pve.fault import Fault, Refuse, on
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.interface.verbs import ProxmoxAccess
from nanny_ops.machine.launch.job_store import FOLDER
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.protocol.drain import DrainDisk, DrainGuest
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.operation import ENDED
from tests.e2e.agent_process import keepers
from tests.e2e.site import Site
from tests.support.console import OpenConsole, check_page
from tests.support.waiting import until

PROGRAM = Path(sys.executable).parent / "nanny-ops"
LIST = """#!/bin/sh
echo '[{"name":"app","version":"2"}]'
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """One node whose simulated containers can be snapshotted; the agent's token may change them."""
    with Lab(LabPlan(nodes=1, guests=6, real=0), tmp_path_factory.mktemp("lab"), refusal_delay=0, pace=0.02) as made:
        made.access.grants.append(Grant("/", "nanny@pve", "PVEVMAdmin"))
        made.access.grants.append(Grant("/storage", "nanny@pve", "PVEDatastoreAdmin"))
        made.cluster.storages["fast"] = Storage("fast", "btrfs", "/srv/fast")
        for guest in made.cluster.list_guests(kind="lxc"):
            made.cluster.update(guest.vmid, rootfs=f"fast:{guest.vmid}/vm-{guest.vmid}-disk-0.raw,size=4G")
        yield made


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An installation with an agent on the node that reads Proxmox VE often."""
    settings = {"NANNY_AGENT_PROXMOX_INTERVAL": "30"}
    made = Site(lab, tmp_path_factory.mktemp("snapshots") / "site", lab.nodes, agent_settings=settings)
    try:
        made.open()
        until(lambda: made.rows("/api/proxmox/guests"), "guests are told of")
        yield made
    finally:
        made.close()


def as_admin(lab: Lab) -> ProxmoxAccess:
    token = f"{ADMIN_TOKEN}={lab.tokens[ADMIN_TOKEN].secret}"
    return ProxmoxAccess(url=lab.nodes[0].url, token=token, ca_file=str(lab.ca_file))


def protected(site: Site, script: str = LIST, **asked: Any) -> dict[str, Any]:
    """Carry out a patch that needs a snapshot."""
    return site.execute(script_id=site.upload(script), protect="require-snapshot", **asked)


def ours(site: Site) -> list[str]:
    return sorted(name for name in site.lab.cluster.guests[site.post.vmid].snapshots if name.startswith("nanny-"))


def rows(site: Site, **query: Any) -> dict[str, dict[str, Any]]:
    return {row["name"]: row for row in site.rows("/api/snapshots", vmid=site.post.vmid, **query)}


def reported(site: Site) -> list[str]:
    """Return the snapshots that the inventory tells of."""
    [guest] = site.rows("/api/proxmox/guests", vmid=site.post.vmid)
    found = site.operator.get(f"/api/proxmox/guests/{guest['id']}").json()["reported"]
    return [one["name"] for one in found.get("snapshots") or ()]


def typed(site: Site, *words: str) -> tuple[int, str]:
    """Return exit code and output of ``nanny-ops snapshot``."""
    token = site.operator.headers["Authorization"].removeprefix("Bearer ")
    environ = {"PATH": os.environ["PATH"], "NANNY_URL": site.server.url, "NANNY_TOKEN": token}
    done = subprocess.run(
        [PROGRAM, "snapshot", *words], input="", env=environ, capture_output=True, text=True, timeout=120
    )
    return done.returncode, done.stdout + done.stderr


def pruned(site: Site, **asked: Any) -> list[dict[str, Any]]:
    """Order a removal and return the orders at their end."""
    answer = site.operator.post("/api/prunes", json=asked)
    assert answer.status_code == 201, answer.text
    found = [one["id"] for one in answer.json()["orders"]]
    look = lambda key: site.operator.get(f"/api/prunes/{key}").json()  # noqa: E731
    until(lambda: all(look(key)["status"] in ENDED for key in found), f"the end of {found}")
    return [look(key) for key in found]


@pytest.mark.rows("F6")
def test_snapshot_is_tracked_and_pruned_while_foreign_ones_stay(site: Site) -> None:
    first = protected(site)
    second = protected(site)
    assert (first["outcome"], second["outcome"]) == ("ok", "ok"), (first, second)
    name = second["report"]["protection"]["name"]
    site.lab.cluster.guests[site.post.vmid].snapshots["before-upgrade"] = {"snaptime": 5}
    found = rows(site)
    assert sorted(found) == ours(site)
    assert found[name]["upid"].startswith("UPID:pve1:")
    assert (found[name]["state"], found[name]["operation_id"]) == ("kept", second["id"])
    assert all(row["there"] for row in found.values())

    code, said = typed(site, "prune", "--keep", "1", "--dry-run")
    assert code == 0, said
    assert "Would be removed" in said, said
    assert len(ours(site)) == 2, said
    code, said = typed(site, "prune", "--keep", "1", "--watch", "--json")
    assert code == 0, said
    printed, _, loss = said.rstrip().rpartition("\n")  # the last line is that of stderr
    assert loss.startswith("This deletes 1 snapshot of "), said
    [order] = json.loads(printed)["orders"]
    assert (order["outcome"], [one["outcome"] for one in order["removals"]]) == ("ok", ["removed"])
    assert order["removals"][0]["upid"].startswith("UPID:pve1:")
    assert ours(site) == [name]
    assert "before-upgrade" in site.lab.cluster.guests[site.post.vmid].snapshots
    gone = rows(site, state="removed")[first["report"]["protection"]["name"]]
    assert (gone["removed_by"], gone["there"]) == (order["id"], False)

    assert typed(site, "prune", "--older-than", "soon")[0] == 2
    for words in (["prune", "--guest", "999"], ["show", "nanny-nothing"]):
        code, said = typed(site, *words)
        assert code != 0
        assert said.count("\n") == 1, said

    until(lambda: name in reported(site), "the inventory has seen it")
    with Client(as_admin(site.lab)) as person:
        snapshot.delete(person, Guest("pve1", "lxc", site.post.vmid), name)
    until(lambda: name in rows(site, state="gone"), "it is told as gone")


@pytest.mark.rows("F6", "F8")
def test_prune_reports_a_partial_failure_per_snapshot(site: Site) -> None:
    names = [protected(site, snapshot_keep=9)["report"]["protection"]["name"] for _ in range(2)]
    refuse = Refuse(500, f"zfs error: cannot destroy 'x@{names[0]}': snapshot has dependent clones")
    site.lab.faults.add(Fault(refuse, on(f".*/snapshot/{names[0]}")))
    try:
        [order] = pruned(site, keep=0)
    finally:
        site.lab.faults.clear()
    assert order["outcome"] == "partial", order
    told = {one["name"]: one for one in order["removals"]}
    assert (told[names[0]]["outcome"], told[names[1]]["outcome"]) == ("failed", "removed")
    assert "linked clone" in told[names[0]]["reason"]
    assert ours(site) == [names[0]]
    [again] = pruned(site, keep=0)
    assert (again["outcome"], ours(site)) == ("ok", [])


@pytest.mark.rows("F8")
def test_snapshot_orphaned_by_a_killed_supervisor_is_found_and_pruned(site: Site) -> None:
    """Three supervisors are killed while the snapshot is being made; nobody tells of it but the inventory."""
    site.lab.faults.add(Fault(Refuse(595, "Connection refused"), on(".*/tasks/UPID[^/]*vzsnapshot[^/]*/status")))
    operation = site.order(script_id=site.upload(LIST), protect="require-snapshot")
    folder = site.post.agent.state_dir / FOLDER / operation["id"]
    try:
        until(lambda: ours(site), "the snapshot is made")
        until(lambda: _kill(folder) or site.look(operation["id"])["status"] in ENDED, "the job is lost")
    finally:
        site.lab.faults.clear()
    ended = site.wait_for(operation)
    assert ended["outcome"] in ("unknown", "agent_error"), ended
    until(lambda: ours(site) == [] or list(rows(site)) == ours(site), "it has a row")
    for name in ours(site):
        assert rows(site)[name]["operation_id"] == operation["id"]
    if ours(site):
        [order] = pruned(site, keep=0)
        assert (order["outcome"], ours(site)) == ("ok", [])


def _kill(folder: Path) -> None:
    for pid in keepers(folder):
        os.kill(pid, signal.SIGKILL)


def test_prune_command_suggested_by_a_maintenance_plan_removes_the_snapshot(site: Site) -> None:
    assert protected(site)["outcome"] == "ok"
    name = ours(site)[-1]
    disk = DrainDisk(volume="thin:disk", storage="thin", size=1, shared=False, snapshots=[name])
    guest = DrainGuest(vmid=site.post.vmid, kind="lxc", node=socket.gethostname(), running=True, disks=[disk])
    remedy = obstacle(guest, MaintenanceOptions(), standalone=False).removal
    code, said = typed(site, *remedy.split("'")[1].split()[2:])
    assert code == 0, said
    assert name not in ours(site), said


def test_a_patch_that_keeps_no_snapshot_leaves_none(site: Site) -> None:
    earlier = protected(site)["report"]["protection"]["name"]
    done = protected(site, snapshot_keep=0)
    assert done["outcome"] == "ok"
    assert earlier in done["report"]["removed"]
    assert rows(site, state="removed")[earlier]["removed_by"] == done["id"]
    assert done["report"]["protection"]["name"] not in ours(site)


def test_a_guest_is_rolled_back_by_command_and_in_the_console(site: Site, open_console: OpenConsole) -> None:
    lab, vmid = site.lab, site.post.vmid
    older, newest = (protected(site, snapshot_keep=9)["report"]["protection"]["name"] for _ in range(2))
    guest = lab.cluster.guests[vmid]
    cores = guest.conf["cores"]
    lab.cluster.update(vmid, cores=64)

    code, said = typed(site, "rollback", str(vmid))
    assert code == 2, said
    assert newest in said, said
    assert "kept until you remove it" in said, said
    assert "--yes" in said, said
    lab.cluster.storages["fast"].kind = "zfspool"
    code, said = typed(site, "rollback", older, "--yes")
    assert code == 1, said
    assert "refused" in said, said
    assert f"pct delsnapshot {vmid} {newest}" in said, said
    assert (guest.conf["cores"], lab.power.read(guest).running) == (64, True)
    code, said = typed(site, "rollback", str(vmid), "--yes")
    assert (code, guest.conf["cores"], lab.power.read(guest).running) == (0, cores, True), said

    lab.cluster.storages["fast"].kind = "btrfs"
    lab.cluster.update(vmid, cores=64)
    page = open_console(site.server.url, "operator@example.com")
    page.goto(f"/console/guests/{rows(site)[older]['guest_id']}")
    check_page(page, "guest-snapshots")
    page.get_by_label(f"Roll back to {older}").click()
    check_page(page, "rollback")
    page.get_by_role("button", name="Roll back and discard later changes").click()
    page.get_by_text(f"was rolled back to {older}. Its previous state is kept").wait_for()
    assert (guest.conf["cores"], lab.power.read(guest).running) == (cores, True)
