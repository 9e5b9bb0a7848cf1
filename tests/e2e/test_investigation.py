"""Investigations of a real container, which has no network, by the real agent and control plane."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.operation import ENDED
from tests.e2e.agent_process import PROGRAM
from tests.e2e.site import Site
from tests.fakes.model import ModelServer, resolution, serve_model
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
QUESTION = "No space left on device"


#: Holds a step in the container for as long as the file ``hold`` exists, so that a test can act in the middle of it.
GATED_PCT = """#!/bin/sh
case "$*" in *nanny-inspect) touch {folder}/entered; while [ -e {folder}/hold ]; do sleep 0.1; done ;; esac
exec {pct} "$@"
"""


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """One agent, whose container has a full file system."""
    folder, node = tmp_path_factory.mktemp("investigation") / "site", lab.nodes[0]
    # Most of an investigation's time goes to the lab's pvesh, so the control plane gets only the rules for disks.
    rules = tmp_path_factory.mktemp("rules")
    unused = (f"[{rule.name}]\nenabled = false\n" for rule in load_rules() if rule.probe != "disk_space")
    (rules / "off.toml").write_text("".join(unused))
    path = f"{folder}:{node.bin_dir}:{os.environ['PATH']}"
    made = Site(lab, folder, [node], plane_settings={"NANNY_RULE_DIR": str(rules)}, agent_settings={"PATH": path})
    (folder / "pct").write_text(GATED_PCT.format(folder=folder, pct=node.bin_dir / "pct"))
    (folder / "pct").chmod(0o755)
    with contextlib.ExitStack() as stack:
        stack.callback(made.close)
        stack.callback((folder / "hold").unlink, missing_ok=True)
        made.open()
        made.renew(made.post.vmid)
        stack.callback(made.renew, made.post.vmid)
        fill = (
            "mkdir /srv/data && mount -t tmpfs -o size=32m data /srv/data && head -c 32M /dev/zero > /srv/data/app.log"
        )
        pid = str(made.container(made.post.vmid).pid())
        subprocess.run(["nsenter", "-m", "-p", "-t", pid, "sh", "-c", fill], check=True, timeout=TIME_LIMIT)
        yield made


@pytest.fixture
def model(site: Site) -> Iterator[ModelServer]:
    """A model that proposes a patch; the control plane uses it from its next start, so its test comes last."""
    usual = site.server.env
    with serve_model(resolution(actions=[{"action": "patch"}])) as made:
        settings = {"NANNY_LLM_PROVIDER": "openai", "NANNY_LLM_BASE_URL": made.url, "NANNY_LLM_MODEL": "scripted"}
        site.server.env = usual | settings
        yield made
    site.server.env = usual


def kill_and_start_plane(site: Site) -> None:
    site.server.kill()
    site.start_plane()


def hold_next_step(site: Site) -> None:
    (site.directory / "entered").unlink(missing_ok=True)
    (site.directory / "hold").touch()


def await_step(site: Site) -> None:
    until((site.directory / "entered").exists, "a step in the container")


def place(site: Site, address: str, **fields: str) -> str:
    """Place an order for the container once its agent has reported, and return its address."""
    answers = []

    def accepted() -> bool:
        body = {"agent_id": site.post.agent.id, "vmid": site.post.vmid, **fields}
        answers.append(site.operator.post(address, json=body))
        return answers[-1].status_code == 201

    until(accepted, "the agent's first report")
    return f"{address}/{answers[-1].json()['id']}"


def ended(site: Site, address: str) -> Any:
    until(lambda: site.operator.get(address).json()["status"] in ENDED, "the end of the order")
    return site.operator.get(address).json()


@pytest.mark.rows("G0-IV-01", "G0-IV-04", "G0-IV-05")
def test_the_cause_is_found_although_both_sides_are_killed(site: Site) -> None:
    agent = site.post.agent
    hold_next_step(site)
    address = place(site, "/api/investigations", issue=QUESTION)
    await_step(site)
    agent.kill()
    assert site.operator.get(address).json()["status"] == "in_progress"
    hold_next_step(site)
    agent.start()
    await_step(site)
    site.server.kill()
    (site.directory / "hold").unlink()
    site.start_plane()
    found = ended(site, address)
    assert found["status"] == "completed", site.logs()
    assert "/srv" in json.dumps(found["diagnosis"]["causes"])
    agent.wait_for_log(f"event=delivered operation={found['id']} kind=investigation outcome=ok")


def test_a_cancel_does_not_wait_for_the_step(site: Site) -> None:
    hold_next_step(site)
    address = place(site, "/api/orders", kind="investigation", issue=QUESTION)
    await_step(site)
    order = site.operator.post(f"{address}/cancel").json()
    site.post.agent.wait_for_log(f"event=order_dropped operation={order['id']}")
    (site.directory / "hold").unlink()
    assert ended(site, address)["status"] == "cancelled"


def test_diagnose_needs_no_control_plane(site: Site) -> None:
    argv = [PROGRAM, "diagnose", QUESTION, "--guest", str(site.post.vmid), "--json"]
    environment = {"PATH": site.post.agent.environment()["PATH"]}
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=200, check=True)
    assert done.stderr.startswith("Step 1: ")
    assert "/srv" in json.dumps(json.loads(done.stdout)["causes"])


def test_restart_order_is_unsupported_without_systemd_or_openrc(site: Site) -> None:
    found = ended(site, place(site, "/api/orders", kind="restart", unit="nginx"))
    assert found["outcome"] == "unsupported"
    assert found["reason"] == f"The container {site.post.vmid} runs neither systemd nor OpenRC."


def test_an_approved_patch_runs_once_although_both_sides_are_killed_between_steps(
    site: Site, model: ModelServer
) -> None:
    agent = site.post.agent
    ended(site, place(site, "/api/orders", kind="restart", unit="nginx"))  # the agent has now reported its version
    agent.kill()
    address = place(site, "/api/investigations", issue=QUESTION)
    kill_and_start_plane(site)
    assert site.operator.get(address).json()["status"] in {"pending", "delivered"}
    agent.start()
    assert ended(site, address)["actions"][0]["action"] == "patch"
    with model.gate:
        earlier = len(model.requests)
        check = site.operator.post(f"{address}/actions/1/approve").json()["check_id"]
        until(lambda: len(model.requests) > earlier, "the check's request to the model")
        agent.kill()
        kill_and_start_plane(site)
    agent.start()
    assert ended(site, f"/api/investigations/{check}")["outcome"] == "ok", site.logs()
    order_id = site.operator.get(address).json()["actions"][0]["order_id"]
    assert ended(site, f"/api/orders/{order_id}")["outcome"] == "ok"
    assert [order["id"] for order in site.rows("/api/rollouts")] == [order_id]
    assert [order["outcome"] for order in site.rows("/api/patches", mode="apply")] == ["ok"]
    assert site.inside(site.post.vmid, "dpkg-query", "-W", "nanny-demo-web").stdout.split()[1] == b"1.1-1"
