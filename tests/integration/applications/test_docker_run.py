"""The manual's way from ``docker run`` to Compose."""

import pytest

from tests.integration.applications import manual
from tests.integration.applications.patching import REGISTRY, STAYS, Node, whys
from tests.support.docker_lab import DockerGuest

pytestmark = pytest.mark.lxc
IMAGE = f"{REGISTRY}/notes:latest"


@pytest.mark.parametrize("option", ["--restart always", "--rm"])
def test_a_container_moves_to_compose_with_its_volumes_and_is_then_updated(
    guest: DockerGuest, node: Node, option: str
) -> None:
    inspect, compose, move = manual.blocks("applications.md", "Move from docker run to Compose")
    guest.registry.push("notes:latest", STAYS, Volumes={"/data": {}})
    guest.sh(f"docker run -d --name notes {option} -v notes-config:/config {IMAGE}")
    guest.sh("docker exec notes sh -c 'echo one >/data/a; echo two >/config/b; touch /stray'")
    printed = guest.sh(inspect).splitlines()
    assert "A /stray" in printed
    (anonymous,) = [line.split()[1] for line in printed if line.startswith("volume ") and line.endswith(" /data")]
    guest.up("notes", compose.replace("example/notes:latest", IMAGE).replace("3f9c...", anonymous), move)
    guest.registry.push("notes:latest", f"echo new; {STAYS}", Volumes={"/data": {}})
    assert whys(node.patch())["app"] == ""
    guest.sh("docker rm --force notes")
    assert node.log("notes-app-1") == "new"
    assert guest.sh("docker exec notes-app-1 cat /data/a /config/b").split() == ["one", "two"]
