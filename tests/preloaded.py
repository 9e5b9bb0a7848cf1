"""Imported once by the process from which :mod:`tests.forked_program` forks."""

import gc
from importlib import import_module

PROGRAMS = ("nanny_ops.cli.operator", "nanny_ops.cli.serve", "nanny_ops.cli.node", "tests.routers")
#: What the programs import only when they need it.
LATE = ("uvloop", "uvicorn.protocols.http.httptools_impl", "sqlalchemy.dialects.sqlite", "httpcore", "psycopg")

gc.disable()
for name in (*PROGRAMS, *LATE):
    import_module(name)
gc.freeze()  # a collection in a fork would copy every page
gc.enable()
