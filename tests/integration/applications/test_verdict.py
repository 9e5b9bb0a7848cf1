"""How a patch is judged by real containers, rolled back, and taken up after a kill."""

import os
import signal
import time
from dataclasses import replace

import pytest

from nanny_ops.diagnosis import engine as diagnosis
from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.machine.jobs import job as jobs
from nanny_ops.machine.run import signal_session
from nanny_ops.protocol.diagnosis import CommandResult, DiagnosticStep, Scope, StepResults
from tests.integration.applications.patching import PLAN, REGISTRY, STAYS, Node, compose, order, report, service, whys
from tests.support.docker_lab import DockerGuest
from tests.support.job_contract import supervisors
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
DATA = "volumes: [./data:/data]"
MIGRATES_AND_FAILS = "echo 2 >/data/schema; echo 'Error: column total does not exist' >&2; exit 1"
NEW_RUNC = """echo '[{"name":"runc","version":"2"},{"name":"zlib","version":"2"}]'"""
BREAK_RUNC = (
    "mv /usr/sbin/runc /usr/sbin/runc.good; printf '#!/bin/sh\\necho permission denied >&2; exit 1\\n' >/usr/sbin/runc"
)
BREAK_RUNC += "; chmod +x /usr/sbin/runc"


def test_an_update_that_migrates_and_then_fails_is_rolled_back_with_its_data(guest: DockerGuest, node: Node) -> None:
    guest.registry.push("app:latest", f"[ -e /data/schema ] || echo 1 >/data/schema; echo old; {STAYS}")
    guest.up("shop", compose(service("app", "", DATA, "restart: 'no'", "healthcheck: {test: [CMD, ls], interval: 1s}")))
    images = guest.sh("docker images --all --quiet --no-trunc")
    bad = guest.registry.push("app:latest", MIGRATES_AND_FAILS)
    result = node.patch()
    assert result.outcome == "rolled_back", result.reason
    assert (guest.sh("cat /opt/shop/data/schema"), node.log("shop-app-1")) == ("1", "old")
    assert node.containers()["shop-app-1"][1] == "running"
    assert guest.sh("docker images --all --quiet --no-trunc") == images
    told = report(result)
    assert told.evidence[0].line == "Error: column total does not exist"
    assert [(one.name, one.version) for one in told.suspects] == [(f"image:{REGISTRY}/app:latest", bad)]


def test_a_crash_loop_without_a_healthcheck_is_caught_and_outside_data_forbids_the_rollback(
    guest: DockerGuest, node: Node
) -> None:
    guest.registry.push("app:latest", STAYS)
    guest.up("shop", compose(service("app", "", "volumes: [/srv/registry:/data]")))
    guest.registry.push("app:latest", "sleep 1; echo 'Error: queue is missing'; exit 1")
    result = node.run(order(guest, accepted=["shop"]), pace=4)
    told = report(result)
    assert (result.outcome, told.rolled_back, told.outside_data) == ("unhealthy", None, ["shop"]), result.reason
    assert [(change.name, change.how) for change in told.service_changes or ()] == [
        ("container:shop-app-1", "crashing")
    ]
    assert told.protection is not None
    assert told.protection.name in guest.lab.cluster.guests[guest.vmid].snapshots
    assert "queue is missing" in investigate(guest, "The shop is down")


def investigate(guest: DockerGuest, question: str) -> str:
    rules, history = [rule for rule in load_rules() if rule.probe == "docker_container"], list[StepResults]()
    while isinstance(
        step := diagnosis.next_step(question, Scope(type="vm", vmid=guest.vmid), history, rules), DiagnosticStep
    ):
        results = []
        for item in step.commands:
            output = guest.sh(f"{{ {item.command}; }} 2>&1 || :") + "\n" if item.on == "target" else ""
            results.append(CommandResult(id=item.id, command=item.command, output=output))
        history.append(StepResults(command_results=results))
    return step.root_cause


