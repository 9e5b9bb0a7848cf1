"""A cut request is told from a whole one by the usage figures; tests/ollama does the same with the real server."""

import pytest

from nanny_ops.control.llm.context_size import check_whole
from nanny_ops.control.llm.placeholder import Placeholders
from nanny_ops.control.llm.prompt import build_prompt
from nanny_ops.control.llm.provider import Prompt
from nanny_ops.errors import ModelMisconfigured
from nanny_ops.protocol.investigation import ChatMessage

#: About 5,600 tokens.
PROMPT = Prompt("rule " * 1000, [ChatMessage(content="line " * 3000), ChatMessage(content="more " * 500)])


@pytest.mark.parametrize("read", [4096, 4095, 512, 3000, 1500, 2050, 2051, 4098, 4099])
def test_truncated_prompt_is_detected_from_the_token_count(read: int) -> None:
    with pytest.raises(ModelMisconfigured, match=rf"only {read} tokens.*OLLAMA_CONTEXT_LENGTH=32768"):
        check_whole("m", PROMPT, read)


@pytest.mark.parametrize("read", [5000, 5600, 8192, 9000, 0, 150])
def test_plausible_or_missing_token_count_is_not_truncation(read: int) -> None:
    assert check_whole("m", PROMPT, read) is None


def test_prose_of_one_token_for_each_word_is_whole() -> None:
    sentence = "The administrator should review the configuration before installing further security updates. "
    prompt = Prompt("Answer briefly.", [ChatMessage(content=sentence * 100)])
    assert check_whole("m", prompt, 1320) is None


def first_request() -> Prompt:
    """Return a request of which the tokenizer of SmolLM2 makes about 5,450 tokens."""
    log = [f"Dec 27 02:{n:02}:11 web nginx[811]: connect() to unix:/run/php/fpm.sock failed" for n in range(90)]
    return build_prompt({"log": log}, [], Placeholders([]), steps_left=2)


@pytest.mark.parametrize("read", [1026, 2050, 2051, 2502, 4096, 4098, 4099])
def test_a_first_request_that_ollama_has_cut_is_noticed(read: int) -> None:
    with pytest.raises(ModelMisconfigured):
        check_whole("m", first_request(), read)


def test_a_first_request_is_whole_for_a_tokenizer_that_needs_few_tokens() -> None:
    assert check_whole("m", first_request(), 3900) is None


def test_a_whole_request_may_have_as_many_tokens_as_a_context() -> None:
    assert check_whole("m", Prompt("rule " * 1000, [ChatMessage(content="line " * 7180)]), 8192) is None
