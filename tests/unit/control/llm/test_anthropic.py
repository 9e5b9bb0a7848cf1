"""Requests to the Messages API."""

import pytest

from nanny_ops.control.llm.anthropic import AnthropicProvider, endpoint
from nanny_ops.control.llm.provider import Completion, Prompt
from nanny_ops.protocol.investigation import ChatMessage
from tests.fakes.model import serve_model


async def test_request_and_answer_with_either_form_of_the_url() -> None:
    with serve_model("Because.") as model:
        for url in (model.url, f"{model.url}/v1/"):
            answer = await AnthropicProvider("m", url, "key").complete(
                Prompt("Be brief.", [ChatMessage(content="Why?")])
            )
            path, headers, body = model.requests[-1]
            assert answer == Completion("Because.", "m", 150, 20)
            assert (path, headers["x-api-key"], headers["anthropic-version"]) == ("/v1/messages", "key", "2023-06-01")
            assert (body["system"], body["messages"]) == ("Be brief.", [{"role": "user", "content": "Why?"}])


@pytest.mark.parametrize("url", ["", "https://api.anthropic.com", "https://api.anthropic.com/v1/"])
def test_anthropic_itself_gets_the_key_as_a_bearer_token(url: str) -> None:
    headers = {"Authorization": "Bearer key", "anthropic-version": "2023-06-01"}
    assert endpoint(url, "key") == ("https://api.anthropic.com/v1", headers)


async def test_a_model_that_refuses_a_schema_is_asked_without() -> None:
    with serve_model((400, {"error": {"message": "output_config: unsupported"}}), "Because.") as model:
        provider = AnthropicProvider("m", model.url)
        for _ in range(2):
            await provider.complete(Prompt("Be brief.", [ChatMessage(content="Why?")], schema={"type": "object"}))
    assert ["output_config" in body for _, _, body in model.requests] == [True, False, False]


async def test_a_table_of_the_settings_keeps_the_schema() -> None:
    prompt = Prompt("Be brief.", [ChatMessage(content="Why?")], schema={"type": "object"})
    with serve_model("Because.") as model:
        await AnthropicProvider("m", model.url, request_fields={"output_config": {"effort": "low"}}).complete(prompt)
    sent = model.requests[0][2]["output_config"]
    assert sent == {"format": {"type": "json_schema", "schema": prompt.schema}, "effort": "low"}
