"""Read the periods, sizes and bounds of a clause as arguments of tools."""

import re
from typing import Any

from nanny_ops.control.assistant.intent import search
from nanny_ops.control.assistant.supply import gibibytes

UNIT = r"[mgt]i?b?|gigs?|cores?|v?cpus?|percent|[hd]|hours?|days?|weeks?|months?|years?|minutes?"
_SPAN = "hour|day|week|month|quarter|year"
_PERIOD = rf"(\d{{1,4}}) ?([hd]|(?:{_SPAN})s?)|(?:a|an|last|past|this|next) ({_SPAN})"
_DAYS = {"h": 1 / 24, "d": 1, "w": 7, "m": 30, "q": 90, "y": 365}
_AMOUNT = rf"(\d{{1,6}}(?:\.\d{{1,3}})?) ?({UNIT})?"
_OF = r"(?: of)?(?: ram| memory)?"
_EXACT = rf"(?:have|has|with|exactly) {_AMOUNT}{_OF}$"
#: The arguments that bound a metric, each with its phrases.
BOUNDS = {
    "above": [rf"(?:above|over|(?:more|longer|larger|bigger) than|exceed\w*|beyond) {_AMOUNT}"],
    "below": [rf"(?:below|under|(?:less|fewer|smaller) than) {_AMOUNT}"],
    "at_least": [rf"at least {_AMOUNT}", rf"{_AMOUNT}{_OF} or more", _EXACT],
    "at_most": [rf"(?:at most|up to) {_AMOUNT}", rf"{_AMOUNT}{_OF} or (?:less|fewer)", _EXACT],
}


def quantities(text: str) -> dict[str, Any]:
    """Return the arguments that the numbers of a clause stand for."""
    found: dict[str, Any] = {}
    if period := search(_PERIOD, text):
        found["days"] = int(period[1] or 1) * _DAYS[(period[2] or period[3])[0]]
    elif recent := search("today|yesterday|last night|overnight|this morning|weekend", text):
        found["days"] = {"yesterday": 2, "weekend": 7}.get(recent[0], 1)
    if cores := search(r"(\d{1,4})[ -]?(?:cores?|v?cpus?)", text):
        found["cores"] = int(cores[1])
    for size in re.finditer(r"\b(\d{1,6}(?:\.\d{1,3})?) ?([mgt])(?:i?b|igs?)?\b( (?:of )?(?:disk|storage))?", text):
        found["disk_gib" if size[3] else "memory_gib"] = gibibytes(size[1] + size[2])
    for name, phrases in BOUNDS.items():
        if bound := next(filter(None, (search(phrase, text) for phrase in phrases)), None):
            found |= _bound(name, bound[1], bound[2] or "", text)
    if top := search(r"(?:top|first|which) (\d{1,3})|(\d{1,3}) (?:most|least|\w+est)", text):
        found["limit"] = max(1, int(top[1] or top[2]))
    return found


def _bound(name: str, number: str, unit: str, text: str) -> dict[str, Any]:
    """Return a bound with the metric that its unit implies; a period bounds only the uptime."""
    if search(rf"[hd]|(?:{_SPAN})s?", unit):
        return {name: float(number) * _DAYS[unit[0]]} if search("up|uptimes?|running", text) else {}
    if unit and (size := gibibytes(number + unit)):
        memory = "memory_used" if search(r"us\w+", text) else "memory_size"
        return {name: size, "metric": "disk_size" if search("{disk}", text) else memory}
    if search("{cpu}", unit):
        return {name: float(number), "metric": "cores"}
    return {name: float(number)} | ({"metric": "memory"} if unit == "percent" and search("{memory}", text) else {})
