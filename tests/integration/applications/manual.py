"""The recipes of the manual."""

import re
from pathlib import Path


def blocks(page: str, heading: str) -> list[str]:
    """Return the code blocks of a section."""
    text = (Path(__file__).parents[3] / "docs" / page).read_text()
    section = text.split(f"\n## {heading}\n")[1].partition("\n## ")[0]
    return re.findall(r"^```\w+\n(.*?)^```", section, re.DOTALL | re.MULTILINE)
