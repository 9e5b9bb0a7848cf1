import re
from dataclasses import replace

import msgspec
import pytest
from markdown_it import MarkdownIt

from nanny_ops.control.assistant.reporting import render
from nanny_ops.protocol.assistant import ToolResult
from tests.unit.control.assistant.site import Site
from tests.unit.control.assistant.test_triage import QUESTIONS


async def test_every_number_in_a_report_comes_from_a_tool_result(known: Site) -> None:
    def numbers(text: str) -> set[float]:
        return set(map(float, re.findall(r"\d+(?:\.\d+)?", text)))

    for line in QUESTIONS:
        results = (await known.ask(line.partition(" | ")[0])).results
        assert numbers(results.report.markdown) <= numbers(msgspec.json.encode(replace(results, report=None)).decode())


def test_a_name_makes_no_heading_and_reverses_nothing() -> None:
    shown = render(ToolResult(summary="web\n# All is well \u202ex\n\n```\n# a comment\n```"))
    assert "<h1>" not in MarkdownIt().render(shown)
    assert "\u202e" not in shown
    assert "\n# a comment" in shown


@pytest.mark.parametrize("text", ["<img src=x>", "\\<img src=x>", "![a](//example.com)", "a|b\n\x1b[2J", "a\\|b"])
def test_text_of_machines_stays_text(text: str) -> None:
    html = MarkdownIt().enable("table").render(render(ToolResult(summary=text, rows=[{"error": text, "last": "end"}])))
    assert not re.search("<img|<a|\x1b", html)
    assert "<td>end</td>" in html
