"""Answers from a file."""

from pathlib import Path

import pytest

from nanny_ops.control.llm.provider import Prompt
from nanny_ops.control.llm.scripted import ScriptedProvider
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.investigation import ChatMessage


async def test_answers_follow_the_conversation(tmp_path: Path) -> None:
    (tmp_path / "answers").write_text('["prose",\r\n{"a": 1}]', encoding="utf-8-sig")
    provider = ScriptedProvider.read(tmp_path / "answers")
    prompts = [Prompt("", [ChatMessage(role="assistant", content="")] * count) for count in (0, 1, 2, 0)]
    assert [(await provider.complete(prompt)).text for prompt in prompts] == ["prose", '{"a": 1}', '{"a": 1}', "prose"]


def test_an_unusable_file_is_named(tmp_path: Path) -> None:
    for content in ("", "[]", "{}"):
        (tmp_path / "answers").write_text(content)
        with pytest.raises(SettingsError, match="/answers"):
            ScriptedProvider.read(tmp_path / "answers")
