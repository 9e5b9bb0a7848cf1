"""Jobs that take an image back, on the real engine."""

import json
import shutil
from dataclasses import replace
from typing import Any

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


def search_step(node: Node, *, restores: bool) -> JobResult:
    """Run a step as the control plane orders it; one that only restores asks for no snapshot."""
    packages, restore = ([], [APP]) if restores else ([APP], [])
    order = Downgrade(packages=packages, restore=restore, allow_vendor=True, is_search_step=True, search_id="s1")
    plan = Plan(protect="none" if restores else "require-snapshot", rollback="never", downgrade=order)
    return node.patch("exit 1", plan, update=False)


def settings(guest: DockerGuest, container: str) -> dict[str, Any]:
    (found,) = json.loads(guest.sh(f"docker inspect {container}"))
    return {
        "image": found["Config"]["Image"],
        "environment": sorted(found["Config"]["Env"]),
        "label": found["Config"]["Labels"]["owner"],
        "host": {key: found["HostConfig"][key] for key in ("RestartPolicy", "NetworkMode", "CapDrop")},
        "mounts": {one["Destination"]: (one["Source"], one["RW"]) for one in found["Mounts"]},
    }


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


@old_and_new
def test_a_search_downgrades_and_restores_an_image_without_the_registry_and_keeps_settings_and_data(
    guest: DockerGuest, node: Node
) -> None:
    digests = {"1": release(guest, "1")}
    guest.registry.push("db:latest", STAYS)
    own = (
        "volumes: [/data, './files:/files:ro']",
        "environment: [KEY=$KEY]",
        "labels: [owner=ann]",
        "cap_drop: [MKNOD]",
    )
    guest.up("shop", compose(service("app", "", *own), service("db")), "echo KEY=1234 >.env; docker compose up -d")
    image_of_app = "docker inspect --format '{{.Image}}' shop-app-1"
    ids, original, database = (
        {"1": guest.sh(image_of_app)},
        settings(guest, "shop-app-1"),
        node.containers()["shop-db-1"],
    )
    assert "KEY=1234" in original["environment"]
    digests["2"] = release(guest, "2")
    (update,) = report(node.patch(plan=SAVING)).recent_updates
    ids["2"] = guest.sh(image_of_app)
    assert (update.source, node.log("shop-app-1")) == (APP, "2")
    release(guest, "3")
    for digest in digests.values():
        withdraw(guest, digest)

    files, protections = [], []
    for number, (old, new) in enumerate(["21", "12", "21"]):
        files.append(f"order-{number}")
        guest.sh(f"docker exec shop-app-1 touch /data/{files[-1]}; docker image prune --force")
        restores = new == "2"
        result = search_step(node, restores=restores)
        assert result.outcome == "ok", result.reason

        assert guest.sh(image_of_app) == ids[new]
        assert guest.sh(f"docker image inspect --format '{{{{.Id}}}}' {REGISTRY}/app:latest") == ids[new]
        assert node.log("shop-app-1").split() == [new, *files]
        assert settings(guest, "shop-app-1") == original
        containers = node.containers()
        assert (containers["shop-app-1"][1], containers["shop-db-1"], len(containers)) == ("running", database, 2)

        found = report(result)
        assert (found.recent_updates, found.downgraded) == (([update], []) if restores else ([], [update]))
        changes = [(one.service, one.why, one.old_image_id, one.image_id, one.digest) for one in found.images]
        assert changes == [("app", "", ids[old], ids[new], digests[new])]
        listed = {one.name: one.image_id for project in found.applications.projects for one in project.services}
        assert listed["app"] == ids[new]
        assert (found.watch, found.rolled_back) == (None, None)
        protections.append(found.protection)
    assert protections[0].kind == "snapshot"
    assert protections[2] == protections[0]
