"""Pagination: query parameters, and totals in the body and in headers."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Generic, TypeVar
from urllib.parse import quote, urlencode

from fastapi import Depends, Query, Request, Response
from pydantic import BaseModel, ConfigDict

T = TypeVar("T")
#: The query parameter ``id`` of lists.
IdPrefix = Annotated[
    str, Query(alias="id", max_length=64, description="Only ids with this prefix, with or without the kind")
]
#: Default and maximum rows per page.
DEFAULT_LIMIT, MAX_LIMIT = 50, 500


class Listed(BaseModel, Generic[T]):
    """A page; ``total`` counts the rows of all pages, and so does the header X-Total-Count."""

    model_config = ConfigDict(defer_build=True)  # for the reason of protocol.answer.BUILT_ON_USE

    items: list[T]
    total: int
    limit: int
    offset: int


@dataclass(frozen=True)
class Page:
    """The requested rows."""

    request: Request
    response: Response
    limit: Annotated[int, Query(ge=1, le=MAX_LIMIT, description="Rows per page.")] = DEFAULT_LIMIT
    offset: Annotated[int, Query(ge=0, le=2**31, description="Rows to skip.")] = 0

    def of(self, items: Sequence[T], total: int) -> Listed[T]:
        """Return the response, with the total and links to adjacent pages (RFC 8288) in its headers."""
        self.response.headers["X-Total-Count"] = str(total)
        neighbours = []
        if self.offset + self.limit < total:
            neighbours.append(self._link("next", self.offset + self.limit))
        if self.offset > 0:
            neighbours.append(self._link("prev", max(0, self.offset - self.limit)))
        if neighbours:
            self.response.headers["Link"] = ", ".join(neighbours)
        return Listed(items=list(items), total=total, limit=self.limit, offset=self.offset)

    def _link(self, relation: str, offset: int) -> str:
        # Not request.url: its path is decoded, and a name in it may have any character.
        kept = [item for item in self.request.query_params.multi_items() if item[0] not in {"limit", "offset"}]
        query = urlencode([*kept, ("limit", self.limit), ("offset", offset)])
        return f'<{quote(self.request.scope["path"])}?{query}>; rel="{relation}"'


Paging = Annotated[Page, Depends(Page)]
