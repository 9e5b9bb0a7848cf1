"""Markdown of the assistant as HTML. Answers quote machines and models, so HTML, links and images stay text."""

from functools import lru_cache

from markdown_it import MarkdownIt
from markupsafe import Markup

_PARSER = MarkdownIt("js-default").disable(["link", "image", "autolink", "reference"])
_TABLE = '<div class="table" role="group" aria-label="Table" tabindex="0"><table>'


@lru_cache(maxsize=128)  # a live page renders the same answers after each event
def to_html(text: str) -> Markup:
    """Return HTML that fits below a heading of the second level and needs no inline style."""
    tokens = _PARSER.parse(text)
    for token in tokens:
        if token.type.startswith("heading_"):
            token.tag = "h3"
        if token.attrs.pop("style", "") == "text-align:right":
            token.attrs["class"] = "right"
    html: str = _PARSER.renderer.render(tokens, _PARSER.options, {})
    return Markup(html.replace("<table>", _TABLE).replace("</table>", "</table></div>"))  # noqa: S704  text is escaped
