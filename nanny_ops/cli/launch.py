"""Entry points of the installed programs; if a library is missing, they say what to install."""

import gc
import importlib
import sys

from nanny_ops.cli.missing_extra import advice


def operator() -> None:
    """Run ``nanny-ops``."""
    gc.set_threshold(20_000)  # the default slows down imports, and traverses a long list many times while it is built
    _run("nanny-ops", "nanny_ops.cli.operator.main", "cli")


def node() -> None:
    """Run ``nanny-agent``."""
    _run("nanny-agent", "nanny_ops.cli.node.main", "agent")


def helper() -> None:
    """Run ``nanny-agent-helper``."""
    _run("nanny-agent-helper", "nanny_ops.helper.app", "agent")


def _run(program: str, module: str, extra: str) -> None:
    gc.disable()  # what is imported stays, and collecting among it would be a quarter of the start
    try:
        main = importlib.import_module(module).main
    except ModuleNotFoundError as error:
        sys.stderr.write(f"{program}: This {advice(error, extra)}\n")
        sys.exit(2)
    gc.freeze()
    gc.enable()
    try:
        sys.exit(main())
    finally:
        gc.freeze()  # otherwise the exit traverses all modules several times
