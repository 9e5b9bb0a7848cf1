"""The image of a guest with a web application, a cache and some jobs, for the regression check."""

from pathlib import Path

from benchmarks._verdicts.server_image import package_image

PACKAGES = ("nginx", "php-fpm", "smarty3", "cron", "curl", "jq", "python3-yaml", "memcached")


def regression_image(cache: Path) -> Path:
    """Return its directory, building it on first use."""
    return package_image(cache, "regressions", "bookworm", ("--no-install-recommends", *PACKAGES))
