"""The node orders versions as the real dpkg does."""

import subprocess
from itertools import product

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from nanny_ops.machine.procedure.version_order import compare, is_newer
from tests.support.processes import TIME_LIMIT
from tests.support.programs import need_program

#: Few characters, so that two versions often begin alike.
PART = st.text("0019aZ.+~", max_size=3)
VERSIONS = st.builds(
    lambda epoch, first, rest, revisions: epoch + "-".join([first + rest, *revisions]),
    st.sampled_from(["", "", "", "0:", "1:", "01:"]),
    st.sampled_from("01"),
    PART,
    st.lists(PART.filter(bool), max_size=2),
)
#: Prints the order of each pair of its arguments.
ORDER = (
    'for a; do for b; do if dpkg --compare-versions "$a" lt "$b"; then echo -1; '
    'elif dpkg --compare-versions "$a" eq "$b"; then echo 0; else echo 1; fi; done; done'
)


@pytest.mark.process
@settings(max_examples=15, deadline=None)
@given(st.lists(VERSIONS, min_size=4, max_size=4, unique=True))
@example(["1", "1-0", "1.0", "1.00~rc1", "1.0a", "1.0+b1", "1.0-1~bpo1", "1.0-1", "1.0-1-2", "1.10", "1:0.1", "1~"])
def test_versions_are_ordered_as_by_dpkg(versions: list[str]) -> None:
    need_program("dpkg")
    done = subprocess.run(
        ["/bin/sh", "-c", ORDER, "sh", *versions], check=True, capture_output=True, text=True, timeout=TIME_LIMIT
    )
    assert done.stderr == ""
    assert [compare(*pair) for pair in product(versions, repeat=2)] == list(map(int, done.stdout.split()))


@pytest.mark.parametrize(
    "pair",
    ["1.9 1.10", "1~rc1 1", "9 1:1", "1.2-9 1.2.1-1", "1-9 1-9+deb12u1", "1.1-2 1.1a-1", "1-2.el9 1-2.el9_1",
     "1.0-9 1.0-1-1", "1.1-1 1.01-2"],
)  # fmt: skip
def test_the_second_version_is_newer(pair: str) -> None:
    old, new = pair.split()
    assert is_newer(new, old)
    assert not is_newer(old, new)
