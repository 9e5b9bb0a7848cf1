import io

from nanny_ops.control.advisories import metrics as cve_metrics
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Delivery, Refresher
from nanny_ops.control.holds import update_supply
from tests.fakes import advisory_feeds as feeds
from tests.unit.control.advisories.site import OPERATOR, A, B, package, put_packages
from tests.unit.control.assistant.site import Site


def check(site: Site) -> None:
    for name, version in (("web1", "3.0.1-1"), ("web2", "3.0.2-1")):
        packages = [package("libssl3", version, "openssl"), package("vim", "9.0-1")]
        site.database.write_now(lambda tx, name=name, packages=packages: put_packages(tx, name, packages, site.now))


async def test_a_cve_is_looked_up_and_the_unknown_are_named(site: Site) -> None:
    assert site.call("cve_exposure", cves=[A]).status == "insufficient_data"
    check(site)
    refresher = Refresher(site.database, site.settings, lambda: site.now)
    for name, content in (("debian", feeds.debian({"openssl": {A: feeds.fixed("3.0.2-1")}})), ("kev", feeds.kev(A))):
        await refresher.take(feed_catalogue.named(name), io.BytesIO(content), Delivery(source="t", fetched_at=site.now))
    await Matcher(site.database, update_supply, lambda: site.now).run()
    found = site.call("cve_exposure", cves=[A.lower()])
    assert found.subjects == ["web1"]
    assert "db1" in found.unknown
    assert "web2" not in found.unknown
    assert site.call("cve_exposure", cves=[B]).status == "insufficient_data"
    for question, part in (
        (f"are we vulnerable to {A}?", f"1 of 2 containers has {A}: web1."),
        (f"is web2 affected by {A}?", f"web2 does not have {A}"),
        ("which guests have exploited CVEs?", f"Most urgent in the whole fleet: {A}."),
        ("which CVEs does web1 have?", "3.0.2-1"),
        ("are we affected by DSA-1234-1?", "I cannot look up DSA-1234-1"),
    ):
        assert part in await site.answer(question), question


async def test_missing_kev_feed_gives_insufficient_data_for_exploited_cves(site: Site) -> None:
    check(site)
    content = io.BytesIO(feeds.debian({"openssl": {A: feeds.fixed("3.0.2-1")}}))
    refresher = Refresher(site.database, site.settings, lambda: site.now)
    await refresher.take(feed_catalogue.named("debian"), content, Delivery(source="t", fetched_at=site.now))
    await Matcher(site.database, update_supply, lambda: site.now).run()
    assert site.call("cve_exposure", exploited=True).status == "insufficient_data"
    text = site.database.read_now(lambda tx: cve_metrics.exposition(tx, OPERATOR, site.settings, site.now))
    assert b"nanny_cves_open{" in text
    assert b"nanny_cves_exploited{" not in text


async def test_a_package_without_an_update_is_found_where_it_is_installed(site: Site) -> None:
    check(site)
    found = site.call("package_search", packages=["vim"])
    assert found.subjects == ["web1", "web2"]
    assert "db1" in found.unknown
    for question in ("where is vim installed?", "where is package vim installed", "which guests have vim installed?"):
        assert "vim 9.0-1 on 2 targets" in await site.answer(question), question
