"""Notice from a provider's usage figures that it has cut a request, which Ollama does without an error."""

import re

from nanny_ops.control.llm.provider import Prompt
from nanny_ops.errors import ModelMisconfigured

#: The context that docs/investigations.md asks for, and the smallest that is taken for one.
RECOMMENDED, SMALLEST = 32_768, 512
#: Characters that a token of these requests has at most on average; a run of one character counts once.
_LONGEST, _RUN = 4.6, re.compile(r"(.)\1{2,}")
#: Prose in a message has longer tokens, but none that spans two of these: a word, digits, or other signs.
_PIECE = re.compile(r"[^\w\n]?[^\W\d_]+|\d{1,3}|[^\w\s]+")


def check_whole(model: str, prompt: Prompt, read: int) -> None:
    """Raise ModelMisconfigured if the model has ``read`` only a part of the prompt's tokens.

    A server cuts in two ways. It keeps as much of the end as its context holds, which is a power of two unless
    somebody has chosen another size; or it leaves out older messages and keeps the instructions. A figure that is
    too small for either is no count of this prompt, and proves nothing.
    """
    instructions = _at_least(prompt.system)
    texts = (message.content for message in prompt.messages)
    whole = instructions + sum(min(_at_least(text), len(_PIECE.findall(text))) for text in texts)
    filled = read >= SMALLEST and any(size.bit_count() == 1 for size in (read, read + 1))
    least = max(instructions, SMALLEST) if prompt.messages[1:] else 2 * instructions
    if filled or max(least, SMALLEST) <= read < whole:
        size = RECOMMENDED if 2 * prompt.tokens <= RECOMMENDED else 2 * RECOMMENDED
        raise ModelMisconfigured(
            f"The model {model} has read only {read} tokens of a longer request, so its answer was not used. "
            f"Give it a context of {size} tokens; for Ollama, set OLLAMA_CONTEXT_LENGTH={size} and restart it."
        )


def _at_least(text: str) -> int:
    return int(len(_RUN.sub("-", text)) / _LONGEST)
