"""Which service a log file belongs to."""

import re

from nanny_ops.machine.procedure.health.unit import SUPERVISED, manager_of


def is_log_of(name: str, path: str) -> bool:
    """Return whether a log file is named after a service, as /var/log/nginx/error.log is after ``nginx.service``."""
    if manager_of(name):  # a user chooses the name, and must not claim the logs of others with it
        return False
    stems = {re.sub(r"[^a-z].*", "", name.lower()), name.removeprefix(SUPERVISED).removesuffix(".service")}
    return any(stem.lower() in path.removeprefix("/var/log").lower() for stem in stems if len(stem) > 2)
