"""The routes of the console that are pages."""

import re
from urllib.parse import urlsplit

from tests.support.routers import CONSOLE_ROUTES

NO_PAGE = r"\.(csv|json)$|/(live|static/.*|sign-in.*|{path:path})$"
PAGES = [route for route in CONSOLE_ROUTES if "GET" in route.methods and not re.search(NO_PAGE, route.path)]


def route_of(url: str) -> str:
    """Return the pattern of a page's address; empty for anything else."""
    return next((route.path for route in PAGES if route.path_regex.match(urlsplit(url).path)), "")
