"""Values come to a command as Typer would give them, with its errors."""

from pathlib import Path
from typing import Annotated, Any

import pytest
import typer
import typer.main

from nanny_ops.cli.operator.support.command_group import Noun


def made(app: typer.Typer, seen: list[Any]) -> Any:

    @app.command()
    def act(
        name: str,
        more: Annotated[list[str] | None, typer.Option("--more")] = None,
        count: Annotated[int, typer.Option("--count", min=1, max=9)] = 3,
        every: Annotated[float, typer.Option("--every")] = 0.5,
        file: Annotated[Path | None, typer.Option("--file")] = None,
        flag: Annotated[bool, typer.Option("--flag")] = False,
    ) -> None:
        seen.append((name, more, count, every, file, flag))

    return typer.main.get_command(app)


CALLS = [
    ["a"],
    ["a", "--more", "x", "--more", "y", "--flag"],
    ["a", "--count", "007", "--every", "2"],
    ["a", "--file", "/tmp/x"],
    ["a", "--count", "0"],
    ["a", "--count", "1.5"],
    ["a", "--every", "x"],
]


@pytest.mark.parametrize("arguments", CALLS)
def test_parsed_values_match_those_of_typer(arguments: list[str]) -> None:
    ours, typers = list[Any](), list[Any]()
    codes = []
    for command in (made(Noun(), ours), made(typer.Typer(add_completion=False), typers)):
        try:
            command.main(arguments, prog_name="act", standalone_mode=False)
            codes.append("")
        except Exception as error:  # noqa: BLE001  the same error of both is what counts
            codes.append(f"{type(error).__name__} {error}")
    assert codes[0] == codes[1]
    assert ours == typers
    assert [[type(one) for one in row] for row in ours] == [[type(one) for one in row] for row in typers]


def test_a_missing_argument_is_a_usage_error_in_both() -> None:
    """Only the text differs, which has a hint."""
    for app in (Noun(), typer.Typer(add_completion=False)):
        with pytest.raises(SystemExit) as ended:
            made(app, []).main([], prog_name="act")
        assert ended.value.code == 2
