"""Notice from a provider's usage figures that it has cut a request, which Ollama does without an error."""

import re

from nanny_ops.control.llm.provider import Prompt
from nanny_ops.errors import ModelMisconfigured

#: The context that docs/investigations.md asks for.
RECOMMENDED = 32_768
#: A lower figure is no count of a request: some gateways report a fixed number, or none.
SMALLEST = 256
#: Tokenizers split a text into such pieces first, and make one token or more of each: a word, digits, or other signs.
_PIECE = re.compile(r"[^\w\n]?[^\W\d_]+|\d{1,3}|[^\w\s]+")
#: The share of the pieces that is counted, since tokenizers differ a little in where they split.
_SHARE = 0.95
#: A word after a blank is mostly one token. The other pieces, as in paths, times and JSON, usually have this many.
_WORD = re.compile(r" [^\W\d_]+")
_TOKENS_IN_DATA = 1.5


def check_whole(model: str, prompt: Prompt, read: int) -> None:
    """Raise ModelMisconfigured if the model has ``read`` fewer tokens than the whole prompt has at least.

    Ollama keeps half of its context or all of it, by its version, or leaves out older messages. A figure that looks
    like such a size is hardly a coincidence, so for it the prompt's usual tokens count.
    """
    expected = _usual_tokens(prompt) if _looks_like_a_context(read) else fewest_tokens(prompt)
    if SMALLEST <= read < expected:
        size = RECOMMENDED if 2 * prompt.tokens <= RECOMMENDED else 2 * RECOMMENDED
        raise ModelMisconfigured(
            f"The model {model} has read only {read} tokens of a longer request, so its answer was not used. "
            f"Give it a context of {size} tokens; for Ollama, set OLLAMA_CONTEXT_LENGTH={size} and restart it."
        )


def fewest_tokens(prompt: Prompt) -> int:
    """Return a lower bound of a prompt's tokens, whichever model reads it."""
    return int(_SHARE * _count(_PIECE, prompt))


def _usual_tokens(prompt: Prompt) -> int:
    words = _count(_WORD, prompt)
    return words + int(_TOKENS_IN_DATA * (_count(_PIECE, prompt) - words))


def _looks_like_a_context(tokens: int) -> bool:
    """Return whether a figure is a power of two, but for the few tokens that a server keeps or reserves."""
    return any((tokens - extra).bit_count() == 1 for extra in range(-1, 4))


def _count(pattern: re.Pattern[str], prompt: Prompt) -> int:
    texts = [prompt.system, *(message.content for message in prompt.messages)]
    return sum(len(pattern.findall(text)) for text in texts)
