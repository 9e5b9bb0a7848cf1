"""Jobs that take an image back, on the real engine."""

import shutil
from dataclasses import replace

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult
from nanny_ops.protocol.downgrade import Downgrade
from tests.integration.applications.patching import PLAN, REGISTRY, STAYS, Node, compose, report, service
from tests.support.docker_lab import READY, DockerGuest, old_and_new

pytestmark = pytest.mark.lxc
APP = f"image:{REGISTRY}/app:latest"
SAVING = Plan(save_packages=True)


def downgrade(node: Node) -> JobResult:
    plan = replace(PLAN, undo_losses=True, downgrade=Downgrade(packages=[APP], allow_vendor=True))
    return node.patch("exit 1", plan, update=False)


def release(guest: DockerGuest, version: str) -> str:
    return guest.registry.push("app:latest", f"echo {version} $(ls /data); {STAYS}", other_platform=version)


def withdraw(guest: DockerGuest, digest: str) -> None:
    revisions = guest.registry.folder / "docker/registry/v2/repositories/app/_manifests/revisions"
    shutil.rmtree(revisions / digest.replace(":", "/"))


@old_and_new
def test_a_saved_image_needs_no_registry_and_all_its_projects_go_one_step_back(guest: DockerGuest, node: Node) -> None:
    release(guest, "1")
    guest.up("shop", compose(service("app", "", "volumes: [/data]", "pull_policy: always")))
    guest.up("blog", compose(service("app", "", "volumes: [/data]")))
    second = release(guest, "2")
    node.patch(plan=SAVING)
    release(guest, "3")
    assert [one.source for one in report(node.patch(plan=SAVING)).recent_updates] == [APP]
    assert guest.sh("docker images").count("nanny-ops-saved") == 1
    assert len(set(guest.sh("docker images --all --quiet").split())) == 2
    withdraw(guest, second)
    guest.sh("docker exec shop-app-1 touch /data/monday; docker image prune --force")

    result = downgrade(node)
    assert result.outcome == "ok", result.reason
    assert (node.log("shop-app-1"), node.log("blog-app-1")) == ("2 monday", "2")
    assert [one.source for one in report(result).downgraded] == [APP]
    assert "nanny-ops" not in guest.sh("docker images")
    assert downgrade(node).outcome == "refused"


@old_and_new
def test_a_pruned_image_is_pulled_again_if_it_can_be_and_starts_a_crashed_service(
    guest: DockerGuest, node: Node
) -> None:
    first = release(guest, "1")
    guest.up("shop", compose(service("app", "", "volumes: [/data]", "restart: 'no'")))
    guest.registry.push("app:latest", "touch /data/monday; exit 2")
    node.patch(plan=SAVING)
    guest.sh("docker wait shop-app-1; docker image prune --all --force")
    withdraw(guest, first)
    before, refused = node.containers(), downgrade(node)
    assert refused.outcome == "refused", refused.reason
    assert "cannot be pulled" in refused.reason
    assert (node.containers(), report(refused).protection) == (before, None)

    release(guest, "1")
    release(guest, "3")
    result = downgrade(node)
    assert result.outcome == "ok", result.reason
    assert node.log("shop-app-1") == "1 monday"


@pytest.mark.parametrize("newer", [STAYS, "exit 2"], ids=["newer one runs", "newer one crashes too"])
def test_an_image_that_cannot_read_migrated_data_is_undone_with_nothing_lost(
    guest: DockerGuest, node: Node, newer: str
) -> None:
    guest.registry.push("app:latest", f"test -e /data/migrated || {STAYS}; rm /data/orders; exit 1")
    guest.up("shop", compose(service("app", "", "volumes: [./data:/data]")))
    guest.registry.push("app:latest", f"touch /data/migrated; echo 2; {newer}")
    node.patch(plan=SAVING)
    guest.sh("echo monday >/opt/shop/data/orders")
    result = downgrade(node)
    assert result.outcome == "rolled_back", result.reason
    assert guest.sh(f"{READY}; cat /opt/shop/data/orders") == "monday"
    assert node.log("shop-app-1") == "2"
    assert report(result).downgraded == []
