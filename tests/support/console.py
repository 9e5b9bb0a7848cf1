"""What tests do with the console in Chromium; the fixture ``open_console`` opens it."""

import base64
import html
import re
from collections.abc import Callable
from pathlib import Path

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page

from tests.support.browser import WIDE
from tests.support.console_pages import route_of
from tests.support.tiers import is_full

OpenConsole = Callable[..., Page]
PHONE = {"width": 390, "height": 844}
SCREENSHOTS = Path(__file__).parents[2] / ".cache" / "screenshots"
RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]
#: Rules whose result depends on colors, on sizes, or on what only a phone shows.
LAYOUT_RULES = [
    "color-contrast", "link-in-text-block", "target-size", "scrollable-region-focusable", "button-name", "link-name",
]  # fmt: skip
#: The addresses of the pages that :func:`check_page` has seen in this process.
CHECKED: set[str] = set()


def sign_in(page: Page, email: str, password: str) -> None:
    """Fill in the sign-in page."""
    page.get_by_label("E-mail").fill(email)
    page.get_by_label("Password").fill(password)
    with page.expect_navigation():
        page.get_by_role("button", name="Sign in").click()


def confirm(page: Page) -> str:
    """Answer the confirmation that a button leads to with yes, and return its text."""
    card = page.locator("#confirmation")
    card.wait_for()
    text = " ".join(card.locator("p").all_inner_texts())
    with page.expect_navigation():
        card.get_by_role("button", name="Confirm").click()
    return text


def fits(page: Page) -> bool:
    """Return whether a page needs no horizontal scrolling."""
    return page.evaluate("() => document.documentElement.scrollWidth <= innerWidth")


def check_page(page: Page, name: str) -> None:
    """Check the width, and run axe, in each color scheme and each width; ``./run test full`` saves screenshots."""
    found = []
    CHECKED.add(route_of(page.url))
    for size, scheme in (("phone", "light"), ("phone", "dark"), ("wide", "dark"), ("wide", "light")):
        page.set_viewport_size(WIDE if size == "wide" else PHONE)
        page.emulate_media(color_scheme=scheme)
        if is_full():
            _save_screenshot(page, SCREENSHOTS / f"{name}-{size}-{scheme}.png")
        found += [] if fits(page) else [f"{size}: the page is wider than the screen"]
        if (size, scheme) in {("phone", "dark"), ("wide", "light")}:
            found += [f"{size}, {scheme}: {violation}" for violation in violations(page, size == "phone")]
    assert not found, "\n".join([name, *found])


def _save_screenshot(page: Page, file: Path) -> None:
    session = page.context.new_cdp_session(page)
    file.parent.mkdir(parents=True, exist_ok=True)
    area = session.send("Page.getLayoutMetrics")["cssContentSize"]
    area |= {"height": min(area["height"], 2000), "scale": 1}
    options = {"clip": area, "captureBeyondViewport": True, "optimizeForSpeed": True}
    taken = session.send("Page.captureScreenshot", options)
    file.write_bytes(base64.b64decode(taken["data"]))


def violations(page: Page, layout_only: bool = False) -> list[str]:
    """Return what axe finds."""
    if not page.evaluate("() => 'axe' in window"):
        session = page.context.new_cdp_session(page)  # unlike with page.evaluate, V8 reuses the compiled script
        session.send("Runtime.evaluate", {"expression": Axe().axe_script})
        session.detach()
    options = {"runOnly": LAYOUT_RULES if layout_only else RULES, "resultTypes": ["violations"], "preload": False}
    found = page.evaluate("async (options) => (await axe.run(options)).violations", options)
    return [f"{rule['id']}: {node['html']} {node['failureSummary']}" for rule in found for node in rule["nodes"][:2]]


def crawl(page: Page) -> dict[str, str]:
    """Follow links from the overview without running a script; return the first address of each pattern."""
    found, waiting = {"/console": "/console"}, ["/console"]
    while waiting:
        answer = page.request.get(path := waiting.pop(0))
        assert answer.ok, path
        for link in map(html.unescape, re.findall(r'href="(/[^"]*)"', answer.text())):
            if (route := route_of(link)) and route not in found:
                found[route] = link
                waiting.append(link)
    return found
