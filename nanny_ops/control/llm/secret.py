"""Hide for good the secrets that a model is not sent, in texts for an assistant that is not ours."""

import re

from nanny_ops.control.llm.placeholder import SECRETS, mask_text

HIDDEN = "***"


def hide_secrets(text: str) -> str:
    """Return a text with stars for its secrets; names and addresses stay, as in the results of all tools."""
    for pattern in SECRETS:
        text = pattern.sub(_without_secret, text)
    return mask_text(text)


def _without_secret(match: re.Match[str]) -> str:
    return match.string[match.start() : match.start(1)] + HIDDEN + match.string[match.end(1) : match.end()]
