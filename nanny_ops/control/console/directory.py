"""What each route of the console is to a person: the command palette and the links to the manual read it.

A route is declared below its ``@router`` line, with :func:`page` or :func:`action`.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar
from urllib.parse import urlsplit

from fastapi.routing import iter_route_contexts
from starlette.routing import BaseRoute

from nanny_ops.control.accounts.principal import Role

F = TypeVar("F", bound=Callable[..., Any])


@dataclass(frozen=True)
class Listing:
    """A page or an action, and the role that a person needs in some team to be offered it."""

    label: str
    role: Role
    #: Other words by which it is found.
    also: str
    #: Of a page: its page of the manual, such as ``patching#hold-a-package``.
    manual: str = ""
    #: Of an action: the page that has its form, or the list in which its object is chosen.
    at: str = ""

    @property
    def page(self) -> str:
        """Return the path of an action's page, without query and fragment."""
        return urlsplit(self.at).path

    def matches(self, text: str) -> bool:
        """Return whether all words of a text in lower case occur in its label or its other words."""
        return all(word in f"{self.label} {self.also}".casefold() for word in text.split())


LISTINGS: dict[Callable[..., Any], Listing] = {}


def page(label: str, manual: str, *, role: Role = "viewer", also: str = "") -> Callable[[F], F]:
    """Declare a page. One whose address has an ID is not offered by its label, but reached from its list."""
    return _declare(Listing(label, role, also, manual=manual))


def action(label: str, at: str, *, role: Role = "operator", also: str = "") -> Callable[[F], F]:
    """Declare what a form or a download does, such as ``Add a user``."""
    return _declare(Listing(label, role, also, at=at))


def pages(routes: Sequence[BaseRoute]) -> dict[str, Listing]:
    """Return the declared pages by the pattern of their address."""
    declared = ((route.path, LISTINGS.get(route.endpoint)) for route in iter_route_contexts(routes) if route.endpoint)
    return {path: listing for path, listing in declared if path and listing and listing.manual}


def manual_of(endpoint: Callable[..., Any], routes: Sequence[BaseRoute]) -> str:
    """Return the page of the manual for what a route shows; the answer to a form has that of the form's page."""
    listing = LISTINGS.get(endpoint)
    if listing and not listing.manual:
        listing = pages(routes).get(listing.page)
    return listing.manual if listing else "README"


def _declare(listing: Listing) -> Callable[[F], F]:
    def declare(endpoint: F) -> F:
        LISTINGS[endpoint] = listing
        return endpoint

    return declare
