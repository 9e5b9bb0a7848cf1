"""Alerts of Prometheus Alertmanager: each one that fires starts an investigation of the machine in its labels."""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations.trigger import open_investigations, request_for
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, NannyError, NotFound
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.views.alert import Alert, AlertResult

#: The first of these labels that an alert has names its target; ``id`` only in the form of the Proxmox VE exporter.
LABELS = ("nanny_target", "vmid", "id", "guest", "hostname", "host", "instance", "node")
EXPORTER_ID = re.compile(r"(?:lxc|qemu|node)/(.+)|(?:storage|sdn|network)/([^/]+)/.+")
PORT = re.compile(r"\[(.+)\]:\d+|([^:]+):\d+")
#: Number of open investigations of an agent at which alerts start no more, so that an alert storm adds no load.
MAX_OPEN = 4
Targets = Mapping[str, Sequence[Candidate]]


def find_targets(tx: Tx, person: Person) -> Targets:
    """Return the hosts and guests that a person may investigate, by each of their names. Raises Forbidden."""
    found: dict[str, list[Candidate]] = defaultdict(list)
    all_kinds = Select(kinds=["host", "lxc", "qemu"])
    for team_id in person.teams_for("operator", "patch"):
        for target in selection.choose(tx, team_id, all_kinds, Select(), start_stopped=True).targets:
            names = {target.name.lower(), target.name.lower().partition(".")[0]}
            if target.guest is not None:
                names.add(str(target.guest.vmid))
            elif target.agent is not None:
                names.update([target.agent.primary_ip, *target.agent.all_ips])
            for name in names - {""}:
                found[name].append(target)
    return dict(found)


def receive(tx: Tx, person: Person, alert: Alert, targets: Targets, settings: Settings, now: datetime) -> AlertResult:
    """Start the investigation of an alert, or return why none is started."""
    name = plain(alert.labels.get("alertname", "without a name"))[:200]
    if alert.status != "firing":
        return AlertResult(alert=name, reason="It is not firing.")
    try:
        agent_id, target = _target(alert.labels, targets)
        text = " ".join(alert.annotations[key] for key in ("summary", "description") if key in alert.annotations)
        request = request_for(agent_id, target, plain(" ".join(f"Alert {name} is firing. {text}".split())))
        request = replace(request, priority="high" if alert.labels.get("severity") == "critical" else "medium")
        key = ascii(("alert", sorted(alert.labels.items()), alert.startsAt))
        # Alertmanager repeats an alert, and its annotations change with the measured value.
        earlier = order_store.by_request_key(
            tx, request_key.read(person, key, request).name or "", request_key.since(now)
        )
        others = open_investigations(tx, agent_id)
        if existing := earlier or next((other for other in others if other.target == target), None):
            return AlertResult(alert=name, investigation_id=existing.id, reason="It has an investigation already.")
        if len(others) >= MAX_OPEN:
            return AlertResult(alert=name, reason=f"The agent has {MAX_OPEN} open investigations.")
        placed, _ = order_service.place(
            tx, person, "investigation", investigation_kind.KIND.apply_settings(request, settings), key, now
        )
    except NannyError as error:
        return AlertResult(alert=name, reason=error.message)
    return AlertResult(alert=name, started=True, investigation_id=placed.id)


def _target(labels: Mapping[str, str], targets: Targets) -> tuple[str, str]:
    """Return the agent and the target that the labels name. Raises NotFound, Conflict."""
    name = _target_name(labels, targets)
    short = name if name[:1].isdigit() else name.partition(".")[0]  # 100.64.0.1 is not guest 100
    found = targets.get(name) or targets.get(short) or []
    if len(found) > 1:
        found = [target for target in found if labels.get("cluster") in target.cluster] or found
    if len(found) > 1:
        raise Conflict(f"{len(found)} machines are called '{name}'; add the label cluster or nanny_target.")
    if not found or found[0].agent is None:
        raise NotFound(f"No agent reaches a host or guest '{name}'; name one in the label nanny_target.")
    return found[0].agent.id, found[0].target


def _target_name(labels: Mapping[str, str], targets: Targets) -> str:
    values = {label: plain(labels.get(label, ""))[:255].strip().lower() for label in LABELS}
    # An exporter of Proxmox VE reports a whole cluster, and ``instance`` is only where it was scraped.
    if any(target.guest is None for target in targets.get(values["node"], ())):
        del values["instance"]
    for label, value in values.items():
        if exported := EXPORTER_ID.fullmatch(value):
            return exported[1] or exported[2]
        if label == "id" and value.startswith("cluster/"):
            raise NotFound("It is about a whole cluster; name a machine in the label nanny_target.")
        if value and label != "id":
            address = PORT.fullmatch(value)
            return (address[1] or address[2]) if address else value
    raise NotFound(f"It has none of the labels {', '.join(LABELS)}.")
