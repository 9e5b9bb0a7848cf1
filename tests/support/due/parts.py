"""The parts that must pass before a release."""

from dataclasses import dataclass

from tests.support.shards import SHARDS


@dataclass(frozen=True)
class Part:
    """Commands of ``./run`` that pass or fail together."""

    name: str
    commands: tuple[str, ...]
    #: The part must get along with the packages that it installs, in a promised time, so nothing runs beside it.
    alone: bool = False


PARTS = (
    # The README's two commands.
    Part("demo", ("demo --once",), alone=True),
    Part("quick", ("test",), alone=True),
    Part("rest", ("test rest", "coverage-of-spec")),
    *(Part(shard.name, (f"test shard {shard.name}",)) for shard in SHARDS),
    Part("lint", ("lint",)),
)
