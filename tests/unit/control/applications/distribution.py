"""A registry that answers as the handlers of distribution/distribution do, for a mock transport.

tests/integration/applications/test_moving_tag.py asks the real one.
"""

import hashlib
import json
from typing import Any

import httpx

from tests.unit.control.applications.site import INDEX, MANIFEST


class Distribution:
    """Has one repository under every path."""

    def __init__(self) -> None:
        self.tags: dict[str, str] = {}
        self.content: dict[str, tuple[str, bytes]] = {}
        #: Further headers of each manifest, and the most tags of a page.
        self.headers: dict[str, str] = {}
        self.page_size = 1000
        #: When the image of a version was built, and whether tags are listed in the order of their push, as on GitHub.
        self.created: dict[str, str] = {}
        self.oldest_first = False

    def put(self, kind: str, document: dict[str, Any]) -> str:
        body = json.dumps(document).encode()
        digest = f"sha256:{hashlib.sha256(body).hexdigest()}"
        self.content[digest] = kind, body
        return digest

    def config(self, version: str) -> str:
        labels = {"version": version, "source": "https://github.com/shop/app"}
        named = {f"org.opencontainers.image.{key}": value for key, value in labels.items()}
        created = {"created": self.created[version]} if version in self.created else {}
        return self.put("application/octet-stream", {"config": {"Labels": named}} | created)

    def manifest(self, version: str) -> str:
        return self.put(MANIFEST, {"schemaVersion": 2, "config": {"digest": self.config(version)}, "layers": []})

    def push(self, tag: str = "latest", **versions: str) -> str:
        """Move a tag to an index with an image of that version for each architecture."""
        entries = [
            {"digest": self.manifest(version), "platform": {"os": "linux", "architecture": architecture}}
            for architecture, version in versions.items()
        ]
        entries.append({"digest": self.manifest("0"), "platform": {"os": "unknown", "architecture": "unknown"}})
        self.tags[tag] = self.put(INDEX, {"schemaVersion": 2, "manifests": entries})
        return self.tags[tag]

    def __call__(self, request: httpx.Request) -> httpx.Response:
        if request.url.path == "/v2/":
            return httpx.Response(200, json={})
        if request.url.path.endswith("/tags/list"):
            return self._page(request)
        reference = request.url.path.rpartition("/")[2]
        if (digest := self.tags.get(reference, reference)) not in self.content:
            return httpx.Response(404, json={"errors": [{"code": "MANIFEST_UNKNOWN"}]})
        kind, body = self.content[digest]
        headers = {"docker-content-digest": digest, "content-type": kind} | self.headers
        return httpx.Response(200, headers=headers, content=b"" if request.method == "HEAD" else body)

    def _page(self, request: httpx.Request) -> httpx.Response:
        size = min(int(request.url.params["n"]), self.page_size)
        last = request.url.params.get("last", "")
        if self.oldest_first:
            rest = list(self.tags)
            rest = rest[rest.index(last) + 1 :] if last else rest
        else:
            rest = sorted(tag for tag in self.tags if tag > last)
        link = {"link": f'<{request.url.path}?last={rest[size - 1]}&n={size}>; rel="next"'} if len(rest) > size else {}
        return httpx.Response(200, headers=link, json={"name": "app", "tags": rest[:size] or None})
