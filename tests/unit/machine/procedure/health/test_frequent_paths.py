"""Which paths of a log are requested; any visitor can write to a log."""

from unittest.mock import Mock

import pytest

from nanny_ops.machine.procedure.health.kinds import web_paths
from nanny_ops.machine.procedure.health.web import frequent_paths, safe_path

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize("path", ["/", "/shop", "/shop/news/", "/index.php", "/a/b/c/d", "/address", "/docs"])
def test_a_plain_path_is_safe(path: str) -> None:
    assert safe_path.is_safe(path)


@pytest.mark.parametrize(
    "path",
    ["", "shop", "//host", "/shop?id=1", "/user/*", "/a/../b", "/a/b/c/d/e", "/shop\n",
     "/logout", "/shop/Delete", "/shop/cart/add", "/wp-cron.php", "/light-off"],
)  # fmt: skip
def test_a_path_with_a_variable_part_or_an_action_in_any_part_is_not_safe(path: str) -> None:
    assert not safe_path.is_safe(path)


def test_only_frequent_safe_pages_of_a_log_are_tried() -> None:
    assert frequent_paths.parse("9 /shop\n8 /logout\n7 /app.css\n3 /news\n2 /rare\n9 /cut") == ["shop", "news"]


@pytest.mark.parametrize(
    ("status", "weights"),
    [*((one, []) for one in (None, 200, 302, 401, 429, 503)), *((one, ["weak"]) for one in (0, 400, 500, 502))],
)
def test_a_failing_path_is_too_weak_for_a_rollback(
    monkeypatch: pytest.MonkeyPatch, status: int | None, weights: list[str]
) -> None:
    before = {"/a": 200, "/b": 200}
    monkeypatch.setattr(frequent_paths, "earlier", lambda *_: [Mock(url=url) for url in before])
    scene = Mock(before=Mock(paths=before), now=Mock(paths={"/a": 200} | ({} if status is None else {"/b": status})))
    assert [finding.weight for finding in web_paths._failing(scene)] == weights
