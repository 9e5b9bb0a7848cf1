"""Place the applications whose updaters have run among the suspects of a patch."""

import re
from collections.abc import Sequence

from nanny_ops.machine.procedure.job_facts import JobFacts
from nanny_ops.protocol.patch_report import INSTALLATION, Suspect
from nanny_ops.protocol.updater import UPDATER, UPDATER_RAN, as_package, is_application

#: The reasons that tie a package to an error, and those that tie it only to a service.
_OF_ERROR = (INSTALLATION, "named")
_OF_SERVICE = ("unit", "configuration")
#: Services that answer with the pages of other programs.
_WEB_SERVER = re.compile(
    r"nginx|openresty|apache|httpd|caddy|traefik|haproxy|envoy|varnish|tomcat|jetty|php|wsgi|unicorn|uvicorn|fcgi|puma"
)


def of_job(facts: JobFacts) -> list[Suspect]:
    """Return the applications that may have broken the guest; one whose version has not moved is named without any."""
    suspects = []
    for run in facts.updater_runs:
        if run.result.has_run and not run.is_idle:
            version = run.result.version if run.has_moved else ""
            why = UPDATER if run.is_lead else UPDATER_RAN
            suspects.append(Suspect(name=as_package(run.result.name), version=version, why=why))
    return suspects


def ranked(
    applications: Sequence[Suspect], others: Sequence[Suspect], units: Sequence[str], *, is_service_down: bool
) -> list[Suspect]:
    """Return all suspects, the likeliest first; ``units`` are the services in which the cause lies.

    An application comes first if one of them is its own, or if no package has better evidence. The package of a web
    server that runs has none: the page that fails is more likely the application's.
    """
    leads = [one for one in applications if one.why == UPDATER]
    own = [one for one in leads if any(is_its(one, unit) for unit in units)]
    strong = (*_OF_ERROR, *_OF_SERVICE) if is_service_down else _OF_ERROR
    better = [one for one in others if one.why in strong]
    return list(dict.fromkeys([*own, *better, *leads, *others, *applications]))


def serve_only_themselves(units: Sequence[str]) -> bool:
    """Return whether a failed request of these services can only be their own, and not that of an application."""
    return bool(units) and not any(_WEB_SERVER.search(unit) for unit in units)


def after_failure(facts: JobFacts) -> list[Suspect]:
    """Return the suspects of a failed patch with its applications, also if no service has failed."""
    applications = of_job(facts)
    names = {as_package(run.result.name) for run in facts.updater_runs if run.is_half_done}
    half_done = [one for one in applications if one.name in names]
    if any(is_application(one.name) for one in facts.suspects):
        return list(dict.fromkeys([*half_done, *facts.suspects]))
    return list(dict.fromkeys([*half_done, *ranked(applications, facts.suspects, [], is_service_down=True)]))


def is_its(application: Suspect, unit: str) -> bool:
    """Return whether a service is named after an application."""
    name = _folded(application.name.partition(":")[2].removeprefix("alpine-"))
    service = _folded(unit.rpartition("/")[2].removesuffix(".service"))
    return bool(name and service) and (name in service or name.startswith(service))


def _folded(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.lower())
