"""The lab's guest with Docker."""

import os

import pytest

from nanny_ops.lab.guests.docker_variant import PLUGIN, Variant
from tests.support.docker_lab import DockerGuest, old_and_new

pytestmark = pytest.mark.lxc


def test_the_engine_runs_in_a_network_namespace_of_its_own(guest: DockerGuest) -> None:
    assert guest.sh("readlink /proc/$(cat /run/docker.pid)/ns/net") != os.readlink("/proc/self/ns/net")  # noqa: PTH115


@old_and_new
def test_it_has_the_store_and_the_compose_of_its_variant(guest: DockerGuest, variant: Variant) -> None:
    assert ("containerd.snapshotter" in guest.sh("docker info")) is variant.has_containerd_store
    assert (PLUGIN in guest.sh("docker info")) is variant.has_current_compose


@old_and_new
def test_a_pull_follows_a_tag_that_is_moved(guest: DockerGuest) -> None:
    first = guest.registry.push("moved:latest", "echo one", other_platform="first")
    guest.registry.push("moved:latest", "echo two")
    run = "docker run --rm --pull always --quiet --network none 127.0.0.1:5000/moved"
    assert guest.sh(run) == "two"
    guest.registry.tag("moved:latest", first)
    assert guest.sh(run) == "one"
