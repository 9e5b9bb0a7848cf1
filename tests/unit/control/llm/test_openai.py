"""Requests for chat completions."""

from dataclasses import replace

import pytest

from nanny_ops.control.llm.openai import OpenAiProvider
from nanny_ops.control.llm.provider import Completion, Prompt
from nanny_ops.errors import ModelMisconfigured
from nanny_ops.protocol.investigation import ChatMessage
from tests.fakes.model import EPISODE, serve_model

PROMPT = Prompt("Be brief.", [ChatMessage(content="Why?")], "episode-1")


async def test_complete_sends_a_chat_request_and_parses_the_response() -> None:
    with serve_model("Because.") as model:
        answer = await OpenAiProvider("m", f"{model.url}/v1/", "key").complete(PROMPT)
    [(path, headers, body)] = model.requests
    assert answer == Completion("Because.", "m", 150, 20, EPISODE)
    assert (path, headers["authorization"]) == ("/v1/chat/completions", "Bearer key")
    assert body["messages"] == [{"role": "system", "content": "Be brief."}, {"role": "user", "content": "Why?"}]
    assert body.keys() == {"model", "messages", "max_tokens", "response_format"}


async def test_tensorzero_gets_an_episode_only_once_it_has_named_one() -> None:
    with serve_model(b'{"choices": [{"message": {"content": null}}], "usage": null}') as model:
        provider = OpenAiProvider("tensorzero::function_name::diagnose_and_heal", model.url)
        await provider.complete(replace(PROMPT, episode_id=""))
        assert await provider.complete(PROMPT) == Completion("", provider.model)
    assert [body.get("tensorzero::episode_id") for _, _, body in model.requests] == [None, "episode-1"]
    assert "authorization" not in model.requests[0][1]
    assert model.requests[0][2]["messages"] == [{"role": "user", "content": "Be brief.\n\nWhy?"}]


async def test_refused_forms_are_replaced_and_not_sent_again() -> None:
    size = (400, {"error": {"message": "'max_tokens' is not supported. Use 'max_completion_tokens' instead."}})
    with serve_model(size, (400, {"error": "No schema"}), (422, {"message": "No JSON mode"}), "Because.") as model:
        provider = OpenAiProvider("m", model.url)
        for _ in range(2):
            assert (await provider.complete(replace(PROMPT, schema={"type": "object"}))).text == "Because."
    sent = [("max_tokens" in body, body.get("response_format", {}).get("type")) for _, _, body in model.requests]
    assert sent == [(True, "json_schema"), (False, "json_schema"), (False, "json_object"), (False, None), (False, None)]


async def test_unrelated_400_raises_and_does_not_alter_later_requests() -> None:
    with serve_model(*[(400, {"error": "No such deployment"})] * 2, "Because.") as model:
        provider = OpenAiProvider("m", model.url)
        with pytest.raises(ModelMisconfigured, match="No such deployment"):
            await provider.complete(PROMPT)
        await provider.complete(PROMPT)
    assert model.requests[0][2] == model.requests[2][2]


async def test_settings_give_the_size_and_further_fields() -> None:
    with serve_model("Because.") as model:
        await OpenAiProvider("m", model.url, "", 900, {"seed": 1, "response_format": None}).complete(PROMPT)
    assert {**model.requests[0][2], "messages": []} == {"model": "m", "messages": [], "max_tokens": 900, "seed": 1}


async def test_few_tokens_are_no_cut_at_openai(monkeypatch: pytest.MonkeyPatch) -> None:
    answer = b'{"choices": [{"message": {"content": "Because."}}], "usage": {"prompt_tokens": 2050}}'
    prompt = Prompt("rule " * 5000, [])
    with serve_model(answer) as model:
        with pytest.raises(ModelMisconfigured, match="only 2050 tokens"):
            await OpenAiProvider("m", model.url).complete(prompt)
        monkeypatch.setattr("nanny_ops.control.llm.openai.DEFAULT_URL", model.url)
        assert (await OpenAiProvider("m", "").complete(prompt)).text == "Because."


async def test_a_request_that_gemini_filters_is_declined() -> None:
    with serve_model(b'{"choices": [{"finish_reason": "content_filter: PROHIBITED_CONTENT", "index": 0}]}') as model:
        answer = await OpenAiProvider("m", model.url).complete(PROMPT)
    assert answer.declined
    assert answer.category == "PROHIBITED_CONTENT"


async def test_a_key_that_gemini_refuses_is_sent_once_and_named() -> None:
    error = {"code": 400, "message": "API key not valid. Please pass a valid API key.", "status": "INVALID_ARGUMENT"}
    with serve_model((400, [{"error": error}])) as model, pytest.raises(ModelMisconfigured) as raised:
        await OpenAiProvider("m", model.url, "hunter2").complete(PROMPT)
    assert raised.value.message.endswith('Please pass a valid API key". Check the API key.')
    assert len(model.requests) == 1


async def test_the_text_parts_of_an_answer_are_joined_without_its_thoughts() -> None:
    answer = b"""{"choices": [{"message": {"content": [
        {"type": "thinking", "thinking": [{"type": "text", "text": "Perhaps the network?"}]},
        {"type": "text", "text": "The disk "}, {"type": "text", "text": "is full."}]}}]}"""
    with serve_model(answer) as model:
        assert (await OpenAiProvider("m", model.url).complete(PROMPT)).text == "The disk is full."
