"""What an image update does to real Compose projects, and what it leaves alone."""

import os

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import PruneJob
from nanny_ops.protocol.application import ImageDigest
from nanny_ops.protocol.prune import Doomed
from tests.integration.applications.patching import REGISTRY, STAYS, Node, compose, report, service, whys
from tests.support.docker_lab import DockerGuest
from tests.support.shells import lent

pytestmark = pytest.mark.lxc
#: For tests that are not about the verdict.
UNWATCHED = Plan()
TAGS = "docker images --format '{{.Repository}}:{{.Tag}}' | sort"


def push(guest: DockerGuest, version: str, *names: str) -> list[str]:
    return [guest.registry.push(f"{name}:latest", f"echo {name} {version}; {STAYS}") for name in names]


def test_only_what_ran_and_has_changed_is_recreated_and_nothing_raises_an_alarm(guest: DockerGuest, node: Node) -> None:
    push(guest, "1", "app", "same", "resting", "extra", "side")
    guest.registry.push("once:latest", "echo once")
    services = [
        service("app", "", "volumes: [/anonymous]", "depends_on: [resting, once]"),
        service("side", "", "network_mode: service:app"),
        service("extra", "", "profiles: [extra]"),
        service("once", "", "restart: 'no'"),
        service("same"),
        service("resting"),
    ]
    guest.up("shop", compose(*services), "docker compose --profile extra up -d; docker compose stop resting")
    guest.sh("docker exec shop-app-1 touch /anonymous/kept")
    before = node.containers()
    push(guest, "2", "app", "resting", "extra")
    result = node.patch()
    assert result.outcome == "ok", result.reason
    assert whys(result) == {"app": "", "extra": "", "side": "current", "same": "current"} | dict.fromkeys(
        ("once", "resting"), "stopped"
    )
    after = node.containers()
    assert {name for name in before if before[name] != after[name]} == {"shop-app-1", "shop-extra-1", "shop-side-1"}
    assert (node.log("shop-app-1"), node.log("shop-extra-1")) == ("app 2", "extra 2")
    assert guest.sh("docker exec shop-app-1 ls /anonymous") == "kept"
    networks = guest.sh("for one in app side; do docker exec shop-$one-1 busybox readlink /proc/1/ns/net; done").split()
    assert networks[0] == networks[1]
    assert "nanny-ops" not in guest.sh(TAGS)
    assert [step.name for step in report(result).steps][2:4] == ["pull", "protect"]
    again = node.patch(plan=UNWATCHED)
    assert (again.outcome, whys(again)["app"], node.containers()) == ("nothing_to_do", "current", after)


@pytest.mark.parametrize("shell", [["bash"], ["busybox"]], ids=lambda shell: shell[0])
def test_an_image_is_updated_and_watched_with_each_other_shell_and_awk(
    guest: DockerGuest, node: Node, shell: list[str]
) -> None:
    push(guest, "1", "app")
    guest.up("shop", compose(service("app")))
    push(guest, "2", "app")
    with lent(guest.root, shell):
        result = node.patch()
    assert result.outcome == "ok", result.reason
    assert node.log("shop-app-1") == "app 2"
    assert report(result).watch.result == "healthy"
    assert "container:shop-app-1" in report(result).watch.only_running


def test_a_migration_runs_with_its_new_image_before_the_service_that_waits_for_it(
    guest: DockerGuest, node: Node
) -> None:
    def release(version: str) -> None:
        guest.registry.push("migrate:latest", f"sleep 1; echo {version} >/data/schema")
        guest.registry.push("app:latest", f"echo {version} on $(cat /data/schema); {STAYS}")

    release("1")
    data, waits = "volumes: [./data:/data]", "depends_on: {migrate: {condition: service_completed_successfully}}"
    guest.up("shop", compose(service("app", "", data, waits), service("migrate", "", data, "restart: 'no'")))
    release("2")
    assert whys(node.patch(plan=UNWATCHED)) == {"app": "", "migrate": ""}
    assert node.log("shop-app-1") == "2 on 2"


def test_a_given_digest_is_installed_though_the_tag_has_moved_and_the_file_always_pulls(
    guest: DockerGuest, node: Node
) -> None:
    push(guest, "1", "app", "other")
    guest.up("shop", compose(service("app", "", "pull_policy: always"), service("other")))
    (tested,) = push(guest, "2", "app")
    push(guest, "3", "app", "other")
    digests = [ImageDigest(image=f"{REGISTRY}/app:latest", digest=tested)]
    result = node.patch(plan=UNWATCHED, digests=digests, others="untested")
    assert whys(result) == {"app": "", "other": "untested"}
    assert (node.log("shop-app-1"), report(result).images[0].digest) == ("app 2", tested)


