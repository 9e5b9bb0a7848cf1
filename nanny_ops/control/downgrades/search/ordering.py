"""The order in which a search installs its candidates again."""

from collections.abc import Collection, Mapping, Sequence

from nanny_ops.control.downgrades.progress import Group


def groups(preferred: Sequence[str], needs: Mapping[str, Collection[str]]) -> list[Group]:
    """Return the candidates in an order in which every prefix can be installed, and otherwise as preferred.

    Candidates that need each other form one group. A need that is no candidate stays installed, and is ignored.
    """
    rank = {source: place for place, source in enumerate(preferred)}
    reach = {source: _reachable(source, needs, rank) for source in rank}
    found: list[Group] = []
    placed: set[str] = set()
    for wanted in rank:
        # A package reaches more packages than each of its needs does, unless they are in one cycle.
        for source in sorted(reach[wanted] - placed, key=lambda name: (len(reach[name]), rank[name])):
            if source not in placed:
                cycle = {name for name in reach[source] if source in reach[name]}
                found.append(Group(sorted(cycle), sorted(reach[source] - cycle)))
                placed |= cycle
    return found


def _reachable(source: str, needs: Mapping[str, Collection[str]], candidates: Collection[str]) -> set[str]:
    found, pending = {source}, [source]
    while pending:
        new = {name for name in needs.get(pending.pop(), ()) if name in candidates} - found
        found |= new
        pending += new
    return found
