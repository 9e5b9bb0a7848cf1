"""Refuse a mistyped filter on the routes whose rows are evidence for an auditor.

Other lists ignore unknown parameters, since the command line sends ``id`` to each list in which it completes an ID.
"""

from collections.abc import Iterator

from fastapi import Depends, Request
from fastapi.dependencies.models import Dependant

from nanny_ops.errors import ValidationFailed


async def _check(request: Request) -> None:
    known = sorted(set(_parameters(request.scope["route"].dependant)))
    if unknown := sorted(request.query_params.keys() - known):
        name, advice = unknown[0][:64], f"use {', '.join(known)}" if known else "this route has none"
        raise ValidationFailed(f"There is no parameter {name!r}; {advice}.", field=name)


def _parameters(dependant: Dependant) -> Iterator[str]:
    yield from (one.alias for one in dependant.query_params)
    for inner in dependant.dependencies:
        yield from _parameters(inner)


#: For the ``dependencies`` of a route or a router.
KNOWN_FILTERS = Depends(_check)
