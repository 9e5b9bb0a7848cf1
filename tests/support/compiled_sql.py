"""One cache of compiled SQL for all engines of a process.

Each test has new engines, so that no connection or listener outlives it. With a cache of its own, each engine would
compile every statement again.
"""

from typing import Any

from sqlalchemy import Compiled, Engine

from nanny_ops.control.db import engine


class SharedCache:
    """A ``compiled_cache`` of SQLAlchemy, whose keys begin with an engine's own dialect; only its name counts here."""

    def __init__(self) -> None:
        self._compiled: dict[tuple[Any, ...], Compiled] = {}

    def get(self, key: tuple[Any, ...]) -> Compiled | None:
        dialect, *statement = key
        return self._compiled.get((dialect.name, *statement))

    def __setitem__(self, key: tuple[Any, ...], compiled: Compiled) -> None:
        dialect, *statement = key
        self._compiled[dialect.name, *statement] = compiled


_CACHE = SharedCache()


def make_engine(url: str, **options: Any) -> Engine:
    """Return the product's engine with the shared cache."""
    made = engine.make_engine(url, **options)
    made.update_execution_options(compiled_cache=_CACHE)
    return made
