"""The manual as pages of the console, so that it matches the installed version and needs no internet."""

import asyncio
import posixpath
import re
from collections import Counter
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING

from fastapi import Response
from markupsafe import Markup

import nanny_ops
from nanny_ops.control.console import directory
from nanny_ops.control.console.moved_pages import MOVED
from nanny_ops.control.console.navigation import manual_url
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.errors import NotFound

if TYPE_CHECKING:
    from markdown_it.token import Token

router = make_router("/console/manual")
INDEX = "README.md"
IMAGES = {".webp": "image/webp", ".png": "image/png"}
_TITLE = re.compile(r"^# (.*)", re.MULTILINE)
_COMMENT = re.compile(r"^<!--.*-->$", re.MULTILINE)
#: What scrolls sideways must be reachable with the keyboard.
_SCROLLING = {
    "<table>": '<div class="table" role="group" aria-label="Table" tabindex="0"><table>',
    "</table>": "</table></div>",
    "<pre>": '<pre tabindex="0">',
}


@cache
def files() -> dict[str, Path]:
    """Return the pages and images by their path in the manual, which is in the package, or beside it in a checkout."""
    package = Path(nanny_ops.__file__).parent
    folder = package / "manual" if (package / "manual").is_dir() else package.parent / "docs"
    found = sorted(path for path in folder.rglob("*") if path.suffix in (".md", *IMAGES))
    return {path.relative_to(folder).as_posix(): path for path in found}


@cache
def titles() -> dict[str, str]:
    """Return the title of each page by its file."""
    texts = {name: path.read_text("utf-8") for name, path in files().items() if path.suffix == ".md"}
    return {
        name: found[1] if (found := re.search("^# (.*)", text, re.MULTILINE)) else name for name, text in texts.items()
    }


@cache
def to_html(name: str) -> Markup:
    """Return a page without its title, with the anchors that GitHub gives to its headings."""
    from markdown_it import MarkdownIt  # only for those who read the manual here

    parser = MarkdownIt("js-default")
    tokens = parser.parse(_COMMENT.sub("", files()[name].read_text("utf-8")))
    seen: Counter[str] = Counter()
    for token, content in pairwise(tokens):
        token.attrs.pop("style", None)  # the Content-Security-Policy forbids it
        if token.type == "heading_open":
            text = "".join(part.content for part in content.children or () if part.type in ("text", "code_inline"))
            anchor = re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-")
            token.attrs["id"] = f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor
            seen[anchor] += 1
        _resolve_links(content.children or [], posixpath.dirname(name))
    body = tokens[3:] if tokens and tokens[0].tag == "h1" else tokens
    html: str = parser.renderer.render(body, parser.options, {})
    for plain, scrolling in _SCROLLING.items():
        html = html.replace(plain, scrolling)
    return Markup(html)  # noqa: S704  the parser escapes all text


def _resolve_links(tokens: "list[Token]", folder: str) -> None:
    """Point relative links to the console; a link to a file of the source, which is not served, becomes text."""
    is_served = True
    for token in tokens:
        if token.type in ("link_open", "image"):
            attribute = "src" if token.type == "image" else "href"
            path, mark, anchor = str(token.attrs[attribute]).partition("#")
            target = posixpath.normpath(posixpath.join(folder, path))
            is_served = target in files() or not path or ":" in path
            if target in files():
                token.attrs[attribute] = manual_url(target.removesuffix(".md") + mark + anchor)
        if token.type in ("link_open", "link_close") and not is_served:
            token.hidden = True


@router.get("")
@directory.page("Manual", "README", also="help documentation")
async def show_contents(visit: AsVisit) -> Response:
    """Show the table of contents."""
    return await show_manual(visit, INDEX)


@router.get("/{name:path}")
@directory.page("Page of the manual", "README")
async def show_manual(visit: AsVisit, name: str) -> Response:
    """Show a page of the manual, or serve one of its images."""
    if moved := MOVED.get(name.removesuffix(".md")):
        return visit.redirect(manual_url(moved))
    found = files().get(name) or files().get(name := f"{name}.md")
    if found is None:
        raise NotFound("The manual has no such page. Use the search, or choose Manual at the top.")
    if found.suffix in IMAGES:
        return Response(found.read_bytes(), media_type=IMAGES[found.suffix])
    text = await asyncio.to_thread(to_html, name)  # a page of the reference takes half a second
    return visit.render("manual.html", title=titles()[name], text=text)
