"""The observations of a look as a patch reports them.

A loss is reported with the abilities that went with it. So any later look can show the repair, without the baseline.
The control plane stores their words and compares them with those of later releases: no kind may change one.
"""

from collections.abc import Collection, Iterable

from nanny_ops.diagnosis.comparison import Observation, compare, rule_of, usual
from nanny_ops.machine.procedure.health import difference
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import MAX_PATHS, MAX_STEPS, Abilities


def of(look: Sample) -> Abilities:
    """Return the abilities by the names that a loss would have."""
    return _reported(seen for seen in difference.observe(look) if seen.works)


def lost(before: Sample, now: Sample, names: Collection[str]) -> Abilities:
    """Return the abilities that some names had and have no longer; none for a loss that only a watch can see."""
    losses = compare(usual(difference.observe(before)), difference.observe(now))
    return _reported(one.seen for one in losses if one.seen.name in names)


def _reported(observations: Iterable[Observation]) -> Abilities:
    found: dict[str, set[str]] = {}
    # If there is no room for all, those are kept whose repair no probe could show.
    for seen in sorted(observations, key=lambda one: one.kind not in ("check", "answer", "page")):
        if rule_of(seen.ability).proves_repair:
            found.setdefault(plain(seen.name)[:255], set()).add(plain(seen.ability)[:255])
    return {name: sorted(found[name])[:MAX_STEPS] for name in list(found)[:MAX_PATHS]}
