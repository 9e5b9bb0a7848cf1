"""The sentences on an update that somebody else has installed. A guest has chosen its words, so each is checked."""

import re

from nanny_ops.protocol import downgrade
from nanny_ops.protocol.regression import APT, OLD_VERSION, UNATTENDED, ForeignUpdate, SuspectedUpdate
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.text.local_times import moment

_NAME = re.compile(r"[a-z0-9_][a-z0-9_+.-]{0,79}", re.IGNORECASE | re.ASCII)
#: As ``old_versions.sh`` simulates it.
_INSTALL = "apt-get install -y --allow-downgrades --allow-change-held-packages --no-remove"
_RESTORE = "a snapshot or backup from before that update brings it back, and discards the data since"


def installation(name: str, origin: ForeignUpdate) -> str:
    """Return who has installed a package, and when."""
    at = parse_reported(origin.at)
    when = f" at {moment(at)}" if at else ""
    if origin.installer == UNATTENDED:
        return f"By apt's history, unattended-upgrades installed {name}{when}."
    if origin.installer == APT:
        who = f"the user {origin.user}" if _NAME.fullmatch(origin.user) else "somebody"
        return f"By apt's history, {who} installed {name} with apt{when}."
    return f"The update of {name} was installed{when} without a health check; it is not known by whom."


def way_back(update: SuspectedUpdate) -> str:
    """Return how to get the earlier version; a command only if the target's apt has accepted it in a simulation."""
    name = update.name if _NAME.fullmatch(update.name) else "that package"
    if refusal := downgrade.refusal_by_name(name):
        return refusal.text
    start = f"The earlier version of {name} is not saved, so nanny-ops cannot downgrade it."
    words = update.foreign.old_versions if update.foreign else None
    if words is None or not all(map(OLD_VERSION.fullmatch, words)):
        return f"{start} It is not known whether its package manager still has it; if not, {_RESTORE}."
    if not words:
        return f"{start} Nor can apt, from its repositories or its cache. Unless you have its .deb, only {_RESTORE}."
    names = " ".join(re.split("[=_]", word.rpartition("/")[2])[0] for word in words)
    line = f"{_INSTALL} {' '.join(words)} && apt-mark hold {names}"
    if downgrade.upstream_version(update.old_version) != downgrade.upstream_version(update.version):
        start += " The new release may have migrated its data, so make a snapshot first."
    return (
        f"{start} To downgrade the update, run '{line}' as root on that system, and restart the service. "
        f"That may remove a security fix, and keeps later ones out until you run 'apt-mark unhold {names}'."
    )
