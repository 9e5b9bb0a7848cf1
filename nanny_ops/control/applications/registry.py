"""Ask a registry for the digest of a tag, for what a digest names, and for the tags of newer versions.

A tag is asked for by HEAD, which does not count as a pull. Reading a manifest may count, and is done once for a digest.
"""

import asyncio
import hashlib
import re
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from http import HTTPStatus
from typing import Any, TypeVar

import httpx
import msgspec

from nanny_ops.control.applications import newer_tags
from nanny_ops.control.applications.connection import Connection
from nanny_ops.control.applications.question import Kind, Question
from nanny_ops.control.applications.store import Answer
from nanny_ops.control.applications.tag_list import Page, Reading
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
#: The tags that a page is asked to have, which is the most that ECR and GitHub allow.
PAGE_SIZE = 1000
#: The most pages of a list that are read, and the most tags of a page, which is also the most that a round keeps.
MAX_PAGES, MAX_TAGS = 2000, 100_000
#: Seconds for all requests of one question, and those after which no further page is asked for in a round.
DEADLINE, LISTING_SECONDS = 75, 45
#: A tag whose image is older by this much than that of a lower version only looks newer. The margin is for projects
#: that maintain several major versions.
OUTDATED = timedelta(days=180)
#: The most candidates whose dates are read for one question.
MAX_DATES = 5
#: An earlier date is the fixed one of a reproducible build.
_FIRST_IMAGES = date(2013, 1, 1)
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
    created: Any = None


class _Page(msgspec.Struct):
    tags: list[str] | None


class _Unusable(Exception):
    """A response that is not what was asked for; its text follows the name of the registry."""


class _FewPulls(Exception):
    """The pulls that the registry still allows are left to the guests."""


_FAILURES = (_Unusable, _FewPulls, ValidationFailed, ServiceFailed, ServiceTimeout, TimeoutError)


@dataclass
class Round:
    """The questions of one round to one registry. Once it limits the rate or is silent, it is left alone."""

    settings: Settings
    network: outbound.Network
    clock: Callable[[], float] = time.monotonic
    _trouble: Answer | None = None
    #: By URL, for the questions on other tags of the same repository.
    _pages: dict[str, Page] = field(default_factory=dict)

    async def ask(self, question: Question, earlier: Answer | None = None) -> Answer:
        """Return the registry's answer, or why there is none; ``earlier`` is the last answer on this question."""
        earlier = earlier or Answer()
        if self._trouble is not None:
            return replace(self._trouble, reading=earlier.reading, built=earlier.built)
        name = question.name
        connection = Connection.to(name.registry, name.path, self.settings, self.network)
        if question.kind is Kind.NEWER:
            return await self._newer(name, connection, earlier)
        known = Answer()
        try:
            async with asyncio.timeout(DEADLINE):
                known, has_pulls_to_spare = await _head(name, connection)
                if question.kind is Kind.TAG:
                    return known
                if not has_pulls_to_spare:
                    raise _FewPulls
                return await _with_content(known, name, connection)
        except _FAILURES as error:
            return replace(await self._failure(name, connection, error), digest=known.digest, is_index=known.is_index)

    async def _newer(self, name: ImageName, connection: Connection, earlier: Answer) -> Answer:
        """Return the tags of newer versions. A part of the list tells nothing, since it is not sorted by version."""
        reading = earlier.reading.resumed(PAGE_SIZE)
        dates = _Dates(name, connection, earlier.built)
        end = self.clock() + LISTING_SECONDS
        try:
            async with asyncio.timeout(DEADLINE):
                reading = reading.with_page(name.tag, await self._page(connection, reading))
                while reading.next_query and self.clock() < end:
                    reading = reading.with_page(name.tag, await self._page(connection, reading))
                if reading.next_query:
                    return _unfinished(name, earlier, reading)
                answer = await _named(name, reading, dates)
                return replace(answer, reading=reading, built=dates.found)
        except _FAILURES as error:
            failure = await self._failure(name, connection, error)
            # The registry may have refused the place from which the list was to go on.
            if isinstance(error, _Unusable) or _status(error) in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND):
                reading = Reading()
            return replace(failure, reading=reading, built=dates.found or earlier.built)

    async def _page(self, connection: Connection, reading: Reading) -> Page:
        """Return the page with which a reading goes on."""
        query = reading.next_query or f"n={PAGE_SIZE}"
        url = connection.url(f"tags/list?{query}")
        if url in self._pages:
            await asyncio.sleep(0)  # many of them in a row would hold up other work
            page = self._pages[url]
        else:
            response = await connection.request("GET", url, "application/json", BODY_CAP)
            tags = _decoded(response.body, _Page, "list of tags").tags or []
            if len(tags) > MAX_TAGS:
                raise _Unusable("has too many tags of it to read them all.")
            page = Page.of(tags, _next_query(response))
            if sum(len(kept.versions) for kept in self._pages.values()) < MAX_TAGS:
                self._pages[url] = page
        if page.next_query and (page.next_query == reading.next_query or reading.pages >= MAX_PAGES):
            raise _Unusable("has too many tags of it to read them all.")
        return page

    async def _failure(self, name: ImageName, connection: Connection, error: Exception) -> Answer:
        """Return the answer for an error, and note whether it is that of the whole registry."""
        if isinstance(error, _Unusable):
            return Answer(problem=f"{name.registry} {error}", is_for_guests=True)
        if isinstance(error, _FewPulls):
            return Answer(problem=f"{name.registry} allows few more pulls.", is_temporary=True)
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


