"""A report on the terminal."""

import typer

from nanny_ops.protocol.report import WorkReport, as_text


def show_report(found: WorkReport, url: str, *, full: bool = False) -> None:
    """Print a report, with links to the control plane at ``url``."""
    text = as_text(found.sections if full else found.in_brief(), url.rstrip("/"))
    typer.echo("\n\n".join(filter(None, [f"{found.title}\n{found.lead}", text])))
