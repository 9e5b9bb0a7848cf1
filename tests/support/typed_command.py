"""A line of ``nanny-ops`` as an admin types it, run in this process."""

import shlex

from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.main import app


def typed(line: str, answer: str = "") -> Result:
    """Run a command; ``answer`` is its input."""
    return CliRunner().invoke(app, shlex.split(line), prog_name="nanny-ops", input=answer)


def said(line: str) -> str:
    """Run a command that must succeed, and return its output as one line."""
    done = typed(line)
    assert done.exit_code == 0, (line, done.output, done.exception)
    return " ".join(done.output.split())
