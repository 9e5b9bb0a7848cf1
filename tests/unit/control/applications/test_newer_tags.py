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
        ("5.0.4-r0-ls388", "5.1.2-r1-ls410 5.1.2-r0-ls402 libtorrentv1-5.1.4-r0-ls9", "5.1.2-r1-ls410", ""),
        ("5.1.2-r1-ls410", "5.2.0_v2.0.12-ls450 5.3.0-beta1-ls3", "5.2.0_v2.0.12-ls450", ""),
        ("9.7_p1-r4-ls170", "9.9_p2-r0-ls190 10.0_p1-r7-ls205", "9.9_p2-r0-ls190", "10.0_p1-r7-ls205"),
        ("10.10.7ubu2204-ls70", "10.11.0ubu2404-ls3 10.11.1-ls4-x", "10.11.0ubu2404-ls3", ""),
        ("1.41.3.9314-a0bfb8370", "1.42.1.10060-4e8b05daf 1.43.0.1-4e8b05daf-armhf", "1.42.1.10060-4e8b05daf", ""),
        ("1.41.3.9314-a0bfb8370-ls250", "1.42.1.10060-4e8b05daf-ls280", "1.42.1.10060-4e8b05daf-ls280", ""),
        ("16.3-alpine3.19", "16.4-alpine3.19 16.10-alpine3.9 16.10-alpine3.22 16.11-alpine", "16.10-alpine3.22", ""),
        ("21.0.4_7-jre", "21.0.8_9-jre 21.0.9_10-jdk", "21.0.8_9-jre", ""),
        ("8.5.0-jdk17", "8.6.0-jdk17 8.7.0-jdk21", "8.6.0-jdk17", ""),
        ("16-3.4", "16-3.5 17-3.4", "", "17-3.4"),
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
