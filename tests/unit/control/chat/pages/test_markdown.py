"""Markdown as HTML."""

import pytest

from nanny_ops.control.chat.pages.markdown import to_html


@pytest.mark.parametrize(
    "text", ["<table><script>", "![x](/a.png)", "[x](javascript:x)", "<https://example.com>", "[x]: /a"]
)
def test_html_links_and_images_stay_text(text: str) -> None:
    html = to_html(text)
    assert (html.count("<"), html.striptags()) == (2, text)


def test_tables_need_no_inline_style() -> None:
    html = to_html("# Title\n\n| a |\n|--:|\n| 1 |")
    assert "<h3>Title</h3>" in html
    assert '<td class="right">1</td>' in html
    assert "style" not in html
