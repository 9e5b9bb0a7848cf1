import io
from datetime import timedelta

from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Delivery, Refresher
from nanny_ops.control.holds import update_supply
from tests.fakes import advisory_feeds as feeds
from tests.unit.control.advisories.site import A, package, put_packages
from tests.unit.control.assistant.site import Site


async def test_the_time_to_fix_is_answered_from_the_cve_report(site: Site) -> None:
    assert site.call("time_to_fix").status == "insufficient_data"
    content = io.BytesIO(feeds.debian({"openssl": {A: feeds.fixed("3.0.2-1", "high")}}))
    refresher = Refresher(site.database, site.settings, lambda: site.now)
    await refresher.take(feed_catalogue.named("debian"), content, Delivery(source="t", fetched_at=site.now))
    for version, at in (("3.0.1-1", site.now - timedelta(hours=5)), ("3.0.2-1", site.now)):
        packages = [package("libssl3", version, "openssl")]
        site.database.write_now(lambda tx, packages=packages, at=at: put_packages(tx, "web1", packages, at))
        await Matcher(site.database, update_supply, lambda at=at: at).run()
    for question, days in (
        ("How long did security fixes take?", 30),
        ("how long did it take to fix CVEs in the last 7 days?", 7),
        ("what is our median time to fix?", 30),
        ("how fast do we patch vulnerabilities?", 30),
    ):
        answer = await site.answer(question)
        assert f"in the last {days} days" in answer, question
        assert "High: 1 fixed (median 5 h, longest 5 h), 0 still open; 1 of 1 (100 %) met the deadline." in answer
    assert "Time to fix" not in await site.answer("how long would it take to install the security updates?")
