"""The shape of a kind of evidence."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from nanny_ops.diagnosis.comparison import Failure, Observation, compare, usual
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.finding import Finding
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.suppressions import Excuse


@dataclass(frozen=True)
class Kind:
    """What a kind reads in a look, and what its losses mean."""

    #: Yields what the subjects can and cannot do in one look.
    observe: Callable[[Sample], Iterable[Observation]] = lambda _look: ()
    #: Gives a loss its words, weight and patience; None if the circumstances explain it.
    weigh: Callable[[SampleContext, Failure], Finding | None] = lambda _scene, _lost: None
    #: These yield findings that are no lost ability of one look, such as a start in progress or a crash loop.
    remarks: tuple[Callable[[SampleContext], Iterable[Finding]], ...] = ()
    excuses: tuple[Excuse, ...] = ()
    #: For each tag of a row whose last field quotes the target: the function that takes the quote out of that field.
    quotes: Mapping[str, Callable[[str], str]] = field(default_factory=dict)

    def find(self, scene: SampleContext) -> Iterator[Finding]:
        """Yield the findings of a look, before any excuse."""
        for lost in compare(usual(self.observe(scene.before)), self.observe(scene.now)):
            if finding := self.weigh(scene, lost):
                yield finding
        for remark in self.remarks:
            yield from remark(scene)


def subject(lost: Failure) -> Item:
    """Return the subject of a loss as the item of a finding."""
    return Item(lost.seen.kind, lost.seen.name, "", unit=lost.seen.owner)


def emptied(_quote: str) -> str:
    """Return a field that is nothing but a quote without it."""
    return ""
