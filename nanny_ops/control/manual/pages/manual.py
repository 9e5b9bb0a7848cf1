"""The manual as pages of the console, so that it matches the installed version and needs no internet."""

import asyncio
from typing import TYPE_CHECKING

from fastapi import Response
from markupsafe import Markup

from nanny_ops.control.console import directory
from nanny_ops.control.console.navigation import manual_url
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.manual import content
from nanny_ops.control.manual.pages import tables
from nanny_ops.errors import NotFound

if TYPE_CHECKING:
    from markdown_it.token import Token

router = make_router("/console/manual")
#: What scrolls sideways must be reachable with the keyboard.
_SCROLLING = {
    "<table>": '<div class="table" role="group" aria-label="Table" tabindex="0"><table>',
    "</table>": "</table></div>",
    "<pre>": '<pre tabindex="0">',
}


_rendered: dict[str, Markup] = {}


def to_html(name: str, openapi: tables.OpenApi) -> Markup:
    """Return a page without its title; it is rendered once in a process."""
    if name not in _rendered:
        _rendered[name] = _render(name, tables.whole_page(name, openapi))
    return _rendered[name]


def _render(name: str, text: str) -> Markup:
    parser, tokens = content.parser(), content.parse(text)
    for token in tokens:
        token.attrs.pop("style", None)  # the Content-Security-Policy forbids it
        _resolve_links(token.children or [], name)
    body = tokens[3:] if tokens and tokens[0].tag == "h1" else tokens
    html: str = parser.renderer.render(body, parser.options, {})
    for plain, scrolling in _SCROLLING.items():
        html = html.replace(plain, scrolling)
    return Markup(html)  # noqa: S704  the parser escapes all text


def _resolve_links(tokens: "list[Token]", page: str) -> None:
    """Point relative links to the console; a link to a file of the source, which is not served, becomes text."""
    is_served = True
    for token in tokens:
        if token.type in ("link_open", "image"):
            attribute = "src" if token.type == "image" else "href"
            path, mark, anchor = str(token.attrs[attribute]).partition("#")
            target = content.link_target(page, path)
            is_served = target is not None or not path or ":" in path
            if target:
                token.attrs[attribute] = manual_url(target.removesuffix(".md") + mark + anchor)
        if token.type in ("link_open", "link_close") and not is_served:
            token.hidden = True


@router.get("")
@directory.page("Manual", "README", also="help documentation")
async def show_contents(visit: AsVisit) -> Response:
    """Show the table of contents."""
    return await show_manual(visit, content.INDEX)


@router.get("/{name:path}")
@directory.page("Page of the manual", "README")
async def show_manual(visit: AsVisit, name: str) -> Response:
    """Show a page of the manual, or serve one of its images."""
    found = content.files().get(name) or content.files().get(name := f"{name}.md")
    if found is None:
        raise NotFound("The manual has no such page. Use the search, or choose Manual at the top.")
    if found.suffix in content.IMAGES:
        return Response(found.read_bytes(), media_type=content.IMAGES[found.suffix])
    text = await asyncio.to_thread(to_html, name, visit.request.app.openapi)  # generated tables take some seconds
    return visit.render("manual.html", title=content.titles()[name], text=text)
