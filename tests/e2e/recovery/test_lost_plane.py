"""A control plane is lost with its machine; its backup alone brings it back on another, with a real agent."""

import json
import shutil
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.text.clock import now, stamp
from tests.e2e.agent_process import AgentProcess
from tests.e2e.recovery.plane_machine import PlaneMachine
from tests.fakes.receiver import serve_hook
from tests.support.bare import bare
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
SCRIPT = "#!/bin/sh\necho ran >>/var/log/recovery-runs\necho '[]'\n"
#: Seconds until the night begins; the control plane is stopped meanwhile.
SOON = 8


def post(admin: httpx.Client, path: str, **body: Any) -> Any:
    answer = admin.post(f"/api/{path}", json=body)
    assert answer.is_success, answer.text
    return answer.json()


def outcomes(admin: httpx.Client, path: str) -> dict[str, str | None]:
    return {row["id"]: row["outcome"] for row in admin.get(f"/api/{path}").json()["items"]}


def has_ended(admin: httpx.Client, path: str, count: int) -> bool:
    found = outcomes(admin, path)
    return len(found) == count and all(found.values())


def rotate(agent: AgentProcess) -> None:
    """Start the agent with an access token that has expired."""
    agent.stop()
    file = agent.state_dir / "token.json"
    before = json.loads(file.read_text())
    file.write_text(json.dumps(before | {"expires_at": stamp(now())}))
    agent.start()
    assert json.loads(file.read_text())["refresh_token"] != before["refresh_token"]


def test_the_backup_alone_brings_back_agent_webhook_and_root_and_repeats_no_night(lab: Lab, tmp_path: Path) -> None:
    old, new = PlaneMachine(tmp_path / "old"), PlaneMachine(tmp_path / "new", "localhost")
    vmid = next(vmid for vmid in lab.real_vmids() if lab.cluster.guests[vmid].node == lab.nodes[0].name)
    guest, trusted = lab.guest(vmid), shutil.copy(old.tls / "ca.pem", tmp_path)
    assert isinstance(guest, Container)
    agent = AgentProcess(lab, lab.nodes[0], tmp_path / "agent", old.url, {"NANNY_AGENT_CA_FILE": str(trusted)})
    with ExitStack() as stack, serve_hook() as hook:
        for end in (old.server.kill, new.server.kill, agent.close):
            stack.callback(end)
        old.start()
        stack.callback((admin := old.sign_in()).close)
        agent.register(lambda code: post(admin, "auth", action="authorize", user_code=code))
        agent.start()
        until(lambda: admin.get("/api/proxmox/guests").json()["items"], "the inventory")
        post(admin, "notifications", name="hook", url=hook.url)
        policy = {"mode": "apply", "script_id": post(admin, "scripts", name="count", content=SCRIPT)["id"]}
        agent.stop()  # so that the backup has no result, however slow this machine is
        post(admin, "windows", name="night", at=stamp(now() + timedelta(seconds=SOON)), duration_seconds=3600)
        post(admin, "schedules", name="night", window="night", **bare({"select": {"vmids": [vmid]}, "policy": policy}))
        old.server.stop()
        backup = shutil.copy(old.back_up(), tmp_path)
        old.start()
        for _ in range(3):
            rotate(agent)
        until(lambda: has_ended(admin, "rollouts", 1), "the night", pause=1, log=agent.log)
        patched = outcomes(admin, "patches?mode=apply")
        assert len(patched) == 1
        old.server.kill()
        agent.stop()
        shutil.rmtree(old.root)

        new.start()
        new.sign_in().close()
        new.server.stop()
        assert "The agents know" in new.run("db", "restore", "--force", str(backup))
        new.start()
        assert "admin@example.com" in new.run("whoami")
        assert "restored to its backup" in new.run("status")
        new.run("resume")
        rotate(agent)
        until(lambda: has_ended(admin, "rollouts", 1), "the night, once more", pause=1, log=agent.log)
        assert outcomes(admin, "patches?mode=apply") == patched
        post(admin, "patches", agent_id=agent.id, vmid=str(vmid), **policy)
        until(lambda: has_ended(admin, "patches?mode=apply", 2), "a new order", pause=1, log=agent.log)
        assert (guest.rootfs / "var/log/recovery-runs").read_text().split() == ["ran", "ran"]
        hook.posts.clear()
        new.run("notification", "test", "hook")
        assert hook.posts
        new.run("audit", "verify")
