"""Names and patterns of packages."""

import pytest

from nanny_ops.control.patching.package_pattern import check, first_match
from nanny_ops.errors import ValidationFailed


@pytest.mark.parametrize(
    ("name", "patterns", "found"),
    [
        ("linux-image-6.1.0-31", ["vim", "linux-image-*"], "linux-image-*"),
        ("nginx", ["ng*", "nginx"], "nginx"),
        ("libc6:i386", ["libc?"], "libc?"),
        ("glibc.i686", ["glibc"], "glibc"),
        ("libc6", ["libc6:i386"], None),
        ("python3.11", ["python3", "python3.1"], None),
        ("nginx", ["Nginx"], None),
    ],
)
def test_a_pattern_matches_whole_names_in_any_architecture(name: str, patterns: list[str], found: str | None) -> None:
    check("package", patterns[-1])
    assert first_match(name, patterns) == found


@pytest.mark.parametrize("pattern", ["", "-*", "a,b", "a b", "linux-[56]*", "^linux.*", "a*\n"])
def test_other_syntax_is_refused_with_an_example(pattern: str) -> None:
    with pytest.raises(ValidationFailed, match=r"such as 'linux-image-\*'"):
        check("package", pattern)
