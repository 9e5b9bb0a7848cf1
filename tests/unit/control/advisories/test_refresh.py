"""Fetching is conditional and bounded, and a bad file never replaces good data."""

import asyncio
import gzip
import io
import socket
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import timedelta

import httpx
import pytest

from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories import refresh
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.feeds import feed as advisory_feed
from nanny_ops.control.fleet import end_of_life as fleet_end_of_life
from nanny_ops.control.settings import Settings
from nanny_ops.control.support import outbound
from nanny_ops.errors import ServiceFailed, ValidationFailed
from nanny_ops.protocol.cve import AdvisoryFeed
from tests.fakes import advisory_feeds as feeds
from tests.fakes.advisory_feeds import fixed
from tests.unit.control.advisories.site import OPERATOR, A, B, C, CveSite, package

GOOD = {
    "debian": feeds.debian({"curl": {A: fixed("2-1"), B: fixed("2-1"), C: fixed("1-1")}}),
    "ubuntu-24.04": feeds.ubuntu({"curl": {A: ("2-1", "security")}}),
    "alpine-3.23-main": feeds.alpine({"curl": {"2-r0": [A]}}),
    "almalinux": feeds.osv((A, "Low: curl", {"curl": "2-1.el9"})),
    "kev": feeds.kev(A),
    "epss": feeds.epss({A: 0.5}),
    "end-of-life": feeds.ends({"debian": [{"name": "12", "eolFrom": "2028-06-30"}]}),
}
PAGE = b"\n<!DOCTYPE html><html><body>Sign in to the proxy</body></html>"


class Mirror:
    """Serves the good feeds with an ETag, or for Debian's a given response."""

    def __init__(self, site: CveSite, switch: str = "on") -> None:
        self.site, self.asked, self.debian = site, [], None
        folder = site.refresher.settings.data_dir
        site.refresher.settings = Settings(data_dir=folder, advisory_feeds=switch, advisory_mirror="http://127.0.0.1/m")
        site.refresher.network = outbound.Network(transport=httpx.MockTransport(self.answer))
        site.check("g100", package("curl", "1-1"))

    def answer(self, request: httpx.Request) -> httpx.Response:
        name = request.url.path.removeprefix("/m/").partition(".")[0]
        is_known = request.headers.get("if-none-match") == '"1"'
        self.asked.append((name, is_known))
        if name == "debian" and self.debian:
            return self.debian
        return httpx.Response(304) if is_known else httpx.Response(200, content=GOOD[name], headers={"ETag": '"1"'})

    def after(self, hours: float) -> AdvisoryFeed:
        self.site.now += timedelta(hours=hours)
        self.asked.clear()
        asyncio.run(self.site.refresher.round())
        self.site.match()
        return debian_feed(self.site)


def debian_feed(site: CveSite) -> AdvisoryFeed:
    found = site.database.read_now(lambda tx: advisory_query.feeds(tx, OPERATOR, site.now))
    return next((feed for feed in found if feed.name == "debian"), None)


def test_feeds_are_not_fetched_until_enabled(site: CveSite) -> None:
    mirror = Mirror(site, Settings().advisory_feeds)
    assert (mirror.after(0), mirror.asked, site.shown(A)["g100"].state) == (None, [], "unknown")
    assert "There are no advisories" in site.warnings()


def test_only_the_needed_feeds_are_fetched_every_six_hours_and_conditionally(site: CveSite) -> None:
    mirror, names = Mirror(site), ["kev", "epss", "end-of-life", "debian"]
    first = mirror.after(0)
    assert (mirror.asked, first.state, first.source) == (
        [(name, False) for name in names],
        "current",
        "http://127.0.0.1",
    )
    assert (mirror.after(5), mirror.asked) == (first, [])
    assert mirror.after(1) == replace(first, fetched_at="2026-12-01T06:00:00.000Z")
    assert (mirror.asked, [row.cve for row in site.listed()]) == ([(name, True) for name in names], [A, B])


