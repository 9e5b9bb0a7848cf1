"""Imported once by the process from which :mod:`tests.support.forked_program` forks."""

import gc
import secrets
from importlib import import_module

from argon2 import PasswordHasher
from argon2.profiles import CHEAPEST

PROGRAMS = (
    "nanny_ops.cli.operator.main",
    "nanny_ops.cli.operator.server.serve",
    "nanny_ops.cli.node.main",
    "tests.support.routers",
)
#: What the programs import only when they need it.
LATE = (
    *("uvloop", "uvicorn.protocols.http.httptools_impl", "httpcore", "anyio.streams.tls", "anyio._core._sockets"),
    *("sqlalchemy.dialects.sqlite", "sqlalchemy.dialects.postgresql", "psycopg"),
)

gc.disable()
for name in (*PROGRAMS, *LATE):
    import_module(name)
# At their real cost, each new account and each sign-in with an unknown name takes a fifth of a second.
user = import_module("nanny_ops.control.accounts.users")
user._hasher = PasswordHasher.from_parameters(CHEAPEST)
user._NOBODY = user._hasher.hash(secrets.token_hex())
gc.freeze()  # a collection in a fork would copy every page
gc.enable()
