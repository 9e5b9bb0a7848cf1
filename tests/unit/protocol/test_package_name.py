"""Which applications and images a name stands for."""

import pytest

from nanny_ops.protocol.package_name import stands_for

VARNISH = "image:ghcr.io/makers/varnish:latest"


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("pattern", "name", "expected"),
    [
        ("notes", "app:notes", True),
        ("Notes", "app:notes", True),
        ("app:no*", "app:notes", True),
        ("varnish", "image:varnish:7", True),
        ("varnish", VARNISH, True),
        ("varnish:latest", VARNISH, True),
        ("image:varnish", VARNISH, True),
        ("makers/varnish", VARNISH, True),
        ("ghcr.io/makers/varnish:latest", VARNISH, True),
        ("varnish:7", VARNISH, False),
        ("nish", VARNISH, False),
        ("others/varnish", VARNISH, False),
        ("app:varnish", VARNISH, False),
        ("image:notes", "app:notes", False),
        ("app:notes", "notes", False),
        ("*", VARNISH, False),
        ("lib*", "app:librespeed", False),
    ],
)
def test_a_listed_name_stands_for_its_application_or_image(pattern: str, name: str, expected: bool) -> None:
    assert stands_for(pattern, name) is expected
