"""Which frequent paths of a site are requested, since an application may fail below a front page that works."""

import re
from dataclasses import replace

from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.web import pages, safe_path, web_ports
from nanny_ops.machine.procedure.health.web.pages import Page

#: Sites, the paths that are tried at each, and those that are kept.
MAX_SITES, MAX_TRIED, MAX_PATHS = 5, 10, 5
#: Successes in the logs from which a path is frequent.
MIN_REQUESTS = 3
#: A release renames such files, and they would crowd out the pages.
_ASSET = re.compile(r"(?i)\.(css|m?js|map|png|jpe?g|gif|svg|ico|webp|avif|woff|ttf|txt|pdf|zip|gz|iso|deb|rpm)$")


def earlier(before: Sample, now: Sample) -> list[Page]:
    """Return the paths of the look before the patch. That may be forged, so each must be safe, at a present site."""
    found = [
        replace(site, url=url)
        for site in (sites(now) if before.paths else ())
        for url in before.paths
        if url.startswith(site.url) and safe_path.is_safe(f"/{url.removeprefix(site.url)}")
    ]
    return found[: MAX_SITES * MAX_PATHS]


def sites(look: Sample) -> list[Page]:
    """Return the requested front pages of web servers, named ones first; no other program has written their logs."""
    asked = [page for page in pages.choose(look) if page.url in look.pages]
    served = [page for page in asked if web_ports.program_of(page.port, look) in web_ports.FRONTS | {"lighttpd"}]
    return sorted(served, key=lambda page: not page.site)


def parse(output: str) -> list[str]:
    """Return the safe paths in the output of ``frequent_paths.sh`` without their slash, the most frequent first."""
    rows = re.findall(r"^(\d{1,9}) (/\S+)\n", output, re.MULTILINE)
    frequent = [path for count, path in rows if int(count) >= MIN_REQUESTS]
    return [path[1:] for path in frequent if safe_path.is_safe(path) and not _ASSET.search(path)][:MAX_TRIED]
