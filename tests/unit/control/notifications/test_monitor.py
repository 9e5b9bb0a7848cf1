"""The URLs of monitors as admins paste them, and the answers that count."""

from collections.abc import Iterator

import pytest

from nanny_ops.control.notifications import monitor
from nanny_ops.control.notifications.monitor import Signal
from nanny_ops.errors import ServiceFailed, ValidationFailed
from tests.fakes.monitor import SLUG, TOKEN, UUID, Monitors, serve_monitors

UP = Signal(is_up=True, text="Fine.")
DOWN = Signal(is_up=False, text="Süd & Nord: 100 %?")
OTHER_UUID = UUID.replace("0", "1")


@pytest.fixture
def monitors() -> Iterator[Monitors]:
    with serve_monitors() as served:
        yield served


@pytest.mark.parametrize(
    "path",
    [
        f"/ping/{UUID}",
        f"/ping/{UUID}/\r\n",
        f"/ping/{UUID}/fail",
        f"/ping/{UUID}/start",
        f"/ping/{UUID}/0",
        f"/ping/{SLUG}?create=1",
        f"/ping/{SLUG}/fail",
        f"/api/push/{TOKEN}",
        f"/api/push/{TOKEN}?status=up&msg=OK&ping=",
        f"/api/push/{TOKEN}?status=down&msg=Help",
    ],
)
async def test_a_pasted_url_gets_both_signals(monitors: Monitors, path: str) -> None:
    url = monitor.check_url(monitors.url + path)
    await monitor.call(url, UP)
    await monitor.call(url, DOWN)
    assert monitors.calls == [("up", UP.text), ("down", DOWN.text)]


@pytest.mark.parametrize("path", ["", "/", f"/checks/{UUID}/details/", "/dashboard/7"])
def test_a_page_of_a_monitor_is_refused(path: str) -> None:
    with pytest.raises(ValidationFailed, match="address of a page"):
        monitor.check_url(f"http://127.0.0.1{path}")


@pytest.mark.parametrize("url", [UUID, "ntfy://127.0.0.1/topic", f"curl http://127.0.0.1/ping/{UUID}"])
def test_what_is_no_http_url_is_refused(url: str) -> None:
    with pytest.raises(ValidationFailed):
        monitor.check_url(url)


@pytest.mark.parametrize(
    ("path", "state", "said"),
    [
        (f"/ping/{OTHER_UUID}", {}, "no such check"),
        (f"/ping/{OTHER_UUID}", {"is_hosted": True}, "no such check"),
        (f"/ping/{UUID}", {"is_hosted": True, "is_limited": True}, "rate limit"),
        (f"/ping/{SLUG}", {"is_hosted": True, "is_limited": True}, "rate limit"),
        (f"/ping/{UUID}", {"proxy_status": 200}, "does not answer as"),
        (f"/api/push/{TOKEN}x", {}, "no such push monitor"),
        (f"/api/push/{TOKEN}", {"is_paused": True}, "paused"),
        (f"/kuma/api/push/{TOKEN}", {}, "does not answer as"),
        (f"/api/push/{TOKEN}", {"proxy_status": 302}, "redirects"),
        (f"/api/push/{TOKEN}", {"proxy_status": 502}, "502"),
    ],
)
async def test_a_call_that_was_not_counted_fails_without_its_url(
    monitors: Monitors, path: str, state: dict[str, object], said: str
) -> None:
    vars(monitors).update(state)
    with pytest.raises(ServiceFailed, match=said) as caught:
        await monitor.call(monitors.url + path, UP)
    assert path.rpartition("/")[2] not in caught.value.message


@pytest.mark.parametrize(
    ("path", "is_monitor"),
    [
        (f"/ping/{UUID}", True),
        (f"/api/push/{TOKEN}?status=up", True),
        (f"/ping/{UUID}/fail", False),
        (f"/api/push/{TOKEN}?status=down", False),
        (f"/webhook/{UUID}", False),
    ],
)
def test_only_a_url_that_signals_success_is_no_sensible_webhook(path: str, is_monitor: bool) -> None:
    assert monitor.is_monitor(f"http://127.0.0.1{path}") is is_monitor
