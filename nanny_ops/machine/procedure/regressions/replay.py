"""Repeat a failing request, so that a search does not have to wait for a client.

The path comes from a log, and any visitor can write to a log. So only a plain ``GET`` is repeated, to a site whose
front page the health check requests anyway. No redirect is followed, and only the status of the reply is used.
"""

from dataclasses import replace

from nanny_ops.machine.procedure.health import fetching
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.web import pages, safe_path
from nanny_ops.machine.procedure.health.web.pages import Page
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.regression import Regression

#: Sites that are asked, since a log does not say which site a request was for.
MAX_SITES = 5


def path_of(symptom: Regression) -> str | None:
    """Return the path of a request that is safe to repeat, without its first slash; None for any other symptom."""
    method, _, route = symptom.subject.partition(" ")
    has_worked = symptom.count_before is not None and symptom.count_before.good > 0
    is_plain_get = symptom.signal == "request" and method == "GET" and safe_path.is_safe(route)
    return route[1:] if is_plain_get and has_worked else None


def reproduce(context: JobContext, good: Sample, now: Sample, symptom: Regression) -> str:
    """Return the front page of the site at which a request fails now; empty if it cannot be reproduced.

    Only a server error counts, since a request without the client's session or site name may be refused in any case.
    Raises MachineError, StepFailed.
    """
    sites = [one for one in _sites(now, symptom) if pages.serves(good.pages.get(one.url))][:MAX_SITES]
    statuses = _request(context, sites, symptom)
    return next((site.url for site, status in zip(sites, statuses, strict=False) if status >= 500), "")


def status(context: JobContext, now: Sample, symptom: Regression, site: str) -> int:
    """Return the status of a request at a site; 0 without an answer. Raises MachineError, StepFailed."""
    return next(iter(_request(context, [one for one in _sites(now, symptom) if one.url == site], symptom)), 0)


def _sites(now: Sample, symptom: Regression) -> list[Page]:
    """Return the front pages of the symptom's service that the health check has requested in this look."""
    asked = [page for page in pages.choose(now) if page.url in now.pages]
    return [page for page in asked if symptom.service and page.port.unit == symptom.service]


def _request(context: JobContext, sites: list[Page], symptom: Regression) -> list[int]:
    path = path_of(symptom)
    if path is None or not sites:
        return []
    return fetching.statuses(context, [replace(site, url=site.url + path) for site in sites])
