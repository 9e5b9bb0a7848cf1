"""Read the symptoms that a release before 0.9.0 has stored, which have no field for a confirmed cause."""

from collections.abc import Mapping
from typing import Any

from nanny_ops.protocol.logic import silence
from nanny_ops.protocol.regression import ENDED


def in_history(history: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a stored history in which a symptom that ended after the only downgraded update confirms that update."""
    if all("confirmed" in known for known in history.get("regressions", ())):
        return history
    downgraded = [tuple(version) for version in history.get("downgraded", ())]
    found = [
        {"confirmed": _confirmed(known["symptom"], downgraded), "named_earlier": _named(known["symptom"]), **known}
        for known in history["regressions"]
    ]
    return {**history, "regressions": found}


def _named(symptom: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the one update whose file the error of an open regression names. A cause by timing alone is dropped."""
    if symptom.get("is_weak") or symptom.get("state") == ENDED:
        return []
    named = [(one["name"], one.get("version", "")) for one in symptom.get("suspects", ()) if one.get("why") == "named"]
    return named if len({version for _, version in named}) == 1 else []


def _confirmed(symptom: Mapping[str, Any], downgraded: list[tuple[str, ...]]) -> list[Mapping[str, Any]]:
    # The packages of one source have one version.
    if symptom.get("state") != ENDED or symptom["signal"] in silence.SIGNALS or len({one[1] for one in downgraded}) > 1:
        return []
    removed = [one for one in symptom.get("suspects", ()) if not one.get("is_installed", True)]
    return [one for one in removed if (one["name"], one.get("version")) in downgraded]
