"""Projects are found from the containers of the real engine."""

import pytest

from nanny_ops.machine.procedure.applications.discovery import discover
from nanny_ops.protocol.application import OutsideData, Project
from tests.support.docker_lab import DockerGuest

pytestmark = pytest.mark.lxc
APP, IDLE = "127.0.0.1:5000/app:latest", "exec sleep 9999"
WEB = f"services:\n  web: {{image: {APP}, network_mode: none}}\n"
#: Comparing hashes alone would call ``db`` and ``side`` changed.
UNTIDY = f"""services:
  db: {{image: {APP}, network_mode: none, env_file: db.env, volumes: ['data:/data', './conf:/conf']}}
  side: {{image: {APP}, network_mode: 'service:db', profiles: [extra], environment: [A=$A]}}
  off: {{image: {APP}, network_mode: none}}
volumes: {{data: {{}}}}
"""


def projects(guest: DockerGuest, *ask: str) -> dict[str, Project]:
    found = discover(guest.target, ask).applications
    assert found.problem == ""
    return {project.name: project for project in found.projects}


def test_an_untidy_project_matches_its_files_also_after_a_pull_without_up(guest: DockerGuest) -> None:
    first = guest.registry.push("app:latest", IDLE, other_platform="x")
    start = "echo 'SECRET=a$$b' >db.env; echo A=1 >my.env; c='docker compose --env-file my.env --profile extra'"
    guest.up("shop", UNTIDY, f"{start}; $c up -d; $c stop off")
    found = discover(guest.target)
    (shop,) = found.applications.projects
    assert (shop.name, shop.directory, shop.why, shop.reason, shop.outside) == ("shop", "/opt/shop", "", "", [])
    assert [(item.name, item.image, item.digests, item.running) for item in shop.services] == [
        ("db", APP, [first], True),
        ("off", APP, [first], False),
        ("side", APP, [first], True),
    ]
    side = found.files[0].definitions["side"]
    assert (side.shares("service"), list(side.depends_on)) == ({"db"}, ["db"])
    assert "SECRET" not in repr(found)

    guest.registry.push("app:latest", f"{IDLE}0")
    guest.sh(f"docker pull {APP}")
    assert projects(guest) == {"shop": shop}


def test_projects_that_cannot_be_updated_have_their_reason(guest: DockerGuest) -> None:
    digest = guest.registry.push("app:latest", IDLE)
    guest.up("shell", WEB.replace("none", "none, environment: [A=$A]"), "A=1 docker compose up -d")
    guest.up("moved", WEB, "docker compose up -d; rm compose.yaml")
    guest.up("broken", WEB, "docker compose up -d; echo '  x: [' >>compose.yaml")
    guest.up("dollar", WEB, "docker compose up -d; sed -i 's/none/none, hostname: \"s3cret${c\"/' compose.yaml")
    guest.sh(f"docker tag {APP} local:1")
    pinned = f"  pin: {{image: '{APP}@{digest}', network_mode: none}}\n"
    own = f"  own: {{image: 'local:1', network_mode: none}}\n  made: {{image: {APP}, build: ., network_mode: none}}\n"
    guest.up("mixed", WEB + pinned + own)
    run, label = "docker run -d --network none", "--label com.docker.compose"
    guest.sh(
        f"""{run} --name alone {APP}
        {run} {label}.project=stack {label}.config-hash=1 {label}.project.working_dir=/data/compose/7 {APP}
        {run} {label}.project=old {label}.config-hash=1 {label}.version=1.29.2 {APP}
        {run} --label com.docker.swarm.service.name=s_web --label com.docker.stack.namespace=s {APP}"""
    )
    found = projects(guest)
    assert {name: project.why for name, project in found.items()} == {
        "": "docker_run",
        "broken": "files_unread",
        "dollar": "files_unread",
        "mixed": "",
        "moved": "files_missing",
        "old": "compose_1",
        "s": "swarm",
        "shell": "files_differ",
        "stack": "portainer",
    }
    assert "interpolation" in found["dollar"].reason
    assert "s3cret" not in found["dollar"].reason
    assert "shell-web-1" in found["shell"].reason
    assert [item.name for item in found[""].services] == ["alone"]
    whys = {item.name: item.why for item in found["mixed"].services}
    assert whys == {"made": "", "own": "built", "pin": "pinned", "web": ""}


def test_a_writable_mount_of_the_node_is_outside_the_snapshot_also_behind_a_link(guest: DockerGuest) -> None:
    guest.registry.push("app:latest", IDLE)
    volumes = "volumes: ['./link:/a', '/srv/registry:/b:ro', '/srv:/c', '/run/docker.sock:/d', '/opt:/e']"
    guest.up("media", WEB.replace("none", f"none, {volumes}"), "ln -s /srv/registry/docker link; docker compose up -d")
    assert set(projects(guest)["media"].outside) == {
        OutsideData(service="web", path="/opt/media/link", kind="bind"),
        OutsideData(service="web", path="/srv/registry", kind="bind"),
    }


def test_the_guest_asks_a_registry_for_its_own_platform_without_pulling(guest: DockerGuest) -> None:
    guest.registry.push("app:latest", IDLE, other_platform="x")
    guest.up("shop", WEB)
    assert projects(guest)["shop"].services[0].newest == ""
    guest.registry.push("app:latest", IDLE, other_platform="changed")
    (same,) = projects(guest, APP)["shop"].services
    assert same.newest in same.digests

    newer = guest.registry.push("app:latest", f"{IDLE}0")
    (behind,) = projects(guest, APP)["shop"].services
    assert behind.newest == newer
    assert newer not in behind.digests
    assert len(guest.sh("docker images -q").split()) == 1

    guest.registry.tag("app:latest", "sha256:" + "0" * 64)
    (unknown,) = projects(guest, APP)["shop"].services
    assert unknown.newest == ""
    assert "no answer" in unknown.problem


def test_the_login_of_a_user_in_the_group_docker_is_found_but_not_read(guest: DockerGuest) -> None:
    guest.sh(
        """id anna || { useradd -m -b /srv -G docker anna; useradd -m -b /srv other; }
        for user in anna other; do
            mkdir -p /srv/$user/.docker
            echo '{"auths": {"'$user'.example": {"auth": "c2VjcmV0"}}}' >/srv/$user/.docker/config.json
        done"""
    )
    found = discover(guest.target)
    assert (found.login_for("anna.example/app"), found.login_for("other.example/app")) == ("/srv/anna/.docker", "")
    assert "c2VjcmV0" not in repr(found)


def test_an_engine_that_does_not_answer_is_a_problem_and_not_an_empty_list(guest: DockerGuest) -> None:
    guest.sh("mv /run/docker.sock /run/away.sock")
    try:
        assert "Docker cannot be read: Cannot connect" in discover(guest.target).applications.problem
    finally:
        guest.sh("mv /run/away.sock /run/docker.sock")
