"""An installation whose nodes can be patched and rebooted without touching this host.

Each agent runs in namespaces with a host name, a boot ID and a ``systemctl`` of its own, and its policy allows one
script. Jobs wait in their first program until :meth:`MaintenanceSite.drive` has seen them, so it misses no step.
"""

import contextlib
import hashlib
import os
import signal
import time
import uuid
from collections.abc import Callable
from typing import Any

from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.cluster import Ceph
from tests.e2e.agent_process import keepers
from tests.e2e.site import Post, Site
from tests.fakes.policies import OWN_SCRIPTS
from tests.support.bare import bare

SCRIPT = '#!/bin/sh\n# nanny-ops: dry-run\nexec lab-upgrade "$@"\n'
POLICY = f'operations = ["patch", "reboot", "drain"]\nscripts = ["{hashlib.sha256(SCRIPT.encode()).hexdigest()}"]\n'
ISOLATE = """set -e
hostname "$1"
mount --bind "$2/boot_id" /proc/sys/kernel/random/boot_id
[ ! -e /usr/bin/systemctl ] || mount --bind "$2/bin/systemctl" /usr/bin/systemctl
[ ! -d /run/systemd ] || mount -t tmpfs none /run/systemd
shift 2
exec "$@"
"""
HOLD = 'for job in state/jobs/*; do while [ -d "$job" ] && [ ! -e "seen/${job##*/}" ]; do sleep 0.1; done; done'
UPGRADE = """[ "$1" = --dry-run ] || echo patch >>history
echo 'nanny-note {"kind": "reboot", "required": true}'
echo '[{"name": "pve-manager", "old_version": "8.4.0", "version": "8.4.1"}]'
"""
Json = dict[str, Any]


def add_ha_and_ceph(lab: Lab) -> None:
    """Add Ceph and shared storage, and let HA manage the container 101."""
    lab.cluster.ceph, lab.cluster.ha["ct:101"] = Ceph(), HaResource("ct:101")
    lab.cluster.storages["local"].shared = True


def guests_of(lab: Lab) -> dict[int, tuple[str, bool]]:
    """Return the node of each guest, and whether it runs."""
    return {guest.vmid: (guest.node, lab.power.read(guest).running) for guest in lab.cluster.list_guests()}


class MaintenanceSite(Site):
    """A site on a lab with :func:`add_ha_and_ceph`."""

    holds_jobs = True

    def enlist(self, post: Post) -> None:
        agent, home = post.agent, post.agent.directory
        for folder in ("bin", "seen"):
            (home / folder).mkdir(parents=True)
        programs = {
            "pvesh": f'exec {agent.node.bin_dir}/pvesh "$@"',
            "lab-upgrade": UPGRADE,
            "systemctl": '[ "$1" = reboot ] && echo reboot >>history && touch rebooting',
        }
        for name, body in programs.items():
            (home / "bin" / name).write_text(f"#!/bin/sh\ncd {home}\n{HOLD if self.holds_jobs else ''}\n{body}\n")
            (home / "bin" / name).chmod(0o755)
        (home / "boot_id").write_text(f"{uuid.uuid4()}\n")
        (home / "node.toml").write_text(POLICY + OWN_SCRIPTS)
        path = f"{home}/bin:{agent.node.bin_dir}:{os.environ['PATH']}"
        agent.settings = {**agent.settings, "PATH": path, "NANNY_AGENT_POLICY_FILE": str(home / "node.toml")}
        agent.prefix = ("unshare", "--uts", "--mount", "sh", "-c", ISOLATE, "sh", agent.node.name, str(home))
        super().enlist(post)

    def start(self) -> str:
        """Start a maintenance of all nodes that have an agent."""
        policy = {"mode": "apply", "script_id": self.upload(SCRIPT)}
        body = {"nodes": [node.name for node in self.nodes], "policy": policy, "restart_containers": True}
        answer = self.operator.post("/api/maintenances", json=bare(body))
        assert answer.status_code == 201, answer.text
        return str(answer.json()["id"])

    def drive(self, key: str, at_step: Callable[[Post, str], None], seconds: float = 900) -> Json:
        """Carry out reboots until the maintenance rests; ``at_step`` is called once for each job, while it runs."""
        until = time.monotonic() + seconds
        while (found := self.operator.get(f"/api/maintenances/{key}").json())["state"] in ("running", "aborting"):
            assert time.monotonic() < until, f"{found}\n{self.logs()}"
            steps = {order: step for node in found["nodes"] for step, order in node["orders"].items()}
            for post in self.posts:
                home = post.agent.directory
                for job in post.agent.jobs():
                    if job in steps and not (home / "seen" / job).exists():
                        (home / "seen" / job).touch()
                        at_step(post, steps[job])
                if (home / "rebooting").exists():
                    self._reboot(post)
            time.sleep(0.2)
        return dict(found)

    def kill_both(self, post: Post) -> None:
        """Kill the control plane and an agent with SIGKILL, and start them again."""
        self.server.kill()
        post.agent.kill()
        self.start_plane()
        post.agent.start()

    def history(self, post: Post) -> list[str]:
        """Return the patches and reboots that a node has had."""
        return (post.agent.directory / "history").read_text().split()

    def _reboot(self, post: Post) -> None:
        agent, cluster, name = post.agent, self.lab.cluster, post.agent.node.name
        assert (name, True) not in guests_of(self.lab).values(), "a guest goes down with its node"
        assert cluster.ceph is not None
        assert (cluster.ceph.flags, cluster.ha_maintenance) == ({"noout"}, {name})
        cluster.set_online(name, online=False)
        assert cluster.quorate
        agent.kill()
        for pid in (pid for job in agent.jobs() for pid in keepers(agent.state_dir / "jobs" / job)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        (agent.directory / "rebooting").unlink()
        (agent.directory / "boot_id").write_text(f"{uuid.uuid4()}\n")
        cluster.set_online(name, online=True)
        agent.start()
