"""Put the simulation in the place of the product's clock, randomness, programs and network.

The product takes these as arguments whose defaults are the real ones, but not along every path, and the paths differ
between releases. So each real one is replaced wherever a module of the product holds it: as a global name, or as the
default of a function. No night can therefore start a program or open a connection.
"""

import importlib
import pkgutil
import random
import secrets
import shutil
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from types import FunctionType, ModuleType
from typing import Any

from nanny_ops.control.notifications import sender
from nanny_ops.machine import run
from nanny_ops.machine.launch import fork_client, launcher
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox import transport
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.system import boot_marker
from nanny_ops.protocol.text import clock

#: The functions that a night answers, by the name under which it does.
REAL: dict[str, Any] = {
    "monotonic": time.monotonic,
    "time": time.time,
    "sleep": time.sleep,
    "now": clock.now,
    "random": random.random,
    "uniform": random.uniform,
    "uuid4": uuid.uuid4,
    "token_hex": secrets.token_hex,
    "which": shutil.which,
    "run": run.run,
    "run_to_files": run.run_to_files,
    "launch": fork_client.launch,
    "start_detached": launcher.start_detached,
    "mark": boot_marker.mark,
    "connect": access.connect,
    "gather": transport.gather,
    "send": sender.send,
    "create_connection": socket.create_connection,
    "socket": socket.socket,
    "Popen": subprocess.Popen,
}
#: Packages whose modules the product imports only when it needs them; they must be there before they are searched.
_LATE = (
    *(f"machine.{name}" for name in ("jobs", "procedure", "proxmox")),
    *(f"control.{name}" for name in ("patching", "rollouts", "agent_updates", "holds", "reboots", "snapshots")),
)

_answers: dict[str, Callable[..., Any]] = {}
#: For each module that was searched, the functions that swap what it holds.
_places: dict[str, list[Callable[[dict[int, Any]], None]]] = {}


class _Module:
    """A module of the standard library, with stand-ins for some of its functions."""

    def __init__(self, module: ModuleType, functions: dict[int, Any]) -> None:
        for name, value in vars(module).items():
            setattr(self, name, functions.get(id(value), value))


@contextmanager
def replaced(answers: dict[str, Callable[..., Any]]) -> Iterator[None]:
    """Let the product call ``answers``, which has a function for each name of :data:`REAL`."""
    forth, back = _swaps()
    _answers.update(answers)
    _swap(forth)
    try:
        yield
    finally:
        _swap(back)
        _answers.clear()


def _answer(name: str, /, *arguments: Any, **named: Any) -> Any:
    return _answers[name](*arguments, **named)


@cache
def _swaps() -> tuple[dict[int, Any], dict[int, Any]]:
    """Return the stand-ins by the ``id`` of what they replace, and the reverse."""
    for name in _LATE:
        package = importlib.import_module(f"nanny_ops.{name}")
        for found in pkgutil.iter_modules(package.__path__, f"{package.__name__}."):
            importlib.import_module(found.name)
    pairs: list[tuple[Any, Any]] = [(real, partial(_answer, name)) for name, real in REAL.items()]
    functions = {id(real): stand_in for real, stand_in in pairs}
    pairs += [
        (module, _Module(module, functions)) for module in (time, random, uuid, secrets, shutil, socket, subprocess)
    ]
    return {id(real): stand_in for real, stand_in in pairs}, {id(stand_in): real for real, stand_in in pairs}


def _swap(swaps: dict[int, Any]) -> None:
    for name, module in list(sys.modules.items()):
        if name.startswith("nanny_ops.") and name not in _places:
            _places[name] = list(_search(module))
    for places in _places.values():
        for place in places:
            place(swaps)


def _search(module: ModuleType) -> Iterator[Callable[[dict[int, Any]], None]]:
    forth, back = _swaps()
    known = forth.keys() | back.keys()
    for name, value in list(vars(module).items()):
        if id(value) in known:
            yield partial(_swap_name, vars(module), name)
        if isinstance(value, Pace):
            yield from (partial(_swap_name, vars(value), field) for field in vars(value))
        members = vars(value).values() if isinstance(value, type) else [value]
        for function in members:
            if isinstance(function, FunctionType) and getattr(value, "__module__", "") == module.__name__:
                defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
                if not known.isdisjoint(map(id, defaults)):
                    yield partial(_swap_defaults, function)


def _swap_name(names: dict[str, Any], name: str, swaps: dict[int, Any]) -> None:
    names[name] = swaps.get(id(names[name]), names[name])


def _swap_defaults(function: FunctionType, swaps: dict[int, Any]) -> None:
    if function.__defaults__:
        function.__defaults__ = tuple(swaps.get(id(value), value) for value in function.__defaults__)
    for name in function.__kwdefaults__ or ():
        _swap_name(function.__kwdefaults__, name, swaps)