@dataclass
class _Dates:
    """The days on which the images of a repository were built. Each is read once, since that counts as a pull."""

    name: ImageName
    connection: Connection
    #: By digest: those of the last answer, and those that this one needs.
    known: dict[str, str]
    found: dict[str, str] = field(default_factory=dict)

    async def is_outdated(self, tag: str, lower: str) -> bool:
        """Return whether the image of a tag is known to be much older than that of a lower version."""
        built = await self._of(tag)
        lower_built = await self._of(lower) if built else None
        return built is not None and lower_built is not None and built < lower_built - OUTDATED

    async def _of(self, tag: str) -> date | None:
        try:
            head, has_pulls_to_spare = await _head(replace(self.name, tag=tag), self.connection)
            day = self.found.get(head.digest, self.known.get(head.digest))
            if day is None:
                if not has_pulls_to_spare:
                    raise _FewPulls
                day = await self._read(head.digest)
        except (_Unusable, ServiceFailed) as error:
            if isinstance(error, ServiceFailed) and _status(error) not in _NEEDS_LOGIN:
                raise
            return None
        self.found[head.digest] = day
        return date.fromisoformat(day) if day else None

    async def _read(self, digest: str) -> str:
        manifest = _decoded(await _by_digest(self.connection, "manifests", digest), _Manifest, "manifest")
        if first := next(iter(_linux_manifests(manifest).values()), None):
            manifest = _decoded(await _by_digest(self.connection, "manifests", first), _Manifest, "manifest")
        created = (await _configuration(manifest, self.connection))[1].created
        try:
            day = date.fromisoformat(str(created)[:10])
        except ValueError:
            return ""
        return day.isoformat() if day >= _FIRST_IMAGES else ""


async def _named(name: ImageName, reading: Reading, dates: _Dates) -> Answer:
    """Return the newest candidates, without those that are old images under a high number.

    linuxserver.io's qBittorrent 4.3.9 has the tag 14.3.9, for example.
    """
    if not reading.candidates and reading.similar:
        problem = f"{name.registry} has later versions only with another suffix, such as {reading.similar}."
        return Answer(problem=problem)
    left = list(reading.candidates)
    same, major = newer_tags.after(name.tag, left)
    if same and await dates.is_outdated(same, name.tag):
        same = ""
    for _ in range(MAX_DATES):
        if not major or not await dates.is_outdated(major, same or name.tag):
            return Answer(newer_tag=same, newer_major_tag=major)
        left.remove(major)
        _, major = newer_tags.after(name.tag, left)
    return Answer(newer_tag=same)


def _unfinished(name: ImageName, earlier: Answer, reading: Reading) -> Answer:
    """Return the answer while a long list is read over several rounds; the result of the last reading stays."""
    if earlier.reading.pages and not earlier.problem:
        return replace(earlier, reading=reading, is_temporary=True)
    problem = f"{name.registry} has a long list of its tags, which is still being read."
    return Answer(problem=problem, is_temporary=True, reading=reading, built=earlier.built)


def _status(error: Exception) -> int | None:
    return error.details.get("status") if isinstance(error, ServiceFailed) else None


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
        return replace(known, manifests=_linux_manifests(manifest))
    digest, found = await _configuration(manifest, connection)
    version, notes_url = image_label.read(name, found.config.labels if found.config else None)
    return replace(known, config=digest, version=version, notes_url=notes_url)


def _linux_manifests(index: _Manifest) -> dict[str, str]:
    manifests: dict[str, str] = {}
    for entry in index.manifests or ():
        platform = entry.platform or _Platform()
        text = "/".join(filter(None, (platform.os, platform.architecture, platform.variant)))
        is_wanted = re.fullmatch(r"linux(/[a-z0-9_.]{1,24}){1,2}", text) and len(manifests) < MAX_ITEMS
        if is_wanted and DIGEST.fullmatch(entry.digest):
            manifests.setdefault(text, entry.digest)
    return manifests


async def _configuration(manifest: _Manifest, connection: Connection) -> tuple[str, _Configuration]:
    """Return the digest and the content of an image's configuration."""
    if manifest.config is None or not DIGEST.fullmatch(manifest.config.digest):
        raise _Unusable("has sent no manifest.")
    body = await _by_digest(connection, "blobs", manifest.config.digest)
    return manifest.config.digest, _decoded(body, _Configuration, "configuration")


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


def _next_query(response: outbound.Response) -> str:
    """Return the query of the next page, which is asked of the same server; empty after the last."""
    if (found := _NEXT_PAGE.search(response.headers.get("link", ""))) is None:
        return ""
    try:
        query = httpx.URL(found[1]).query.decode()
    except httpx.InvalidURL:
        query = ""
    if not 0 < len(query) <= outbound.MAX_URL:
        raise _Unusable("has sent no list of tags.")
    return query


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
