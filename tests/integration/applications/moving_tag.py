"""Check two guests and roll an image out to them, while its tag moves after the canary; write what the admin sees.

``python -m tests.integration.applications.moving_tag HOME`` runs in the namespaces of ``benchmarks._verdicts.site``.
The node runs no own scripts, and the control plane is one version ahead of its agent.
"""

import json
import os
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from benchmarks._verdicts.site import START, Site, site
from nanny_ops.lab.guests.docker_image import REGISTRY, docker_image, equip
from nanny_ops.lab.guests.registry import ADDRESS, FOLDER
from nanny_ops.lab.images.image import cache_dir
from tests.support.docker_lab import READY, DockerGuest
from tests.support.next_version import next_version
from tests.support.waiting import until

COMPOSE = f"services:\n  web: {{image: '{ADDRESS}/app', network_mode: none}}\n"
VERSION = "org.opencontainers.image.version"
#: A repository without updates; a check of a guest that has none is only partly done.
REPOSITORY = r"""mkdir /srv/apt; cd /srv/apt
printf 'Package: unused\nVersion: 1\nArchitecture: all\nFilename: ./unused.deb\nSize: 1\n\n' >Packages
printf 'Origin: Lab\nDate: %s\nSHA256:\n %s %s Packages\n' "$(date -Ru -d yesterday)" \
    "$(sha256sum Packages | cut -d ' ' -f 1)" "$(stat -c %s Packages)" >Release
echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list.d/lab.list"""


class AskingSite(Site):
    """A site whose control plane asks the registry on its loopback."""

    @property
    def environ(self) -> dict[str, str]:
        return super().environ | {"NANNY_IMAGE_CHECKS": "on", "NANNY_IMAGE_REGISTRIES": f"http://{ADDRESS}"}

    def read(self, *words: str) -> Any:
        done = self.command(*words, "--json")
        assert done.returncode == 0, (words, done.stdout, done.stderr)
        return json.loads(done.stdout)


@contextmanager
def registry_of_the_control_plane(image: Path, home: Path) -> Iterator[Path]:
    """Serve the guests' folder with the image's own registry, and yield its log."""
    (home / "registry.yml").write_text(REGISTRY.replace(FOLDER, str(home / "registry")))
    loader = next(image.glob("usr/lib/*-linux-gnu/ld-linux*"))
    serve = [image / "usr/bin/docker-registry", "serve", home / "registry.yml"]
    with (
        (home / "registry.log").open("w") as log,
        subprocess.Popen([loader, "--library-path", loader.parent, *serve], stdout=log, stderr=log) as process,
    ):
        try:
            yield home / "registry.log"
        finally:
            process.kill()


def boot(opened: Site, vmid: int, image: Path) -> DockerGuest:
    container = opened.lab.power.container(vmid)
    container.create(image, opened.lab.cluster.guests[vmid].name, systemd=True)
    (container.rootfs / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")
    guest = DockerGuest(opened.lab, vmid, equip(container, opened.home / "registry"))
    opened.lab.start(vmid)
    return guest


def play(opened: AskingSite, guests: list[DockerGuest]) -> dict[str, Any]:
    registry, chosen = guests[0].registry, [word for guest in guests for word in ("--guest", str(guest.vmid))]
    registry.push("app:latest", "echo one; exec sleep 9999", other_platform="x", Labels={VERSION: "1.0"})
    for guest in guests:
        guest.sh(f"{REPOSITORY}; {READY}")
        guest.up("shop", COMPOSE)
        opened.await_report(guest.vmid)
    second = registry.push("app:latest", "echo two; exec sleep 9999", other_platform="x", Labels={VERSION: "2.0"})
    opened.read("patch", *chosen, "--dry-run")
    until(lambda: all(row["newest_version"] for row in opened.read("image", "list")), seconds=2 * START, pause=5)
    seen = {"second": second, "before": opened.read("image", "list")}
    rings = ["--ring", f"name={opened.lab.cluster.guests[guests[0].vmid].name}", "--versions", "tested"]
    options = ["--protect", "require-snapshot", "--images", "--recheck", "0", "--yes", "--no-wait"]
    rollout = opened.read("patch", *chosen, *rings, *options)
    until(
        lambda: guests[0].sh("docker logs shop-web-1 2>&1 || true") == "two", seconds=2 * START, pause=5
    )  # its watch has yet to end
    registry.push("app:latest", "echo three; exec sleep 9999", other_platform="x")
    seen["moved_while"] = guests[1].sh("docker logs shop-web-1")
    ended = opened.command("rollout", "show", rollout["id"], "--watch")
    seen["ended"] = [ended.returncode, ended.stdout + ended.stderr]
    return seen | {
        "runs": [guest.sh("docker logs shop-web-1") for guest in guests],
        "after": opened.read("image", "list"),
    }


def main(home: Path) -> None:
    image = docker_image(cache_dir(dict(os.environ)))
    with site(home, 2) as plain, registry_of_the_control_plane(image, home) as log:
        opened = AskingSite(plain.lab, plain.home, plain.password)
        guests = [boot(opened, vmid, image) for vmid in opened.lab.real_vmids()]
        with opened.product(home, 2, next_version(home / "next")):
            seen = play(opened, guests)
        (home / "seen.json").write_text(json.dumps(seen | {"requests": log.read_text()}))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
