"""Labels of images and containers, and the mirror of the real engine."""

import json
from collections.abc import Iterator

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.applications.discovery import discover
from nanny_ops.protocol.application import Service
from tests.integration.applications.patching import REGISTRY, STAYS, Node, compose, report, service, whys
from tests.support.docker_lab import DockerGuest

pytestmark = pytest.mark.lxc
OCI, WATCHTOWER = "org.opencontainers.image", "com.centurylinklabs.watchtower"


def services(guest: DockerGuest, *ask: str) -> dict[str, Service]:
    found = discover(guest.target, ask).applications
    assert found.problem == ""
    return {item.name: item for project in found.projects for item in project.services}


def test_a_patch_names_versions_and_leaves_the_containers_whose_labels_say_so(guest: DockerGuest, node: Node) -> None:
    def push(version: str) -> None:
        own = {f"{OCI}.version": version, f"{OCI}.source": "https://github.com/shop/app", f"{OCI}.title": '"\n' * 9999}
        guest.registry.push("app:latest", f"echo app {version}; {STAYS}", Labels=own)
        inherited = {f"{OCI}.version": "24.04", f"{OCI}.ref.name": "ubuntu"}
        guest.registry.push("other:latest", f"echo other {version}; {STAYS}", Labels=inherited)

    push("1.0")
    project = compose(
        service("app", "", f"labels: [{OCI}.version=0.1, {WATCHTOWER}.enable=false, nanny-ops.update=true]"),
        service("ours", "app", "labels: [nanny-ops.update=false]"),
        service("theirs", "other", f"labels: [{WATCHTOWER}.enable=false]"),
        service("watched", "other", f"labels: [{WATCHTOWER}.monitor-only=true]"),
        service("tied", "other", "depends_on: [watched]"),
    )
    guest.up("shop", project)
    found = services(guest)
    assert (found["app"].version, found["theirs"].version, found["app"].platform[:6]) == ("1.0", "", "linux/")
    before = node.containers()
    push("1.1")
    result = node.patch(plan=Plan())
    assert result.outcome == "ok", result.reason
    left = {"ours": "label", "theirs": "watchtower_label", "watched": "monitor_only"}
    assert whys(result) == {"app": "", "tied": ""} | left
    assert {name for name, state in node.containers().items() if state != before[name]} == {"shop-app-1", "shop-tied-1"}
    update = next(item for item in report(result).images if item.service == "app")
    assert update.describe(rolled_back=False) == "updated from 1.0 to 1.1"
    assert update.link == "https://github.com/shop/app/releases"


@pytest.fixture
def mirrored(guest: DockerGuest) -> Iterator[DockerGuest]:
    """The guest with the lab's registry as its mirror; its network has no way to Docker Hub."""
    path = guest.root / "etc/docker/daemon.json"
    before = json.loads(path.read_text()) if path.exists() else {}

    def configure(mirrors: list[str]) -> None:
        path.write_text(json.dumps(before | {"registry-mirrors": mirrors}))
        guest.sh("systemctl reset-failed docker; systemctl restart docker")

    configure(["http://127.0.0.1:9", f"http://{REGISTRY}"])
    yield guest
    configure([])


def test_an_image_of_docker_hub_is_asked_for_at_the_mirror_that_answers(mirrored: DockerGuest) -> None:
    first = mirrored.registry.push("library/vault:latest", STAYS, other_platform="x")
    mirrored.up("vault", compose(service("vault", "", "image: vault")))
    assert services(mirrored, "vault:latest")["vault"].newest == first, "Only the engine names an index."

    newer = mirrored.registry.push("library/vault:latest", f"{STAYS}0")
    behind = services(mirrored, "vault:latest")["vault"]
    assert behind.newest == newer
    assert newer not in behind.digests
    assert behind.problem == ""

    index = mirrored.registry.push("library/vault:latest", f"{STAYS}1", other_platform="x")
    assert services(mirrored, "vault:latest")["vault"].newest not in ("", index), "Only the client names a platform."
