"""Alternative spellings of a request's path: the version prefix, a trailing slash, ids in upper case."""

import re

#: Version of the operator API, in the header X-API-Version and as an optional prefix of every path.
API_VERSION, VERSION_PREFIX = "2.0.0", "/apex-v1"
#: Paths of the chat and operator APIs.
OPERATOR_PATHS = re.compile(
    r"/api/(?:threads|supply-catalog|corpus|references|generation|synthetic|llm-cache|messages|sessions|events|tools"
    r"|config|health|ws|auth/(?:config|ticket|callback|dev_login)"
    r"|agent/(?:stream|message|run_agent|thread|[^/]+/(?:status|state|approve|cancel)))(?:/|$)|/ws/?$"
)
#: An id such as ``patch-<UUID>``; UUIDs are read in either case.
_ID = re.compile(r"/[a-z]+-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}(?=/|$)", re.IGNORECASE | re.ASCII)


def canonical(path: str) -> str:
    """Return a path as the routes declare it. A redirect would not do: some clients drop the body or the token."""
    if path.startswith(VERSION_PREFIX + "/"):
        path = path.removeprefix(VERSION_PREFIX)
    if OPERATOR_PATHS.match(path):  # clients choose the ids of chats and runs, so their case is kept
        return path.removesuffix("/")
    return path if path.islower() else _ID.sub(lambda found: found[0].lower(), path)
