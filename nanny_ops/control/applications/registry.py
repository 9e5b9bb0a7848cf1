"""Ask a registry for the digest of a tag, for what a digest names, and for the tags of newer versions.

A tag is asked for by HEAD, which does not count as a pull. Reading a manifest may count, and is done once for a digest.
"""

import asyncio
import hashlib
import re
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any, TypeVar

import httpx
import msgspec

from nanny_ops.control.applications import newer_tags
from nanny_ops.control.applications.connection import Connection
from nanny_ops.control.applications.question import Kind, Question
from nanny_ops.control.applications.store import Answer
from nanny_ops.control.settings import Settings
from nanny_ops.control.support import outbound
from nanny_ops.errors import ServiceFailed, ServiceTimeout, ValidationFailed
from nanny_ops.protocol import image_label
from nanny_ops.protocol.application import MAX_ITEMS
from nanny_ops.protocol.image_name import DIGEST, ImageName

T = TypeVar("T")
_INDEXES = ("application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json")
_MANIFESTS = ("application/vnd.oci.image.manifest.v1+json", "application/vnd.docker.distribution.manifest.v2+json")
#: With fewer types a registry picks or converts a manifest, and names a digest that no pull has.
ACCEPT = ", ".join((*_INDEXES, *_MANIFESTS))
#: Maximum size in bytes of a manifest, of the configuration of an image, and of a page of tags.
BODY_CAP = 4 * 1024 * 1024
#: The tags that a page is asked to have, which is the most that ECR and GitHub allow; and the most that are read.
PAGE_SIZE, MAX_PAGES, MAX_TAGS = 1000, 100, 100_000
#: Seconds for all requests of one question.
DEADLINE = 75
#: Registries hide a private image behind any of these.
_NEEDS_LOGIN = (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)
_NEXT_PAGE = re.compile(r'<([^<>]*)>[^,<]*\brel="?next\b')


class _Platform(msgspec.Struct):
    os: str = ""
    architecture: str = ""
    variant: str = ""


class _Descriptor(msgspec.Struct):
    digest: str = ""
    platform: _Platform | None = None


class _Manifest(msgspec.Struct):
    manifests: list[_Descriptor] | None = None
    config: _Descriptor | None = None


class _Labels(msgspec.Struct, rename="pascal"):
    labels: dict[str, Any] | None = None


class _Configuration(msgspec.Struct):
    config: _Labels | None = None


class _Page(msgspec.Struct):
    tags: list[str] | None


class _Unusable(Exception):
    """A response that is not what was asked for; its text follows the name of the registry."""


@dataclass
class Round:
    """The questions of one round to one registry. Once it limits the rate or is silent, it is left alone."""

    settings: Settings
    network: outbound.Network
    _trouble: Answer | None = None
    _tags: dict[str, list[str]] = field(default_factory=dict)

    async def ask(self, question: Question) -> Answer:
        """Return the registry's answer, or why there is none."""
        if self._trouble is not None:
            return self._trouble
        name = question.name
        connection = Connection.to(name.registry, name.path, self.settings, self.network)
        known = Answer()
        try:
            async with asyncio.timeout(DEADLINE):
                if question.kind is Kind.NEWER:
                    same, major = newer_tags.after(name.tag, await self._list(name, connection))
                    return Answer(newer_tag=same, newer_major_tag=major)
                known, has_pulls_to_spare = await _head(name, connection)
                if question.kind is Kind.TAG:
                    return known
                if not has_pulls_to_spare:
                    return replace(known, problem=f"{name.registry} allows few more pulls.", is_temporary=True)
                return await _with_content(known, name, connection)
        except (_Unusable, ValidationFailed, ServiceFailed, ServiceTimeout, TimeoutError) as error:
            return replace(await self._failure(name, connection, error), digest=known.digest, is_index=known.is_index)

    async def _failure(self, name: ImageName, connection: Connection, error: Exception) -> Answer:
        """Return the answer for an error, and note whether it is that of the whole registry."""
        if isinstance(error, _Unusable):
            return Answer(problem=f"{name.registry} {error}", is_for_guests=True)
        if isinstance(error, ValidationFailed):
            problem = f"{name.registry} is not asked: it is neither public nor in the setting image_registries."
            return Answer(problem=problem, is_for_guests=True, is_temporary=True)  # the setting may change
        problem = f"{name.registry} did not answer in time."
        if isinstance(error, ServiceFailed):
            problem = error.message
            if (status := error.details.get("status")) is not None:
                answer = _refusal(name, status)
                self._trouble = answer if status == HTTPStatus.TOO_MANY_REQUESTS else None
                return answer
        answer = Answer(problem=problem, is_for_guests=True, is_temporary=True)
        # A redirect, a token or a cache's upstream may fail for one image alone.
        self._trouble = answer if await connection.is_silent() else None
        return answer

    async def _list(self, name: ImageName, connection: Connection) -> list[str]:
        """Return all tags of a repository; a part of them would tell nothing, since they are not sorted by version."""
        if name.path in self._tags:
            return self._tags[name.path]
        tags, url = list[str](), connection.url(f"tags/list?n={PAGE_SIZE}")
        for _ in range(MAX_PAGES):
            response = await connection.request("GET", url, "application/json", BODY_CAP)
            tags += _decoded(response.body, _Page, "list of tags").tags or ()
            if len(tags) > MAX_TAGS:
                break
            if not (url := _next_page(response)):
                self._tags = {name.path: tags}  # the questions of a repository follow each other
                return tags
        raise _Unusable("has too many tags of it to read them all.")


