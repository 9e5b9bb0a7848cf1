"""The demo's Compose project on cache1. Its Docker and its registry are SIMULATED: they list images, and have none.

The agent reads the project from that Docker, and the control plane compares its digests with those of the registry.
"""

import contextlib
import hashlib
import json
import re
import threading
from collections.abc import Iterator
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from nanny_ops.lab.demo.demo_guests import CACHE
from nanny_ops.lab.demo.stage import Stage
from nanny_ops.lab.lab import Lab

PROJECT, DIRECTORY = "cache", "/srv/cache"
ENGINE_PID = 300
#: By service: its image, and the build that runs.
SERVICES = {"proxy": ("simulated/varnish:latest", 1), "store": ("simulated/redis:7", 1)}
#: The build that each tag names in the registry.
NEWEST = {"simulated/varnish:latest": 2, "simulated/redis:7": 1}


class _Registry(BaseHTTPRequestHandler):
    """Answers the one request of the distribution protocol that a control plane makes."""

    def do_HEAD(self) -> None:
        image = re.sub(r"^/v2/(.+)/manifests/", r"\1:", self.path)
        if image not in NEWEST:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", "application/vnd.oci.image.manifest.v1+json")
        self.send_header("Docker-Content-Digest", _digest(image, NEWEST[image]))
        self.end_headers()

    def log_message(self, *_line: object) -> None:
        """Keep requests off the screen."""


@contextlib.contextmanager
def registry() -> Iterator[str]:
    """Run the registry on loopback, and yield its address."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Registry) as server:
        threading.Thread(target=server.serve_forever, name="registry", daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def settings(address: str) -> dict[str, str]:
    """Return the variables with which a control plane may ask that registry."""
    return {"NANNY_IMAGE_REGISTRIES": f"http://{address}"}


def enable_checks(stage: Stage) -> None:
    """Do what ``nanny-ops image enable`` does."""
    stage.http.patch("/api/settings", json={"image_checks": "on"}).raise_for_status()


def install(lab: Lab, address: str) -> None:
    """Give cache1 its Docker, in which the project runs with images from that registry."""
    guest = lab.power.simulated(CACHE)
    guest.add_program("docker", Path(__file__).with_name("docker.sh").read_text())
    (guest.rootfs / "run/docker.pid").write_text(f"{ENGINE_PID}\n")
    guest.simulate_proc({ENGINE_PID: "dockerd"})
    directory, state = guest.rootfs / DIRECTORY.lstrip("/"), guest.rootfs / "var/lib/simulated"
    directory.mkdir()
    services = "".join(f"  {name}:\n    image: {address}/{image}\n" for name, (image, _build) in SERVICES.items())
    (directory / "compose.yaml").write_text(f"name: {PROJECT}\nservices:\n{services}")
    containers, images = [], []
    for service, (image, build) in SERVICES.items():
        image_id = _digest(image, build, "configuration")
        pulled = f"{address}/{image.partition(':')[0]}@{_digest(image, build)}"
        images.append({"id": image_id, "digests": [pulled]})
        containers.append(_container(service, f"{address}/{image}", image_id))
    for name, records in (("containers", containers), ("images", images)):
        (state / f"docker-{name}").write_text("".join(f"{json.dumps(record)}\n" for record in records))


def _container(service: str, image: str, image_id: str) -> dict[str, str]:
    return {
        "id": _digest(service).removeprefix("sha256:"),
        "name": f"/{PROJECT}-{service}-1",
        "image": image,
        "image_id": image_id,
        "state": "running",
        "project": PROJECT,
        "service": service,
        "directory": DIRECTORY,
        "files": f"{DIRECTORY}/compose.yaml",
        "config_hash": _digest(service, image).removeprefix("sha256:"),
    }


def _digest(*content: object) -> str:
    return f"sha256:{hashlib.sha256(repr(content).encode()).hexdigest()}"
