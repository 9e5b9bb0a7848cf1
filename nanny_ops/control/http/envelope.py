"""Pagination in the operator API: a bare array, or with ``?envelope=true`` an object with the total."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Generic, TypeVar

from fastapi import Depends, Query, Request, Response
from pydantic import BaseModel, ConfigDict

from nanny_ops.control.http.page import Page

T = TypeVar("T")


class Pagination(BaseModel):
    """The position of a page; ``total`` counts the rows of all pages."""

    total: int
    limit: int
    offset: int
    has_more: bool


class Envelope(BaseModel, Generic[T]):
    """A page with its position."""

    model_config = ConfigDict(defer_build=True)  # for the reason of protocol.answer.BUILT_ON_USE

    data: list[T]
    pagination: Pagination


@dataclass(frozen=True)
class Slice:
    """The requested rows and response format."""

    request: Request
    response: Response
    limit: int
    offset: int
    envelope: bool

    def of(self, items: Sequence[T], total: int) -> list[T] | Envelope[T]:
        """Return the body, and set the headers X-Total-Count and Link."""
        rows = Page(self.request, self.response, self.limit, self.offset).of(items, total).items
        if not self.envelope:
            return rows
        position = Pagination(
            total=total, limit=self.limit, offset=self.offset, has_more=self.offset + self.limit < total
        )
        return Envelope(data=rows, pagination=position)


def slice_dependency(default: int = 20, maximum: int = 100) -> Any:
    """Return the dependency for a list with this default and maximum ``limit``."""

    async def read(
        request: Request,
        response: Response,
        *,
        limit: Annotated[int, Query(ge=1, le=maximum, description="Rows per page.")] = default,
        offset: Annotated[int, Query(ge=0, le=2**31, description="Rows to skip.")] = 0,
        skip: Annotated[int, Query(ge=0, le=2**31, description="Another name for offset.")] = 0,
        envelope: Annotated[bool, Query(description="Answer with data and pagination.")] = False,
    ) -> Slice:
        return Slice(request, response, limit, offset if "offset" in request.query_params else skip, envelope)

    return Depends(read)
