"""A module is loaded when something is taken from it, not before."""

import sys

import pytest

from nanny_ops.client.lazy_module import LazyModule


def test_it_is_loaded_by_its_first_use() -> None:
    sys.modules.pop("colorsys", None)
    late = LazyModule("colorsys")
    assert "colorsys" not in sys.modules
    assert late.rgb_to_hsv(0, 0, 0) == (0.0, 0.0, 0)
    assert "colorsys" in sys.modules
    with pytest.raises(AttributeError):
        _ = late.nothing
