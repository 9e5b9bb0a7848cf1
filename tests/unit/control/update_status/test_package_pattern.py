"""Names and patterns of packages."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nanny_ops.control.update_status import package_pattern
from nanny_ops.control.update_status.package_pattern import check, first_match
from nanny_ops.errors import ValidationFailed

_NAMES = st.sampled_from(["a", "ab", "ab:i386", "ab.x86_64", "b+", "image:a", "image:a:1", "app:a"])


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


@given(st.lists(_NAMES, max_size=6), st.lists(_NAMES | st.text("ab*?", min_size=1, max_size=3), max_size=4))
def test_all_patterns_at_once_match_as_each_one_does(names: list[str], patterns: list[str]) -> None:
    expected = [name for name in names if package_pattern.first_match(name, patterns)]
    assert package_pattern.matching(names, patterns) == expected
