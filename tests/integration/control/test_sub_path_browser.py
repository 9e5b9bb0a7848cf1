"""The console below a path, behind nginx and with the settings of docs/install.md."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import Browser, expect

from tests.integration.control.conftest import PASSWORD, email, make_server
from tests.support import nginx
from tests.support.browser import PATIENCE
from tests.support.ports import free_port
from tests.support.tree import ROOT

BLOCKS = re.findall(r"```toml\n(.*?)```", (ROOT / "docs/install.md").read_text(), re.DOTALL)
EXAMPLE = tomllib.loads(next(block for block in BLOCKS if "trusted_proxies" in block))


@pytest.fixture(params=["/", ""], ids=["the proxy removes the path", "the proxy keeps it"])
def url(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    """Yield the public URL; the control plane listens on loopback only."""
    port = free_port()
    public = httpx.URL(EXAMPLE["public_url"]).copy_with(host="127.0.0.1", port=port)
    settings = EXAMPLE | {"host": "127.0.0.1", "public_url": public}
    server = make_server(tmp_path / "data", **{f"NANNY_{key.upper()}": str(value) for key, value in settings.items()})
    server.start()
    text = nginx.PROXY.read_text().replace("location / {", f"location / {{ return 404; }} location {public.path}/ {{")
    changed = tmp_path / "example.conf"
    changed.write_text(text.replace("proxy_pass http://nanny_ops", f"proxy_pass http://nanny_ops{request.param}"))
    try:
        with nginx.running(changed, tmp_path, [server.port], port):
            yield str(public)
    finally:
        server.stop()


def test_console_stays_within_its_sub_path(url: str, chromium: Browser) -> None:
    with chromium.new_context(ignore_https_errors=True) as context:
        context.set_default_timeout(PATIENCE)
        context.add_init_script("delete window.SharedWorker")  # a worker would not accept the test's certificate
        page, asked = context.new_page(), list[str]()
        context.on("request", lambda request: asked.append(request.url))
        page.goto(f"{url}/console/tokens")
        page.get_by_label("E-mail").fill(email("admin"))
        page.get_by_label("Password").fill(PASSWORD)
        page.keyboard.press("Enter")
        expect(page).to_have_url(f"{url}/console/tokens")
        expect(page.locator("#connection")).to_have_text("Live")
        with page.expect_response(re.compile("search.json")) as found:
            page.keyboard.press("Control+k")
            page.keyboard.type("p")
        assert found.value.ok
        for link in page.locator("nav a").evaluate_all("links => links.map((link) => link.href)"):
            answer = page.goto(link)
            assert (answer and answer.status) == 200, link
            asked += page.locator("a[href], form").evaluate_all(
                "all => all.map(one => new URL(one.getAttribute('href') ?? one.getAttribute('action'), location).href)"
            )
        page.goto(f"{url}/console/guests")
        page.get_by_role("link", name="Manual").click()
        page.wait_for_function("() => document.querySelector('.manual img')?.naturalWidth > 0")
        page.locator(".manual").get_by_role("link", name="Prometheus").click()
        expect(page).to_have_url(f"{url}/console/manual/reference/monitoring")
        page.goto(f"{url}/")
        expect(page).to_have_url(f"{url}/console")
        listed = context.request.get(f"{url}/api/users?limit=1")
        assert listed.headers["link"].startswith(f"<{httpx.URL(url).path}/api/users?")
    assert f"{url}/console/live" in asked
    assert [one for one in asked if not one.startswith(f"{url}/")] == []
