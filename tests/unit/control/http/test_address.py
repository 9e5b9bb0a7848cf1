"""Spellings of paths, and targets of redirects."""

import pytest

from nanny_ops.control.http.address import canonical
from nanny_ops.control.http.browser import local_path
from nanny_ops.control.settings_loader import load
from nanny_ops.errors import SettingsError

UUID = "0198C0DE-0000-7000-8000-00000000000A"


@pytest.mark.parametrize(
    ("sent", "routed"),
    [
        ("/apex-v1/api/threads/", "/api/threads"),
        ("/apex-v10/health", "/apex-v10/health"),
        ("/api/agent/", "/api/agent/"),
        (f"/api/patches/patch-{UUID}", f"/api/patches/patch-{UUID.lower()}"),
        (f"/api/sessions/chat-{UUID}", f"/api/sessions/chat-{UUID}"),
    ],
)
def test_canonical_paths(sent: str, routed: str) -> None:
    assert canonical(sent) == routed


@pytest.mark.parametrize("target", ["", "//example.org", "/\\example.org", "/\t/example.org", "javascript:x"])
def test_a_redirect_stays_on_this_site(target: str) -> None:
    assert local_path(target) == "/console"


@pytest.mark.parametrize(
    "given", ["HTTPS://App.example.com:443/, http://[::1]:3000", '["https://app.example.com", "http://[::1]:3000"]']
)
def test_origins_are_read_as_browsers_write_them(given: str) -> None:
    assert load({"NANNY_AUTHORIZED_JAVASCRIPT_ORIGINS": given}, {}).origins == [
        "https://app.example.com",
        "http://[::1]:3000",
    ]


@pytest.mark.parametrize("given", ["*", "null", "example.com", "https://*.example.com"])
def test_wildcards_are_no_origins(given: str) -> None:
    with pytest.raises(SettingsError, match="each origin in full"):
        load({"NANNY_AUTHORIZED_JAVASCRIPT_ORIGINS": given}, {})
