"""Pending updates and conditions of hosts and guests for Prometheus."""

from collections.abc import Iterable

from nanny_ops.control.fleet.exposition import written
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.views.updates import UpkeepRow

HELP = {
    "nanny_updates_state": "Whether a host or guest is up_to_date, has updates pending, is left_alone, or is unknown.",
    "nanny_updates_pending": "Packages to update; absent if that is unknown.",
    "nanny_security_updates_pending": "Known security updates among them, also held ones; absent if it is unknown.",
    "nanny_image_updates_pending": "Container images of a guest that are known to have an update.",
    "nanny_image_updates_unknown": "Container images of a guest of which that is unknown, or was not checked.",
    "nanny_condition": "How patches have left a host or guest: works, needs_repair, regressed, given_up or unknown.",
    "nanny_failure_without_cause": "1 if its condition is works, but a check has found a failure of unknown cause.",
}


def exposition(rows: Iterable[UpkeepRow]) -> bytes:
    """Return the metrics in the text format; ``key`` is our id, which keeps targets with equal names apart."""
    lines: dict[str, list[str]] = {name: [] for name in HELP}
    for row in rows:
        labels = written(
            id=f"node/{row.name}" if row.vmid is None else target_key.parse(row.target).resource,
            name=row.name,
            cluster=row.cluster_name or row.node,
            key=row.guest_id or row.agent_id or "",
        )
        lines["nanny_updates_state"].append(f"{labels},{written(state=_state(row))}}} 1")
        if row.condition is not None:
            lines["nanny_condition"].append(f"{labels},{written(state=row.condition.state)}}} 1")
            lines["nanny_failure_without_cause"].append(f"{labels}}} {int(row.condition.has_failure)}")
        for name, count in (("nanny_updates_pending", row.pending), ("nanny_security_updates_pending", row.security)):
            if count or (count == 0 and row.package_state != "unknown"):
                lines[name].append(f"{labels}}} {count}")
        if row.images is not None:
            lines["nanny_image_updates_pending"].append(f"{labels}}} {row.images.pending}")
            lines["nanny_image_updates_unknown"].append(f"{labels}}} {row.images.unknown + row.images.unchecked}")
    return "".join(
        f"# HELP {name} {HELP[name]}\n# TYPE {name} gauge\n" + "".join(f"{name}{{{line}\n" for line in samples)
        for name, samples in lines.items()
    ).encode()


def _state(row: UpkeepRow) -> str:
    """Return the state of a target; no check would end the ``unknown`` of a guest that nanny-ops cannot patch."""
    return row.state if row.kept_by in ("", "admin") else "left_alone"