def test_a_bad_download_is_named_and_loses_nothing(site: CveSite) -> None:
    async def broken() -> AsyncIterator[bytes]:
        yield GOOD["debian"][:50]
        raise httpx.RemoteProtocolError("peer closed connection")

    mirror = Mirror(site)
    good, listed = mirror.after(0), site.listed()
    for response, words in (
        (httpx.Response(200, content=PAGE), "it is a web page"),
        (httpx.Response(200, content=b""), "it is empty"),
        (httpx.Response(200, content=b"{}"), "it has no entries"),
        (httpx.Response(200, content=GOOD["debian"][:-9]), "it is cut off"),
        (httpx.Response(200, content=broken()), "was cut off"),
        (httpx.Response(200, content=feeds.debian({"curl": {C: fixed("1-1")}})), "has fallen from 3 to 1"),
        (httpx.Response(200, content=b"", headers={"Content-Length": "800000000"}), "larger than 400000000 bytes"),
        (httpx.Response(503), "status 503"),
    ):
        mirror.debian = response
        after = mirror.after(6)
        assert words in after.error
        assert (replace(after, error=""), site.listed()) == (good, listed)
    mirror.debian = None
    assert mirror.after(0.5).error == ""


def test_an_older_or_much_smaller_feed_is_taken_only_by_force(site: CveSite) -> None:
    site.load("debian", GOOD["debian"])
    small, earlier = feeds.debian({"curl": {A: fixed("2-1"), B: fixed("3-1")}}), site.now - timedelta(days=1)
    with pytest.raises(ValidationFailed, match="older than the stored one"):
        site.load("debian", small, fetched_at=earlier)
    site.load("debian", small, fetched_at=earlier, force=True)
    assert debian_feed(site).entries == 2


def test_a_version_that_cannot_be_read_is_named_and_counts_as_unknown(site: CveSite) -> None:
    site.load("debian", GOOD["debian"])
    site.check("g100", package("curl", "1-1"))
    site.load("debian", feeds.debian({"curl": {A: fixed("<unfixed> soon"), B: fixed("2-1"), C: fixed("1-1")}}))
    assert (
        f"1 entry cannot be read. The first: the version '<unfixed> soon' for {A} in curl" in debian_feed(site).warning
    )
    assert site.states("g100", everything=False) == {A: "unknown", B: "fix_available"}
    assert [row.closed_at for row in site.history()] == [None, None]


