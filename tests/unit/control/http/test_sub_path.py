"""Which paths of public_url are served, and what is changed in a page; test_sub_path_browser.py uses the console."""

from pathlib import Path

import pytest

from nanny_ops.control.app import create_app
from nanny_ops.control.http.sub_path import in_page
from nanny_ops.control.settings import Settings
from nanny_ops.errors import SettingsError


@pytest.mark.parametrize("path", ["/api", "/console/", "/health/x", "/a b", '/a"b', "/%6e", "/../x", "//x"])
def test_a_path_that_cannot_work_is_refused_at_the_start(tmp_path: Path, path: str) -> None:
    with pytest.raises(SettingsError, match="public_url"):
        create_app(Settings(data_dir=tmp_path, public_url=f"https://example.org{path}"))


def test_only_paths_of_this_site_get_the_prefix() -> None:
    others = '<a href="//example.org/"><a href="#x"><input value="/console"> href=&#34;/text&#34;'
    assert in_page(f'<a href="/console">{others}', "/n") == f'<a href="/n/console">{others}'
