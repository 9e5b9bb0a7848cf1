"""The page that follows a patch through the code names only files and functions that exist."""

import re

import pytest

from tests.support.tree import ROOT

PAGE = (ROOT / "docs/development/patch-path.md").read_text()


@pytest.mark.parametrize("path", sorted(set(re.findall(r"`([\w/]+/[\w.]+)`", PAGE))))
def test_a_named_file_exists(path: str) -> None:
    assert (ROOT / path).exists() or (ROOT / "nanny_ops" / path).exists()


@pytest.mark.parametrize(("name", "path"), sorted(set(re.findall(r"`(?:\w+\.)?(\w+)` in\s+`([\w/]+\.py)`", PAGE))))
def test_a_named_function_is_in_its_file(name: str, path: str) -> None:
    assert re.search(rf"def {name}\(|^{name}\b", (ROOT / "nanny_ops" / path).read_text(), re.MULTILINE)