async def _head(name: ImageName, connection: Connection) -> tuple[Answer, bool]:
    """Return the digest of a name, and whether more than half of the pulls that the registry allows are left.

    The rest is for the guests, which often share the control plane's address. Docker Hub tells both numbers.
    """
    found = (await connection.request("HEAD", connection.url(f"manifests/{name.digest or name.tag}"), ACCEPT)).headers
    digest, kind = found.get("docker-content-digest", ""), found.get("content-type", "").partition(";")[0]
    if not DIGEST.fullmatch(digest) or kind not in (*_INDEXES, *_MANIFESTS):
        raise _Unusable("has named no digest of an image.")
    if name.digest not in ("", digest):
        raise _Unusable("has named another digest than it was asked for.")
    limit, left = (re.match(r"[0-9]{1,9}", found.get(f"ratelimit-{word}", "")) for word in ("limit", "remaining"))
    has_pulls_to_spare = limit is None or left is None or 2 * int(left[0]) > int(limit[0])
    return Answer(digest=digest, is_index=kind in _INDEXES), has_pulls_to_spare


async def _with_content(known: Answer, name: ImageName, connection: Connection) -> Answer:
    """Add the manifests of an index, or the configuration and labels of an image."""
    manifest = _decoded(await _by_digest(connection, "manifests", name.digest), _Manifest, "manifest")
    if known.is_index:
        manifests: dict[str, str] = {}
        for entry in manifest.manifests or ():
            platform = entry.platform or _Platform()
            text = "/".join(filter(None, (platform.os, platform.architecture, platform.variant)))
            is_wanted = re.fullmatch(r"linux(/[a-z0-9_.]{1,24}){1,2}", text) and len(manifests) < MAX_ITEMS
            if is_wanted and DIGEST.fullmatch(entry.digest):
                manifests.setdefault(text, entry.digest)
        return replace(known, manifests=manifests)
    if manifest.config is None or not DIGEST.fullmatch(manifest.config.digest):
        raise _Unusable("has sent no manifest.")
    found = _decoded(await _by_digest(connection, "blobs", manifest.config.digest), _Configuration, "configuration")
    version, notes_url = image_label.read(name, found.config.labels if found.config else None)
    return replace(known, config=manifest.config.digest, version=version, notes_url=notes_url)


async def _by_digest(connection: Connection, folder: str, digest: str) -> bytes:
    accept = ACCEPT if folder == "manifests" else "*/*"
    body = (await connection.request("GET", connection.url(f"{folder}/{digest}"), accept, BODY_CAP)).body
    if f"sha256:{hashlib.sha256(body).hexdigest()}" != digest:
        raise _Unusable("has sent something else than the digest names.")
    return body


def _decoded(body: bytes, kind: type[T], noun: str) -> T:
    try:
        return msgspec.json.decode(body, type=kind)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        raise _Unusable(f"has sent no {noun}.") from None


def _next_page(response: outbound.Response) -> str:
    """Return the URL of the next page, which is at the same server; empty after the last."""
    if (found := _NEXT_PAGE.search(response.headers.get("link", ""))) is None:
        return ""
    try:
        return str(httpx.URL(response.url).copy_with(query=httpx.URL(found[1]).query))
    except httpx.InvalidURL:
        raise _Unusable("has sent no list of tags.") from None


def _refusal(name: ImageName, status: int) -> Answer:
    if status == HTTPStatus.TOO_MANY_REQUESTS:
        return Answer(problem=f"{name.registry} limits the rate of requests (status 429).", is_temporary=True)
    if status in _NEEDS_LOGIN:
        return Answer(
            problem=f"{name.registry} does not show it without a login (status {status}).", is_for_guests=True
        )
    # While a registry is down, the guest's mirror may still have the image.
    is_down = status >= HTTPStatus.INTERNAL_SERVER_ERROR
    return Answer(problem=f"{name.registry} answered with status {status}.", is_for_guests=is_down, is_temporary=True)