@pytest.mark.parametrize("name", GOOD)
def test_every_feed_parser_rejects_invalid_or_oversized_input(name: str) -> None:
    feed, good = feed_catalogue.named(name), GOOD[name]
    others = [content for other, content in GOOD.items() if other != name]
    for bad in (PAGE, b"", good[: len(good) // 2], b"[1]", b"\xff\x00\x01", b"[" * 5000, *others):
        with pytest.raises(ValidationFailed, match=f"The feed {name} was refused: .*Nothing was changed"):
            advisory_feed.parse(feed, io.BytesIO(bad))
    with pytest.raises(ValidationFailed, match="it is larger than"):
        advisory_feed.parse(replace(feed, cap=20), io.BytesIO(good))


def test_the_feed_of_another_release_is_refused() -> None:
    for name, content in (("ubuntu-22.04", GOOD["ubuntu-24.04"]), ("alpine-3.22-main", GOOD["alpine-3.23-main"])):
        with pytest.raises(ValidationFailed, match="it is for"):
            advisory_feed.parse(feed_catalogue.named(name), io.BytesIO(content))


@pytest.mark.parametrize("name", ["debian", "epss"])
def test_a_file_that_was_saved_again_is_read_the_same(name: str) -> None:
    text = (gzip.decompress(GOOD[name]) if name == "epss" else GOOD[name]).decode().replace("\n", "\r\n")
    forms = [GOOD[name], text.encode("utf-8-sig"), gzip.compress(text.encode())]
    pages = [advisory_feed.parse(feed_catalogue.named(name), io.BytesIO(form)).pages() for form in forms]
    assert pages == [pages[0]] * len(forms)
    with pytest.raises(ValidationFailed, match="UTF-16"):
        advisory_feed.parse(feed_catalogue.named(name), io.BytesIO(text.encode("utf-16")))


def test_deep_nesting_is_refused_before_it_fills_the_memory() -> None:
    with pytest.raises(ValidationFailed, match="nested too deeply"):
        advisory_feed.parse(feed_catalogue.named("debian"), io.BytesIO(b"[" * 5000))


@pytest.mark.parametrize(
    "value", [b'"%s"' % (b"x" * 3_000_000), b"[%s0]" % (b'"unused",' * 300_000)], ids=["text", "list"]
)
def test_an_oversized_entry_is_refused(value: bytes) -> None:
    text = b'{"tar": {"%s": {"releases": {}, "unused": %s}}}' % (A.encode(), value)
    with pytest.raises(ValidationFailed, match="one of its entries is larger than 2 MB"):
        advisory_feed.parse(feed_catalogue.named("debian"), io.BytesIO(gzip.compress(text)))


def test_a_kernel_of_ubuntu_may_be_larger_than_an_entry(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(advisory_feed, "MAX_ENTRY", 3 * advisory_feed.CHUNK)
    holes = {f"CVE-2099-{number}": ("6.8.0-1.1", "security") for number in range(10_000, 15_000)}
    content = advisory_feed.parse(feed_catalogue.named("ubuntu-24.04"), io.BytesIO(feeds.ubuntu({"linux": holes})))
    assert {name for name, facts in content.facts.items() if facts.packages == ("linux",)} == set(holes)


def test_epss_is_fetched_from_its_present_host() -> None:
    assert httpx.URL(feed_catalogue.named("epss").url).host == "epss.empiricalsecurity.com"


def test_exploited_cves_come_from_the_copy_if_the_web_site_refuses_the_network() -> None:
    def answer(request: httpx.Request) -> httpx.Response:
        return httpx.Response(403) if request.url.port == 1 else httpx.Response(200, content=GOOD["kev"])

    file, network = io.BytesIO(), outbound.Network(transport=httpx.MockTransport(answer))
    (copy,) = feed_catalogue.named("kev").other_urls
    assert "/cisagov/kev-data/" in copy
    feed = replace(feed_catalogue.named("kev"), url="http://127.0.0.1:1/", other_urls=("http://127.0.0.1:2/",))
    assert asyncio.run(refresh.download(feed, "", file, network))[0] == "http://127.0.0.1:2"
    assert advisory_feed.parse(feed, file).facts[A].exploited
    with pytest.raises(ServiceFailed, match="403"):
        asyncio.run(refresh.download(feed, "http://127.0.0.1:1/mirror", file, network))


def test_the_publishers_are_asked_through_the_proxy_and_a_mirror_directly(site: CveSite) -> None:
    mirror, asked = Mirror(site), []

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked.append((await reader.readuntil(b"\r\n\r\n")).split()[:2])
        writer.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async def unresolved(_name: str) -> list[str]:
        raise socket.gaierror

    async def fetch(**changes: str) -> None:
        async with await asyncio.start_server(refuse, "127.0.0.1", 0) as server:
            changes["advisory_proxy"] = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            site.refresher.settings = site.refresher.settings.model_copy(update=changes)
            await site.refresher.fetch_needed(at_once=True)

    asyncio.run(fetch())
    assert asked == []
    assert ("debian", False) in mirror.asked
    site.refresher.network = outbound.Network(resolve=unresolved)
    asyncio.run(fetch(advisory_mirror=""))
    assert [b"CONNECT", b"security-tracker.debian.org:443"] in asked
    assert "through the proxy http://127.0.0.1:" in debian_feed(site).error


@pytest.mark.parametrize(("version", "series"), [("26.04", "resolute"), ("26.10", "stonking")])
def test_a_current_release_of_ubuntu_has_a_feed_and_an_end_of_support(version: str, series: str) -> None:
    (feed,) = feed_catalogue.of_release(feed_catalogue.release_of("ubuntu", version))
    assert feed.file == f"com.ubuntu.{series}.pkg.json.xz"
    assert version in fleet_end_of_life.ENDS["ubuntu"]
