"""Lazy imports, so that a command loads only what it uses."""

import importlib
from typing import Any


class LazyModule:
    """A module that is imported on first attribute access."""

    def __init__(self, name: str) -> None:
        """Store the module's full name."""
        self._name = name

    def __getattr__(self, attribute: str) -> Any:
        """Return the module's attribute. Raises AttributeError."""
        return getattr(importlib.import_module(self._name), attribute)
