"""Newer versions among tags in the forms that widely used images have."""

import pytest

from nanny_ops.control.applications import newer_tags


@pytest.mark.parametrize(
    ("tag", "tags", "same", "major"),
    [
        (
            "16.3-alpine",
            "16.4 16.4-alpine 16.10-alpine 16.11-alpine3.20 17-alpine 17.2-alpine",
            "16.10-alpine",
            "17.2-alpine",
        ),
        ("16", "15 16.4 17 18beta1 latest", "", "17"),
        ("v1.9.0", "1.10.0 v1.9.1 v1.10 v2.0.0-rc1 v1.11.0-cuda", "v1.9.1", ""),
        ("4.6.5", "4.6.7 5.0.1 20.04.1 2021.12.16", "4.6.7", "5.0.1"),
        ("2024.12.5", "2024.12.4 2025.1.0 2025.2.0b1 2025.3.0.dev1", "", "2025.1.0"),
        ("24.04", "24.10 25.04 22.04", "24.10", "25.04"),
        ("4.0.9-ls256", "4.0.9-ls255 4.0.10-ls260 4.0.10-ls261 4.0.11-develop-ls9", "4.0.10-ls261", ""),
        ("7.2.4-debian-12-r9", "7.2.4-debian-12-r10 7.2.5-debian-13-r0", "7.2.4-debian-12-r10", ""),
        ("pg16", "pg17 pg15 17", "", "pg17"),
        ("1.2.3", "1.2.3 1.2.2 1.2.4\n <b>", "", ""),
        ("sha-1234567", "sha-2345678", "", ""),
        ("1234567", "2345678", "", ""),
        ("20240101", "20250101 91234567", "", "20250101"),
        ("latest", "1 2", "", ""),
    ],
)
def test_only_a_later_tag_of_the_same_form_is_newer(tag: str, tags: str, same: str, major: str) -> None:
    assert newer_tags.after(tag, tags.replace("\n ", "\n|").replace(" ", "|").split("|")) == (same, major)