def test_a_failed_migration_keeps_its_service_from_starting_and_is_quoted(guest: DockerGuest, node: Node) -> None:
    guest.registry.push("app:latest", f'[ "$0" = migrate ] || {STAYS}', Entrypoint=["sh", "-c", ". /main"], Cmd=["app"])
    waits = "depends_on: {migrate: {condition: service_completed_successfully}}"
    guest.up(
        "shop",
        compose(service("app", "", waits), service("migrate", "app", DATA, "restart: 'no'", "command: [migrate]")),
    )
    guest.registry.push("app:latest", MIGRATES_AND_FAILS, Entrypoint=["sh", "-c", ". /main"], Cmd=["app"])
    result = node.patch(plan=replace(PLAN, rollback="never"))
    assert (result.outcome, whys(result)) == ("unhealthy", {"app": "failed", "migrate": "failed"}), result.reason
    assert node.containers()["shop-app-1"][1] == "created"
    assert report(result).evidence[0].line == "Error: column total does not exist"


def test_a_published_port_behind_which_nothing_listens_is_a_loss(guest: DockerGuest, node: Node) -> None:
    guest.registry.push("db:latest", "exec httpd -f -p 5432")
    guest.up("shop", compose(service("db", "", "network_mode: bridge", "ports: ['5432:5432']")))
    guest.registry.push("db:latest", "exec httpd -f -p 5433")
    result = node.patch(plan=replace(PLAN, rollback="never"))
    guest.sh("bash -c '</dev/tcp/127.0.0.1/5432'")
    assert result.outcome == "unhealthy"
    assert "container:shop-db-1 no longer listens on TCP port 5432" in result.reason


def test_containers_that_a_new_runtime_cannot_start_are_lost_and_it_is_the_suspect(
    guest: DockerGuest, node: Node
) -> None:
    guest.registry.push("db:latest", STAYS)
    guest.up("shop", compose(service("db")))
    result = node.patch(f"systemctl stop docker; {BREAK_RUNC}; systemctl start docker; {NEW_RUNC}", update=False)
    assert result.outcome == "rolled_back", result.reason
    assert "container:shop-db-1 cannot be started" in result.reason
    assert [one.name for one in report(result).suspects] == ["runc"]
    assert node.containers()["shop-db-1"][1] == "running"


def test_a_new_runtime_must_start_a_container_though_the_old_ones_still_run(guest: DockerGuest, node: Node) -> None:
    guest.registry.push("db:latest", STAYS)
    guest.up("shop", compose(service("db")))
    before, good = node.containers(), report(node.patch(NEW_RUNC, update=False))
    assert good.watch is not None
    assert (good.watch.result, node.containers()) == ("healthy", before)
    try:
        bad = report(node.patch(f"{BREAK_RUNC}; {NEW_RUNC}", update=False))
    finally:
        guest.sh("mv /usr/sbin/runc.good /usr/sbin/runc")
    assert bad.watch is not None
    assert (bad.watch.result, [one.name for one in bad.suspects]) == ("degraded", ["runc"])
    assert "can no longer start a container" in bad.watch.reason


def test_an_update_goes_on_when_its_supervisor_is_killed_and_the_migration_runs_once(
    guest: DockerGuest, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    guest.registry.push("migrate:latest", ":")
    guest.registry.push("app:latest", STAYS)
    waits = "depends_on: {migrate: {condition: service_completed_successfully}}"
    guest.up("shop", compose(service("app", "", waits), service("migrate", "", DATA, "restart: 'no'")))
    guest.registry.push("migrate:latest", "echo x >>/data/runs; until [ -e /data/go ]; do sleep 1; done")
    guest.registry.push("app:latest", f"echo new; {STAYS}")
    monkeypatch.setenv("PATH", guest.target.environ["PATH"])
    job, runs = order(guest), guest.root / "opt/shop/data/runs"
    jobs.start(node.jobs_dir, job)
    directory = node.jobs_dir / job.job_id
    while not runs.exists():
        assert not (directory / "result.json").exists()
        time.sleep(0.2)
    for pid in supervisors(directory):
        os.kill(pid, signal.SIGKILL)
    signal_session(int((directory / "session").read_text().split()[1]), signal.SIGKILL)
    until(lambda: not supervisors(directory))
    runs.with_name("go").touch()
    result = node.run(job)
    assert (result.outcome, whys(result)) == ("ok", {"app": "", "migrate": ""}), result.reason
    assert (runs.read_text(), node.log("shop-app-1")) == ("x\n", "new")
