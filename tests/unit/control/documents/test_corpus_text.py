"""Passages, words and slugs."""

import re

import pytest

from nanny_ops.control.documents.corpus_text import CHUNK, parse, slug, snippet


def test_a_comment_in_a_code_block_is_no_heading() -> None:
    parsed = parse("# Ceph\n## Disks\n### Replace\n```sh\n# drain it\n```\n## Check\nceph -s")
    assert parsed.title == "Ceph"
    assert [chunk.heading_words for chunk in parsed.chunks] == ["ceph disks replace", "ceph check"]


def test_long_sections_overlap_and_lose_no_word() -> None:
    words = [f"w{number}" for number in range(2000)]
    chunks = [chunk.text for chunk in parse(" ".join(words)).chunks]
    assert max(map(len, chunks)) <= CHUNK
    assert {word for chunk in chunks for word in chunk.split()} == set(words)
    assert chunks[1][:150] in chunks[0]


def test_the_snippet_shows_the_match() -> None:
    assert "fenced node" in snippet("filler " * 100 + "fenced node " + "filler " * 50, ["fencing"])


@pytest.mark.parametrize("name", ["x'; DROP TABLE teams", "Заметки", "a" * 200, "Größe"])
def test_slugs_are_short_plain_and_distinct(name: str) -> None:
    assert re.fullmatch("[a-z0-9_]{1,64}", slug(name))
    assert slug(name) != slug(f"{name}b")
