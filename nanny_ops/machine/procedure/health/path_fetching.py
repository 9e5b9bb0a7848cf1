"""Request the frequent paths of a target's sites before and after a patch; ``web/frequent_paths.py`` chooses them."""

from dataclasses import replace

from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health import fetching
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.web import frequent_paths, pages
from nanny_ops.machine.procedure.health.web.frequent_paths import MAX_PATHS, MAX_SITES
from nanny_ops.machine.procedure.health.web.pages import Page
from nanny_ops.machine.procedure.job_context import JobContext


def first(context: JobContext, look: Sample) -> dict[str, int]:
    """Return the status of each frequent path that succeeds twice, by its URL. Raises MachineError, StepFailed.

    A log does not say which site a request was for, so each site is asked for all paths.
    """
    sites = [site for site in frequent_paths.sites(look) if pages.serves(look.pages[site.url])][:MAX_SITES]
    if not sites:
        return {}
    query = shell.query("web/frequent_paths", seconds=30, max_output=20_000)
    (answer,) = target_query.run_queries(context.target, [query])
    paths = frequent_paths.parse(answer.output)
    found: dict[str, int] = {}
    for site in sites:
        good = _successes(context, [replace(site, url=site.url + path) for path in paths])
        found |= {page.url: status for page, status in _successes(context, list(good)[:MAX_PATHS]).items()}
    return found


def again(context: JobContext, before: Sample, now: Sample) -> dict[str, int]:
    """Return the present status of those paths; 0 for no answer. Raises MachineError, StepFailed."""
    return {page.url: status for page, status in _statuses(context, frequent_paths.earlier(before, now)).items()}


def _successes(context: JobContext, chosen: list[Page]) -> dict[Page, int]:
    return {page: status for page, status in _statuses(context, chosen).items() if 200 <= status < 300}


def _statuses(context: JobContext, chosen: list[Page]) -> dict[Page, int]:
    return dict(zip(chosen, fetching.statuses(context, chosen), strict=True)) if chosen else {}
