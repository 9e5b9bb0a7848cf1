"""The frequent paths of sites: whether each still has a good status.

An update may move a page on purpose, and a visitor can make any page frequent. So such a loss rolls nothing back.
"""

from collections.abc import Iterator

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health import suppressions
from nanny_ops.machine.procedure.health.finding import SILENT, WRONG, Finding, loss
from nanny_ops.machine.procedure.health.kinds.kind import Kind
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.web import frequent_paths

#: A login that has become necessary, and the answers of a limit on the rate of requests.
_HARMLESS = frozenset({401, 429, 503})


def _failing(scene: SampleContext) -> Iterator[Finding]:
    for page in frequent_paths.earlier(scene.before, scene.now):
        status = scene.now.paths.get(page.url)
        if status is None or 0 < status < 400 or status in _HARMLESS:
            continue
        was = scene.before.paths[page.url]
        item = Item("page", page.url, str(was), page.port.program, page.port.unit)
        predicate = f"gave status {was} and now gives {f'status {status}' if status else 'no answer'}"
        # The application behind a proxy may still be starting.
        yield loss(item, "changed", predicate, "weak", SILENT if status in (0, 502, 504) else WRONG)


KIND = Kind(remarks=(_failing,), excuses=suppressions.OF_SIGNS)
