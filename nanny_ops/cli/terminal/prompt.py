"""Prompts: answered on the terminal or from standard input; an error if there is no input."""

import typer

from nanny_ops.errors import SettingsError


def confirm(question: str, alternative: str = "--yes", *, default: bool = False) -> bool:
    """Ask for yes or no. Raises SettingsError if there is no input, naming the option to give."""
    try:
        return typer.confirm(question, default=default, err=True)
    except typer.Abort as error:
        raise _unanswered(error, alternative) from None


def ask(question: str, alternative: str, *, hidden: bool = False) -> str:
    """Ask for a text. Raises SettingsError if there is no input, naming the option to give."""
    try:
        answer: str = typer.prompt(question, hide_input=hidden, err=True)
    except typer.Abort as error:
        raise _unanswered(error, alternative) from None
    return answer


def _unanswered(error: typer.Abort, alternative: str) -> Exception:
    """Return the same error for Ctrl-C, and another one for the end of standard input."""
    if isinstance(error.__context__, KeyboardInterrupt):
        return typer.Exit(130)
    return SettingsError(f"No input to read an answer from; give {alternative}.")
