"""The SMTP status that each recipient of a mail has got, by address; other services have none."""

from collections.abc import Mapping

Answers = Mapping[str, int]
#: Seconds for the answer to the content. A server may filter the mail first, and delivers it even if nobody waits.
DATA_TIMEOUT = 120
_TEMPORARY, _PERMANENT = 400, 500


def accepted(answers: Answers) -> list[str]:
    """Return the recipients for whom the server has taken the mail."""
    return [address for address, status in answers.items() if status < _TEMPORARY]


def refused(answers: Answers) -> list[str]:
    """Return the recipients that the server has refused, permanently or temporarily."""
    return [address for address, status in answers.items() if status >= _TEMPORARY]


def is_permanent(status: int) -> bool:
    """Return whether a status forbids another attempt."""
    return status >= _PERMANENT


def settled(answers: Answers) -> dict[str, int]:
    """Return the answers after which a recipient is not tried again."""
    return {address: status for address, status in answers.items() if status < _TEMPORARY or is_permanent(status)}


def describe(answers: Answers) -> str:
    """Return the sentences that name the refused recipients; empty if there are none."""
    named = [
        f"{address} (status {answers[address]}{'' if is_permanent(answers[address]) else ', temporary'})"
        for address in refused(answers)
    ]
    if not named:
        return ""
    if reached := accepted(answers):
        return f"The mail server refused {', '.join(named)}. It accepted the message for {', '.join(reached)}."
    return f"The mail server refused {', '.join(named)}. Check the address; the server may need a user and a password."
