"""Wakes listeners after a commit that logged events; they read the event log themselves."""

import asyncio
import threading
from collections.abc import Callable


class Bus:
    """In-process bus: any thread wakes, listeners of one event loop are called there."""

    def __init__(self) -> None:
        """Start without listeners."""
        self._listeners: dict[Callable[[], None], asyncio.AbstractEventLoop] = {}
        self._lock = threading.Lock()

    def listen(self, listener: Callable[[], None]) -> Callable[[], None]:
        """Call ``listener`` in this loop after each commit that logged events; return a function that unsubscribes."""
        with self._lock:
            self._listeners[listener] = asyncio.get_running_loop()
        return lambda: self._remove_listener(listener)

    def wake(self) -> None:
        """Call all listeners; safe from any thread."""
        with self._lock:
            listeners = list(self._listeners.items())
        for listener, loop in listeners:
            if not loop.is_closed():
                loop.call_soon_threadsafe(listener)

    def _remove_listener(self, listener: Callable[[], None]) -> None:
        with self._lock:
            self._listeners.pop(listener, None)
