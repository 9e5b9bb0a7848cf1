"""What each route of the console is to a person: the command palette and the links to the manual read it.

A route is declared below its ``@router`` line, with :func:`page` or :func:`action`.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from nanny_ops.control.accounts.principal import Role

F = TypeVar("F", bound=Callable[..., Any])


@dataclass(frozen=True)
class Listing:
    """A page or an action, and the role that a person needs in some team to be offered it."""

    label: str
    role: Role
    #: Other words by which it is found.
    also: str
    #: Of a page: its page of the manual, such as ``patching#holds``.
    manual: str = ""
    #: Of an action: the page that has its form, or the list in which its object is chosen.
    at: str = ""


LISTINGS: dict[Callable[..., Any], Listing] = {}


def page(label: str, manual: str, *, role: Role = "viewer", also: str = "") -> Callable[[F], F]:
    """Declare a page. One whose address has an ID is not offered by its label, but reached from its list."""
    return _declare(Listing(label, role, also, manual=manual))


def action(label: str, at: str, *, role: Role = "operator", also: str = "") -> Callable[[F], F]:
    """Declare what a form or a download does, such as ``Add a user``."""
    return _declare(Listing(label, role, also, at=at))


def _declare(listing: Listing) -> Callable[[F], F]:
    def declare(endpoint: F) -> F:
        LISTINGS[endpoint] = listing
        return endpoint

    return declare
