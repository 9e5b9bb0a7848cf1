"""``./run screenshots``: the pictures in docs/images, taken from the console of the demo."""

import argparse
import base64
import sys
import tempfile
from pathlib import Path

from playwright.sync_api import Page

from nanny_ops.errors import NannyError
from nanny_ops.lab.demo import demo, demo_night, demo_tour
from nanny_ops.lab.demo.stage import EMAIL, Stage
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.images.mounts import remove_tree
from tests.support import browser, console, console_demo
from tests.support.waiting import until

IMAGES = Path(__file__).parent.parent / "docs" / "images"


def main() -> int:
    """Start the demo, work in its console, and save what it shows."""
    argparse.ArgumentParser(prog="./run screenshots", description=__doc__).parse_args()
    if missing := lxc.missing():
        sys.exit(f"screenshots: real containers are needed. {' '.join(missing)}")
    home = Path(tempfile.mkdtemp(prefix="nanny-demo-"))
    try:
        with demo.after_the_night(home, 0) as (stage, lab):
            demo_tour.prepare(stage, lab)
            with browser.launch() as chromium:
                page = chromium.new_page(base_url=stage.url, viewport={"width": 1440, "height": 900})
                page.set_default_timeout(90_000)
                page.on("dialog", lambda dialog: dialog.accept())
                page.request.post("/console/sign-in", form={"email": EMAIL, "password": stage.password})
                _morning(page, stage)
                console_demo.plan_rollout(stage)
                _work(page, stage)
    except NannyError as error:
        sys.exit(f"screenshots: {error}")
    finally:
        remove_tree(home)
    return 0


def _morning(page: Page, stage: Stage) -> None:
    page.goto("/console")
    _save(page, "overview")
    page.goto(f"/console/orders/{demo_night.first_patch(stage, 'db1')}")
    _save(page, "repair", "#verdict")
    page.goto("/console/updates")
    _save(page, "updates")
    page.goto("/console/schedules")
    _save(page, "calendar")
    page.emulate_media(color_scheme="dark")
    page.goto("/console/guests")
    _save(page, "guests")
    _press(page, "db1")
    _save(page, "guest")
    page.emulate_media(color_scheme="light")


def _work(page: Page, stage: Stage) -> None:
    _press(page, "Guests", "web1", "Investigate")
    _save(page, "investigation", "#cause-1")
    _press(page, "Guests")
    page.get_by_label("Select web1").check()
    _press(page, "Dry run for selected")
    _save(page, "dry-run", "#apply")
    earlier = _patches_of_web1(stage)
    _press(page, "Patch as shown")
    console.confirm(page)
    (patch,) = until(lambda: _patches_of_web1(stage) - earlier, "the patch of web1")
    page.goto(f"/console/orders/{patch}")
    _save(page, "order", "#order-status:has-text('completed')")
    _press(page, "Overview", "Rollout security-updates is awaiting approval", "Review plan", "Approve this plan")
    if page.get_by_role("button", name="Approve this plan").count():  # the patch above has changed the plan
        _press(page, "Approve this plan")
    _save(page, "rollout", "#rollout-state:has-text('baking')")


def _patches_of_web1(stage: Stage) -> set[str]:
    return {one["id"] for one in stage.http.get("/api/patches", params={"mode": "apply", "vmid": 101}).json()["items"]}


def _press(page: Page, *names: str) -> None:
    for name in names:
        link, button = (
            page.get_by_role("link", name=name, exact=True),
            page.get_by_role("button", name=name, exact=True),
        )
        with page.expect_navigation():
            link.or_(button).first.click()


def _save(page: Page, name: str, ready: str = "main") -> None:
    """Save the window as WebP, a third of the size of PNG, once an element is there."""
    for selector in (ready, "#connection.ok"):
        page.locator(selector).wait_for()
    page.mouse.move(0, 0)
    taken = page.context.new_cdp_session(page).send("Page.captureScreenshot", {"format": "webp", "quality": 80})
    IMAGES.mkdir(exist_ok=True)
    size = (IMAGES / f"{name}.webp").write_bytes(base64.b64decode(taken["data"]))
    print(f"docs/images/{name}.webp  {size // 1000} kB", flush=True)


if __name__ == "__main__":
    sys.exit(main())
