"""An image is known by what it is, in both stores: by its platform's part, its origin, and the room that it takes."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.applications.discovery import discover
from nanny_ops.protocol.application import ImageDigest
from tests.integration.applications.patching import REGISTRY, STAYS, Node, compose, report, service, whys
from tests.support.docker_lab import DockerGuest, old_and_new, today

pytestmark = pytest.mark.lxc
IMAGES = "docker images --all --quiet --no-trunc | sort -u"


def push(guest: DockerGuest, name: str, version: str, other_platform: str = "1") -> ImageDigest:
    digest = guest.registry.push(f"{name}:latest", f"echo {name} {version}; {STAYS}", other_platform=other_platform)
    return ImageDigest(image=f"{REGISTRY}/{name}:latest", digest=digest)


@contextmanager
def program(guest: DockerGuest, name: str, script: str) -> Iterator[None]:
    """Put a script in front of a program of the guest."""
    path = guest.root / "usr/local/bin" / name
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    try:
        yield
    finally:
        path.unlink()


@old_and_new
def test_another_platforms_image_changes_nothing_and_lets_no_suspect_in(guest: DockerGuest, node: Node) -> None:
    names = ("same", "tested", "broken", "mended", "withdrawn")
    for name in names:
        push(guest, name, "1")
    guest.up("shop", compose(*map(service, names)))
    before, images = node.containers(), guest.sh(IMAGES).split()
    push(guest, "same", "1", "2")
    tested = push(guest, "tested", "1", "2")
    push(guest, "tested", "2")
    suspects = [push(guest, "broken", "2"), push(guest, "mended", "2")]
    push(guest, "broken", "2", "2")
    push(guest, "mended", "3")
    suspects.append(ImageDigest(image=push(guest, "withdrawn", "3").image, digest="sha256:" + "0" * 64))
    result = node.patch(plan=Plan(), digests=[tested], suspects=suspects)
    assert result.outcome == "ok", result.reason
    assert whys(result) == {"same": "current", "tested": "current", "broken": "suspect", "mended": "", "withdrawn": ""}
    after = node.containers()
    assert {name for name in before if before[name] != after[name]} == {"shop-mended-1", "shop-withdrawn-1"}
    new = [item.image_id for item in report(result).images if not item.why]
    assert guest.sh(IMAGES).split() == sorted(images + new)


def start_with_own_images(guest: DockerGuest) -> None:
    """Run an image that was built here under a name of the registry, and one that was pulled though it can be built."""
    push(guest, "caddy", "1")
    push(guest, "pulled", "1")
    guest.sh(
        f"""mkdir /opt/build; cd /opt/build; echo plugin >added
        printf 'FROM {REGISTRY}/caddy\\nCOPY added /\\n' >Dockerfile; docker build --quiet --tag {REGISTRY}/caddy .
        docker pull --quiet {REGISTRY}/pulled"""
    )
    guest.up("shop", compose(service("caddy"), service("pulled", "", "build: /opt/build")))
    push(guest, "caddy", "2")
    push(guest, "pulled", "2")


@old_and_new
def test_the_image_itself_tells_whether_it_was_built_here(guest: DockerGuest, node: Node) -> None:
    start_with_own_images(guest)
    (shop,) = discover(guest.target).applications.projects
    assert {item.name: item.why for item in shop.services} == {"caddy": "built", "pulled": ""}
    assert whys(node.patch(plan=Plan())) == {"caddy": "built", "pulled": ""}
    assert (guest.sh("docker exec shop-caddy-1 cat /added"), node.log("shop-pulled-1")) == ("plugin", "pulled 2")


@today
def test_the_registry_is_asked_for_the_running_image_if_the_store_does_not_tell(guest: DockerGuest, node: Node) -> None:
    start_with_own_images(guest)
    with program(guest, "ctr", "exit 127"):
        assert whys(node.patch(plan=Plan())) == {"caddy": "built", "pulled": ""}
    assert guest.sh(f"docker run --rm --network none {REGISTRY}/caddy cat /added") == "plugin"


@today
def test_the_guest_finds_its_own_manifest_in_a_new_index(guest: DockerGuest) -> None:
    image = push(guest, "app", "1").image
    guest.up("shop", compose(service("app")))
    for version, is_same in (("1", True), ("2", False)):
        push(guest, "app", version, "2")
        (app,) = discover(guest.target, [image]).applications.projects[0].services
        assert app.problem == ""
        assert (app.newest in app.digests) == is_same


@today
def test_the_room_for_a_pull_is_what_the_store_takes_and_not_the_download(guest: DockerGuest, node: Node) -> None:
    guest.registry.push("app:latest", f"{STAYS}\n{'#' * (40 << 20)}")
    guest.up("shop", compose(service("app")))
    push(guest, "app", "2")
    with program(guest, "df", f"echo heading; echo disk 9999999 0 {230 * 1024} 1% /"):
        (app,) = report(node.patch(plan=Plan())).images
    assert app.why == "no_room"
    assert app.reason.startswith("230 MiB are free for images, and about 25")


def test_a_pull_that_fills_the_disk_is_stopped(guest: DockerGuest, node: Node) -> None:
    push(guest, "app", "1")
    guest.up("shop", compose(service("app")))
    endless = '[ "$1" != pull ] || { touch /opt/full; exec sleep 600; }; exec /usr/bin/docker "$@"'
    filling = '[ -e /opt/full ] || exec /usr/bin/df "$@"; rm /opt/full; echo heading; echo disk 9999999 0 1024 1% /'
    with program(guest, "docker", endless), program(guest, "df", filling):
        (app,) = report(node.patch(plan=Plan())).images
    assert (app.why, app.reason) == ("no_room", "The pull was stopped when less than 100 MiB were free.")


def test_the_logins_of_the_snap_are_used_if_docker_is_the_snap(guest: DockerGuest) -> None:
    folder, logins = "/root/snap/docker/current/.docker", json.dumps({"auths": {"snap.example": {"auth": "eDp5"}}})
    guest.sh(f"mkdir -p {folder} /snap/bin; echo '{logins}' >{folder}/config.json")
    assert discover(guest.target).login_for("snap.example/app") == ""
    guest.sh("mv /usr/bin/docker /snap/bin/")
    try:
        assert discover(guest.target).login_for("snap.example/app") == folder
    finally:
        guest.sh("mv /snap/bin/docker /usr/bin/")
