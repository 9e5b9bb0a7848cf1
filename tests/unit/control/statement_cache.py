"""Compiled SQL that outlives a test: SQLAlchemy keeps it for one engine, and each test has new ones."""

from typing import Any

from sqlalchemy import Engine, create_engine


class _SharedCache(dict[Any, Any]):
    """Has the name of the dialect in its keys where SQLAlchemy has the dialect of one engine."""

    def get(self, key: Any, default: Any = None) -> Any:
        return super().get((key[0].name, *key[1:]), default)

    def __setitem__(self, key: Any, compiled: Any) -> None:
        super().__setitem__((key[0].name, *key[1:]), compiled)


_CACHE = _SharedCache()


def create_sharing_engine(url: str, **options: Any) -> Engine:
    """Return an engine that shares compiled statements with all others made here; their options must not differ."""
    return create_engine(url, execution_options={"compiled_cache": _CACHE}, **options)
