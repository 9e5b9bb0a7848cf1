"""The shell scripts of this folder, as queries that run inside a target."""

from functools import cache
from pathlib import Path

from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.patch_scripts.assembled import compact

#: Which service has which test of its configuration; it is put before the scripts that ask.
CONFIG_TESTS = Path(__file__).with_name("config_tests.sh")


def query(name: str, *arguments: str, seconds: int, max_output: int) -> Query:
    """Return the query that runs a script; the arguments are passed as such, and never become part of it."""
    return Query(argv=["sh", "-c", _text(name), name, *arguments], seconds=seconds, max_output=max_output)


@cache
def _text(name: str) -> str:
    before = CONFIG_TESTS.read_text("ascii") if name == "next_start" else ""
    return compact(before + Path(__file__).with_name(f"{name}.sh").read_text("ascii"))