def test_after_a_pull_by_hand_a_service_is_updated_and_a_held_one_keeps_its_image(
    guest: DockerGuest, node: Node
) -> None:
    push(guest, "1", "app", "held")
    guest.up("shop", compose(service("app"), service("held", "", "network_mode: service:app")))
    push(guest, "2", "app", "held")
    pulled = guest.sh(f"cd /opt/shop; docker compose pull --quiet; docker images --quiet {REGISTRY}/held:latest")
    assert whys(node.patch(plan=UNWATCHED, held=["image:*/held"])) == {"app": "", "held": "exception"}
    assert (node.log("shop-app-1"), node.log("shop-held-1")) == ("app 2", "held 1")
    assert guest.sh(f"docker images --quiet {REGISTRY}/held:latest") == pulled


def test_each_service_that_cannot_be_updated_is_left_with_its_reason_and_the_others_go_on(
    guest: DockerGuest, node: Node
) -> None:
    push(guest, "1", "app", "bad", "gone", "shell", "shared")
    guest.registry.push("db:latest", STAYS, Env=["PG_MAJOR=16"])
    guest.registry.push("multi:latest", STAYS, other_platform="1")
    guest.registry.push("moved:latest", STAYS, Volumes={"/old": {}})
    guest.sh(f"tar -C /usr -c bin/busybox | docker import - {REGISTRY}/local:latest")
    local = service("local", "", "command: [/bin/busybox, sleep, '99999']")
    guest.up("shop", compose(*map(service, ("app", "bad", "gone", "db", "multi", "moved")), local))
    guest.up("blog", compose(service("shell", "", "environment: [KEY=$KEY]")), "KEY=1 docker compose up -d")
    guest.up("files", compose(service("shared", "", "volumes: [/srv/registry:/data]")))
    before, tags = node.containers(), guest.sh(TAGS)
    bad, *_ = push(guest, "2", "bad", "app", "shell", "shared")
    guest.registry.push("db:latest", STAYS, Env=["PG_MAJOR=18"])
    guest.registry.push("multi:latest", STAYS, other_platform="2")
    guest.registry.push("moved:latest", STAYS, Volumes={"/new": {}})
    guest.registry.tag("gone:latest", "sha256:" + "0" * 64)
    result = node.patch(plan=UNWATCHED, suspects=[ImageDigest(image=f"{REGISTRY}/bad:latest", digest=bad)])
    assert whys(result) == {
        "app": "",
        "moved": "",
        "bad": "suspect",
        "gone": "not_pulled",
        "db": "major_version",
        "multi": "current",
        "local": "built",
        "shell": "files_differ",
        "shared": "outside_data",
    }
    reasons = {item.service: item.reason for item in report(result).images}
    assert "PostgreSQL would go from 16 to 18" in reasons["db"]
    assert "no longer has the volume /old" in result.reason
    after = node.containers()
    assert {name for name in before if before[name] != after[name]} == {"shop-app-1", "shop-moved-1"}
    assert [tag for tag in guest.sh(TAGS).split() if "<none>" not in tag] == tags.split()
    assert guest.sh(f"docker run --rm --network none {REGISTRY}/db sh -c 'echo $PG_MAJOR'") == "16"


def test_an_image_is_not_pulled_without_room_for_it(guest: DockerGuest, node: Node) -> None:
    push(guest, "1", "app")
    guest.up("shop", compose(service("app")))
    push(guest, "2", "app")
    guest.sh("mount -t tmpfs -o size=50m tmpfs /var/lib/containerd")
    try:
        result = node.patch(plan=UNWATCHED)
    finally:
        guest.sh("umount /var/lib/containerd")
    assert (result.outcome, whys(result)) == ("nothing_to_do", {"app": "no_room"})
    assert report(result).images[0].reason.startswith("50 MiB are free")


def test_only_replaced_images_go_with_their_snapshot_or_with_the_next_patch(guest: DockerGuest, node: Node) -> None:
    push(guest, "1", "app", "tagged", "later", "resting")
    guest.up("shop", compose(*map(service, ("app", "tagged", "later", "resting"))))
    guest.sh(f"docker stop shop-resting-1; docker tag {REGISTRY}/tagged mine:kept")
    push(guest, "2", "app", "tagged", "later")
    result = node.patch(plan=Plan(protect="require-snapshot"))
    old = {item.service: item.old_image_id for item in report(result).images}
    protection = report(result).protection
    assert protection is not None

    def present() -> set[str]:
        listed = guest.sh("docker images --all --quiet --no-trunc")
        return {name for name, image in old.items() if image in listed}

    assert present() == set(old)
    (job_id,) = (path.name for path in node.jobs_dir.glob("op-*"))
    doomed = Doomed(name=protection.name, operation_id=job_id, images=[old["app"], old["tagged"], old["resting"]])
    pruned = node.run(
        PruneJob(job_id=f"op-{os.urandom(4).hex()}", vmid=guest.vmid, snapshots=[doomed], timeout_seconds=300)
    )
    assert (pruned.outcome, present()) == ("ok", {"tagged", "later", "resting"})
    node.patch(plan=UNWATCHED, remove=[old["later"]], others="untested")
    assert (present(), node.containers()["shop-resting-1"][1]) == ({"tagged", "resting"}, "exited")
