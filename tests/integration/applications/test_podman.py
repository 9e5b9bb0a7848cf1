"""The manual's recipe for Podman, and the services of users, with Debian's real Podman and systemd."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from nanny_ops.lab.guests.docker_image import podman_image
from nanny_ops.machine.interface.verbs import JobResult
from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health import difference, sample, uses
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.unit import manager_of
from nanny_ops.machine.procedure.regressions import stops
from nanny_ops.protocol.updater import UpdaterPlan
from tests.integration.applications import manual
from tests.integration.applications.patching import REGISTRY, Node, order, report
from tests.support.docker_lab import DockerGuest, docker_lab
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
MANAGER, OF_APP = "user@1000.service", "systemctl --user -M app@"
WEB, WORKER = f"{MANAGER}/web.service", f"{MANAGER}/worker.service"
SERVES = "mkdir /www; echo {} >/www/index.html; exec httpd -f -p $PORT -h /www"
ERROR = "Error: column total does not exist"
#: The lab's root is an overlay, and its host may have cgroup v1, where a user's container gets no group of its own.
#: The guest lacks the feature nesting, so the containers share its /proc.
SETUP = f"""
systemctl disable --now docker.socket docker.service containerd.service
useradd -m -u 1000 app
cd /etc/containers
printf '[[registry]]\\nlocation="{REGISTRY}"\\ninsecure=true\\n' >registries.conf.d/lab.conf
printf '[storage]\\ndriver="vfs"\\nrunroot="/run/containers/storage"\\n' >storage.conf
echo 'graphroot="/var/lib/containers/storage"' >>storage.conf
quadlet() {{
    printf '%s\\n' [Container] Image={REGISTRY}/$1:latest AutoUpdate=registry Network=host CgroupsMode=disabled \\
        Volume=/proc:/proc Environment=PORT=$2 [Install] WantedBy=default.target
}}
quadlet podman 8080 >systemd/web.container
cd /home/app
mkdir -p .config/containers/systemd .config/systemd/user
quadlet podman-app 8081 >.config/containers/systemd/web.container
cd .config/systemd/user
printf '[Service]\\nExecStart=/usr/bin/sleep 9999\\n' | tee worker.service called.service job.service desktop.service
printf '[Socket]\\nListenStream=%%t/called\\n' >called.socket
printf '[Unit]\\nPartOf=graphical-session.target\\n' >>desktop.service
printf 'Restart=on-abort\\n' >>worker.service
echo Type=oneshot >>job.service
chown -R app: /home/app
systemctl daemon-reload
systemctl start web
loginctl enable-linger app
systemctl start {MANAGER}
{OF_APP} start web
"""


@pytest.fixture(scope="module")
def guest(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DockerGuest]:
    with docker_lab(tmp_path_factory.mktemp("podman"), image=podman_image) as (made,):
        for name in ("podman", "podman-app"):
            made.registry.push(f"{name}:latest", SERVES.format("one"))
        made.sh(SETUP)
        for block in manual.blocks("updaters.md", "Podman"):
            made.sh(block)
        yield made


def patch(node: Node) -> JobResult:
    return node.run(replace(order(node.guest), images=None, updaters=UpdaterPlan(run=True)), pace=4)


def look_at(guest: DockerGuest, before: Sample | None = None) -> Sample:
    return sample.parse(
        target_query.run_queries(guest.target, sample.queries(before, states_only=True)), states_only=True
    )


def test_a_users_services_are_read_without_a_trace_and_a_stop_is_told_from_a_failure(guest: DockerGuest) -> None:
    guest.sh(f"{OF_APP} start --no-block job; systemd-run --user -M app@ sleep 9999")
    guest.sh(f"{OF_APP} start called.socket; {OF_APP} start worker called desktop")
    sessions = guest.sh("journalctl --sync; journalctl | grep -c 'session opened'")
    before = look_at(guest)
    assert guest.sh("journalctl --sync; journalctl | grep -c 'session opened'") == sessions
    assert set(filter(manager_of, before.units)) == {WEB, WORKER}
    assert before.served.find("port", "tcp/8081").unit == WEB
    (used,) = target_query.run_queries(guest.target, [uses.query(["coreutils", "libc6"], WORKER)])
    assert uses.read(used)[0].package == "coreutils"

    guest.sh(f"{OF_APP} kill -s KILL worker")
    until(lambda: look_at(guest, before).units[WORKER].failures == 1)
    guest.sh(f"{OF_APP} stop worker job called.socket called desktop; {OF_APP} stop web")
    assert stops.on_purpose(guest.target, before, look_at(guest, before)) == {WEB, WORKER}
    target_query.run_queries(guest.target, [shell.query("start", WEB, seconds=30, max_output=100)])
    until(lambda: look_at(guest, before).units[WEB].is_up)

    guest.sh(f"systemctl kill --kill-whom=main -s STOP {MANAGER}")
    try:
        silent = look_at(guest, before)
    finally:
        guest.sh(f"systemctl kill --kill-whom=main -s CONT {MANAGER}")
    found = {one.unit: one.weight for one in difference.find(Course(before), silent, ()) if manager_of(one.unit)}
    assert found == {WEB: "unknown", WORKER: "unknown"}
    assert stops.on_purpose(guest.target, before, silent) == set()


@pytest.mark.parametrize(("name", "unit", "port"), [("podman-app", WEB, 8081), ("podman", "web.service", 8080)])
def test_a_good_image_comes_in_and_one_that_dies_after_its_start_is_rolled_back(
    guest: DockerGuest, node: Node, name: str, unit: str, port: int
) -> None:
    good = guest.registry.push(f"{name}:latest", SERVES.format("two"))
    result = patch(node)
    assert result.outcome == "ok", result.reason
    assert guest.sh(f"curl -s 127.0.0.1:{port}") == "two"

    guest.registry.push(f"{name}:latest", f"({SERVES.format('three')}) & sleep 8; echo '{ERROR}' >&2; exit 1")
    result = patch(node)
    guest.registry.tag(f"{name}:latest", good)
    assert result.outcome == "rolled_back", result.reason
    assert guest.sh(f"curl -s 127.0.0.1:{port}") == "two"
    told = report(result)
    assert (told.evidence[0].subject, told.evidence[0].line) == (unit, ERROR)
    assert [one.name for one in told.suspects] == [f"app:{name}"]
