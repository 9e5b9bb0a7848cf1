"""The chart of open vulnerabilities: the geometry of its SVG, in percent of the plot, and its text alternative."""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Chart:
    """A line with a step for each day; ``ticks`` label its axis from the top, and ``days`` its two ends."""

    ticks: list[int]
    days: list[str]
    line: str
    area: str
    text: str


def draw(open_by_day: Mapping[str, int]) -> Chart | None:
    """Return the chart, or None if there are fewer than two days to compare."""
    days, counts = list(open_by_day), list(open_by_day.values())
    if not days[1:]:
        return None
    peak = max(counts)
    top = _round_up(peak)
    heights = [100 - 100 * count / top for count in counts]
    steps = "".join(f"V{y:.1f}H{100 * number / len(days):.2f}" for number, y in enumerate(heights, 1))
    text = f"Open at the end of the day: {counts[0]:,} on {days[0]}, and {counts[-1]:,} on {days[-1]}."
    if peak > max(counts[0], counts[-1]):
        text += f" The chart peaks at {peak:,} on {days[counts.index(peak)]}."
    return Chart([top, top // 2, 0], [days[0], days[-1]], f"M0,{heights[0]:.1f}{steps}", f"M0,100{steps}V100Z", text)


def _round_up(peak: int) -> int:
    """Return a round number whose half is whole."""
    unit: int = 2 * 10 ** (len(str(peak // 2)) - 1)
    return max(1, -(-peak // unit)) * unit
