"""Entry points of the installed programs; if a library is missing, they say what to install."""

import importlib
import sys

from nanny_ops.cli.closed_pipe import quiet_end
from nanny_ops.cli.missing_extra import advice


def operator() -> None:
    """Run ``nanny-ops``."""
    _run("nanny-ops", "nanny_ops.cli.operator.main", "cli")


def node() -> None:
    """Run ``nanny-agent``."""
    _run("nanny-agent", "nanny_ops.cli.node.main", "agent")


def helper() -> None:
    """Run ``nanny-agent-helper``."""
    _run("nanny-agent-helper", "nanny_ops.helper.app", "agent")


def _run(program: str, module: str, extra: str) -> None:
    try:
        main = importlib.import_module(module).main
    except ModuleNotFoundError as error:
        sys.stderr.write(f"{program}: This {advice(error, extra)}\n")
        sys.exit(2)
    with quiet_end():
        sys.exit(main())
