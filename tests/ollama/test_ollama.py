"""Investigations with the real Ollama and a very small model: ``./run test ollama``.

The model is too small to diagnose anything, but it has a real tokenizer and chat template. ``./run`` gives these tests
a network namespace of their own, so that Ollama reaches nothing but loopback.
"""

import os
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from pathlib import Path

import httpx
import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.llm.answer import read_object
from nanny_ops.control.llm.context_size import fewest_tokens
from nanny_ops.control.llm.openai import OpenAiProvider
from nanny_ops.control.llm.placeholder import Placeholders
from nanny_ops.control.llm.prompt import build_prompt
from nanny_ops.control.llm.provider import Prompt
from nanny_ops.errors import ModelMisconfigured
from nanny_ops.protocol.investigation import ChatMessage
from tests.support.waiting import until
from tests.unit.control.investigations.site import Site

HOST = "127.0.0.1:11434"
URL = f"http://{HOST}/v1"
#: Each model by the size of its context. Ollama's own default is 4,096; half of it is cut alike, and read sooner.
CONTEXTS = {"narrow": 2048, "wide": 8192}
LOG = [f"Dec 27 02:{minute:02}:11 web nginx[811]: connect() to unix:/run/php/fpm.sock failed" for minute in range(40)]


def answers() -> bool:
    try:
        return httpx.get(f"{URL}/models").is_success
    except httpx.TransportError:
        return False


@pytest.fixture(scope="module", autouse=True)
def ollama(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    home = tmp_path_factory.mktemp("ollama")
    env = {"PATH": os.environ["PATH"], "HOME": str(home), "OLLAMA_HOST": HOST, "OLLAMA_NO_CLOUD": "1"}
    with (
        (home / "log").open("w") as log,
        subprocess.Popen(["ollama", "serve"], env=env, stdout=log, stderr=log) as server,
    ):
        try:
            until(answers, "Ollama")
            source = Path(os.environ["NANNY_TEST_MODEL"]).resolve()
            for name, size in CONTEXTS.items():
                (home / name).write_text(f"FROM {source}\nPARAMETER num_ctx {size}\nPARAMETER num_thread 1\n")
                subprocess.run(["ollama", "create", name, "-f", home / name], env=env, check=True, capture_output=True)
            yield
        finally:
            server.terminate()


def first_prompt() -> Prompt:
    return build_prompt({"question": "The site shows 502", "log": LOG}, [], Placeholders([]), steps_left=0)


async def test_a_whole_request_is_answered_in_the_schema_and_the_size() -> None:
    prompt = first_prompt()
    answer = await OpenAiProvider("wide", URL, answer_tokens=8).complete(prompt)
    assert (answer.completion_tokens, answer.truncated) == (8, True)
    assert "".join(answer.text.split()).startswith('{"response')
    assert CONTEXTS["narrow"] < answer.prompt_tokens < 1.5 * prompt.tokens
    assert fewest_tokens(prompt) < answer.prompt_tokens


async def test_the_schema_is_enforced() -> None:
    word = {"type": "object", "properties": {"word": {"enum": ["seven"]}}, "required": ["word"]}
    prompt = Prompt("Answer in JSON.", [ChatMessage(content="Name a colour.")], schema=word)
    answer = await OpenAiProvider("wide", URL, request_fields={"temperature": 0}, answer_tokens=64).complete(prompt)
    assert read_object(answer.text)["word"] == "seven"


async def test_the_fixed_text_leaves_most_of_the_recommended_context_to_the_evidence() -> None:
    prompt = replace(first_prompt(), messages=[ChatMessage(content="?")])
    assert (await OpenAiProvider("wide", URL, answer_tokens=1).complete(prompt)).prompt_tokens < 3000


async def test_dropped_messages_are_noticed() -> None:
    prompt = first_prompt()
    later = [*prompt.messages, ChatMessage(role="assistant", content="{}"), ChatMessage(content="results: none")]
    with pytest.raises(ModelMisconfigured, match="OLLAMA_CONTEXT_LENGTH"):
        await OpenAiProvider("narrow", URL, answer_tokens=1).complete(replace(prompt, messages=later))


async def test_truncated_context_error_suggests_a_context_length(
    database: Database, now: datetime, tmp_path: Path
) -> None:
    site = Site(database, now, tmp_path)
    site.configure(OpenAiProvider("narrow", URL, answer_tokens=1), investigation_max_tokens=100_000)
    ended = await site.run(site.place(issue=" ".join(LOG[:20]), timeout_seconds=900))
    assert (ended.outcome, ended.diagnosis.causes[0].rule) == ("partial", "disk-full")
    assert "has read only" in ended.reason
    assert "OLLAMA_CONTEXT_LENGTH=32768" in ended.reason


async def test_unknown_model_error_from_ollama_is_passed_on() -> None:
    with pytest.raises(ModelMisconfigured, match="model 'absent' not found"):
        await OpenAiProvider("absent", URL).complete(first_prompt())
