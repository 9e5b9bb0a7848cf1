"""The demo's Compose project on cache1. Its Docker and its registry are SIMULATED: they list images, and have none.

The agent reads the project from that Docker, and the control plane compares its digests with those of the registry.
"""

import contextlib
import hashlib
import json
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
#: By service: its image, and the version that runs.
SERVICES = {"proxy": ("simulated/varnish:latest", "7.6.0"), "store": ("simulated/redis:7.2", "7.2.6")}
#: The version that each tag names in the registry.
NEWEST = {
    "simulated/varnish:latest": "7.6.1",
    "simulated/redis:7.2": "7.2.6",
    "simulated/redis:7.4": "7.4.1",
    "simulated/redis:8.0": "8.0.0",
}
_MANIFEST = "application/vnd.oci.image.manifest.v1+json"


class _Registry(BaseHTTPRequestHandler):
    """Answers the requests of the distribution protocol that a control plane makes."""

    def do_HEAD(self) -> None:
        self._send_headers()

    def do_GET(self) -> None:
        self.wfile.write(self._send_headers())

    def _send_headers(self) -> bytes:
        path = self.path.partition("?")[0].removeprefix("/v2/")
        if (body := _documents().get(path)) is None:
            self.send_error(HTTPStatus.NOT_FOUND)
            return b""
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", _MANIFEST if "/manifests/" in path else "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Docker-Content-Digest", _digest(body))
        self.end_headers()
        return body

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
    services = "".join(f"  {name}:\n    image: {address}/{image}\n" for name, (image, _version) in SERVICES.items())
    (directory / "compose.yaml").write_text(f"name: {PROJECT}\nservices:\n{services}")
    containers, images = [], []
    for service, (image, version) in SERVICES.items():
        repository = image.partition(":")[0]
        image_id = _digest(_configuration(repository, version))
        pulled = f"{address}/{repository}@{_digest(_manifest(repository, version))}"
        about = {"architecture": "amd64", "labels": _labels(repository, version)}
        images.append({"id": image_id, "digests": [pulled], **about})
        containers.append(_container(service, f"{address}/{image}", image_id))
    config = {"services": {name: {"image": f"{address}/{image}"} for name, (image, _build) in SERVICES.items()}}
    for name, records in (("containers", containers), ("images", images), ("config", [config])):
        (state / f"docker-{name}").write_text("".join(f"{json.dumps(record)}\n" for record in records))


def _container(service: str, image: str, image_id: str) -> dict[str, str]:
    return {
        "id": _digest(service.encode()).removeprefix("sha256:"),
        "name": f"/{PROJECT}-{service}-1",
        "image": image,
        "image_id": image_id,
        "state": "running",
        "project": PROJECT,
        "service": service,
        "directory": DIRECTORY,
        "files": f"{DIRECTORY}/compose.yaml",
        "config_hash": _digest(f"{service} {image}".encode()).removeprefix("sha256:"),
    }


def _documents() -> dict[str, bytes]:
    """Return all that the registry has, by its path below /v2/."""
    found = {}
    for image, version in [*SERVICES.values(), *NEWEST.items()]:
        repository, _, tag = image.partition(":")
        manifest, configuration = _manifest(repository, version), _configuration(repository, version)
        tags = [name.partition(":")[2] for name in NEWEST if name.startswith(f"{repository}:")]
        found[f"{repository}/manifests/{tag}"] = found[f"{repository}/manifests/{_digest(manifest)}"] = manifest
        found[f"{repository}/blobs/{_digest(configuration)}"] = configuration
        found[f"{repository}/tags/list"] = json.dumps({"name": repository, "tags": tags}).encode()
    return found


def _labels(repository: str, version: str) -> dict[str, str]:
    source = f"https://git.example.org/{repository}"
    return {"org.opencontainers.image.version": version, "org.opencontainers.image.source": source}


def _configuration(repository: str, version: str) -> bytes:
    return json.dumps({"config": {"Labels": _labels(repository, version)}}).encode()


def _manifest(repository: str, version: str) -> bytes:
    config = {"digest": _digest(_configuration(repository, version))}
    return json.dumps({"schemaVersion": 2, "mediaType": _MANIFEST, "config": config, "layers": []}).encode()


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"
