"""Put tiny images into the folder that Debian's registry serves, and move their tags.

A guest with Docker has a copy of this file as ``lab-image``, so it imports only the standard library.
"""

import argparse
import gzip
import hashlib
import io
import json
import platform
import sys
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

#: Where a guest finds the registry, and its folder there.
ADDRESS, FOLDER = "127.0.0.1:5000", "/srv/registry"
_OCI = "application/vnd.oci.image"
_ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
_APPLETS = ("sh", "cat", "echo", "false", "grep", "httpd", "ls", "mkdir", "nc", "rm", "sleep", "test", "touch", "wget")


@dataclass(frozen=True)
class Registry:
    """The folder of a registry; names are without its address, as in ``shop/app:latest``."""

    folder: Path
    busybox: Path

    def push(self, name: str, script: str, *, other_platform: str = "", **config: Any) -> str:
        """Give a tag to an image that runs a shell script, and return the tag's digest.

        ``config`` has further fields of the image, such as ``Env``. With ``other_platform`` the tag names an index,
        whose image for a second platform is made of that text.
        """
        repository = name.rpartition(":")[0]
        entries = [self._image(repository, script, _ARCHITECTURE, config)]
        if other_platform:
            entries.append(self._image(repository, other_platform, "s390x", {}))
            entries = [self._manifest(repository, "index", {"manifests": entries})]
        self.tag(name, entries[0]["digest"])
        return str(entries[0]["digest"])

    def tag(self, name: str, digest: str) -> None:
        """Move a tag to a digest that :meth:`push` has returned."""
        repository, _, tag = name.rpartition(":")
        self._write(f"repositories/{repository}/_manifests/tags/{tag}/current/link", digest.encode())

    def _image(self, repository: str, script: str, architecture: str, config: Mapping[str, Any]) -> dict[str, Any]:
        tars = [_tar({"bin/busybox": self.busybox.read_bytes()}, _APPLETS), _tar({"main": script.encode()})]
        about = {"architecture": architecture, "os": "linux"}
        # The shell is process 1, which ignores TERM; each stop would take ten seconds.
        settings = {"Cmd": ["/bin/sh", "/main"], "StopSignal": "SIGKILL", **config}
        content = {**about, "config": settings, "rootfs": {"type": "layers", "diff_ids": [*map(_digest, tars)]}}
        layers = [self._blob(repository, "layer.v1.tar+gzip", gzip.compress(tar, 1, mtime=0)) for tar in tars]
        described = self._blob(repository, "config.v1+json", json.dumps(content).encode())
        return self._manifest(repository, "manifest", {"config": described, "layers": layers}) | {"platform": about}

    def _manifest(self, repository: str, kind: str, fields: Mapping[str, Any]) -> dict[str, Any]:
        content = json.dumps({"schemaVersion": 2, "mediaType": f"{_OCI}.{kind}.v1+json", **fields}).encode()
        return self._blob(repository, f"{kind}.v1+json", content, "_manifests/revisions")

    def _blob(self, repository: str, kind: str, content: bytes, place: str = "_layers") -> dict[str, Any]:
        digest = _digest(content)
        self._write(f"blobs/sha256/{digest[7:9]}/{digest[7:]}/data", content)
        self._write(f"repositories/{repository}/{place}/sha256/{digest[7:]}/link", digest.encode())
        return {"mediaType": f"{_OCI}.{kind}", "digest": digest, "size": len(content)}

    def _write(self, relative: str, content: bytes) -> None:
        path = self.folder / "docker/registry/v2" / relative
        path.parent.mkdir(parents=True, exist_ok=True)
        path.with_name("new").write_bytes(content)
        path.with_name("new").replace(path)


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def _tar(files: Mapping[str, bytes], applets: Sequence[str] = ()) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
        for name in applets:
            entry = tarfile.TarInfo(f"bin/{name}")
            entry.type, entry.linkname = tarfile.SYMTYPE, "busybox"
            archive.addfile(entry)
    return buffer.getvalue()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Push an image that runs the shell script on standard input.")
    parser.add_argument("name", metavar="NAME:TAG")
    parser.add_argument("--env", action="append", default=[], metavar="NAME=VALUE")
    parser.add_argument("--other-platform", default="", metavar="TEXT", help="Push an index with a second image.")
    options = parser.parse_args()
    registry = Registry(Path(FOLDER), Path("/usr/bin/busybox"))
    digest = registry.push(options.name, sys.stdin.read(), other_platform=options.other_platform, Env=options.env)
    sys.stdout.write(f"{digest}\n")
