"""Stacks get their new images. Portainer is a stand-in: its volume, its layout and its call of the real Compose."""

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.applications.discovery import discover
from tests.integration.applications.patching import REGISTRY, STAYS, Node, compose, service, whys
from tests.support.docker_lab import DockerGuest, old_and_new

pytestmark = pytest.mark.lxc
VOLUME = "/var/lib/docker/volumes/portainer_data/_data"
ITS_FILES = f"find {VOLUME} -printf '%p %C@\\n' | sort"
LABEL = "--label com.docker.compose"


def start_portainer(guest: DockerGuest, **files: str) -> None:
    guest.registry.push("portainer:latest", STAYS, Labels={"io.portainer.server": "true"})
    mounts = "-v portainer_data:/data -v /var/run/docker.sock:/var/run/docker.sock"
    guest.sh(f"rm -rf /data; docker run -d --name portainer --network none {mounts} {REGISTRY}/portainer")
    for name, text in files.items():
        path = f"{VOLUME}/compose/{name}"
        guest.sh(f"mkdir -p $(dirname {path}); cat >{path} <<'END'\n{text}\nEND")


def deploy(guest: DockerGuest, number: int, name: str, file: str) -> None:
    """Call Compose as Portainer up to 2.23 does: the client sees the volume at /data, and the engine does not."""
    call = f"docker compose -f /data/compose/{number}/{file} --project-name {name} --env-file stack.env up -d"
    guest.sh(f"mkdir -p /data; unshare -m sh -ec 'mount --bind {VOLUME} /data; cd /data/compose/{number}; {call}'")


@old_and_new
def test_a_stack_keeps_its_variables_and_its_relative_mount_through_two_updates(guest: DockerGuest, node: Node) -> None:
    for name in ("app", "same"):
        # The images differ: of one image that is pulled under two names at once, containerd may note only one source.
        guest.registry.push(f"{name}:latest", f": {name}; {STAYS}")
    app = service("app", "", "volumes: ['./files:/files']", "env_file: ../stack.env", "environment: [WHO=$OWNER]")
    files = {"7/wiki/compose.yml": compose(app, service("same")), "7/stack.env": "OWNER=ann\nTOKEN=secret"}
    start_portainer(guest, **files)
    deploy(guest, 7, "wiki", "wiki/compose.yml")
    guest.sh("docker exec wiki-app-1 touch /files/kept")
    before, its_files = node.containers(), guest.sh(ITS_FILES)
    assert whys(node.patch(plan=Plan(), portainer_stacks=False))["app"] == "portainer"
    for version in ("2", "3"):
        guest.registry.push("app:latest", f"echo {version} $WHO $TOKEN $(ls /files); {STAYS}")
        result = node.patch(plan=Plan())
        assert (result.outcome, whys(result)) == ("ok", {"app": "", "same": "current", "portainer": "docker_run"})
        assert node.log("wiki-app-1") == f"{version} ann secret kept"
    after = node.containers()
    assert {name for name in before if before[name] != after[name]} == {"wiki-app-1"}
    assert guest.sh(ITS_FILES) == its_files

    deploy(guest, 7, "wiki", "wiki/compose.yml")
    assert node.containers() == after

    guest.sh(f"sed -i s/ann/bob/ {VOLUME}/compose/7/stack.env")
    wiki = discover(guest.target).applications.projects[1]
    assert wiki.why == "files_differ"
    assert "Update the stack in Portainer" in wiki.reason


def test_a_stack_is_found_without_labels_for_its_files_and_left_without_files(guest: DockerGuest, node: Node) -> None:
    """Later releases have Compose built in, and its labels name no variables, no version, and in some no files."""
    guest.registry.push("app:latest", STAYS)
    services = [service(name, "app", "environment: [WHO=$OWNER]") for name in ("edited", "earlier")]
    start_portainer(guest, **{"3/v2/docker-compose.yml": compose(*services), "3/v2/stack.env": "OWNER=ann"})
    for project, name, folder in (("wiki", "edited", "3/v2"), ("wiki", "earlier", "3/v1"), ("other", "lost", "4")):
        labels = [f"project={project}", f"service={name}", f"project.working_dir=/data/compose/{folder}"]
        labels += ["project.config_files=", "version=", "config-hash=1", "oneoff=False", "container-number=1"]
        options = " ".join(f"{LABEL}.{label}" for label in labels)
        guest.sh(f"docker run -d --network none --name {project}-{name}-1 -e WHO=ann {options} {REGISTRY}/app:latest")
    guest.registry.push("app:latest", f"echo 2 $WHO; {STAYS}")
    result = node.patch(plan=Plan())
    assert whys(result) == {"edited": "", "earlier": "", "lost": "portainer", "portainer": "docker_run"}
    assert (result.outcome, node.log("wiki-edited-1"), node.log("wiki-earlier-1")) == ("ok", "2 ann", "2 ann")
    assert not (guest.root / "data").exists()
