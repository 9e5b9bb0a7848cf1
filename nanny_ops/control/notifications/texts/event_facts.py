"""What every event has: the name of its object, a page of the console, and details."""

from collections.abc import Mapping

from nanny_ops.control.db.database import Tx
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.text import units
from nanny_ops.protocol.text.clock import STAMP, parse_reported
from nanny_ops.protocol.text.local_times import moment

#: Details that are in the title or the first lines, or that mean nothing to a reader; so do all IDs.
_OMITTED = frozenset(
    {
        "reason",
        "error",
        "outcome",
        "status",
        "state",
        "target",
        "mode",
        "used",
        "total",
        "unprotected",
        "lost",
        "plan_hash",
        "by",
    }
    | {"cause", "rule", "task", "node", "planned", "verdict", "verdict_counts", "about_name", "release", "downgrade"}
)
#: The pages of objects, by the first part of their names.
_PAGES = {
    "lxc": "guests",
    "qemu": "guests",
    "rollout": "rollouts",
    "maintenance": "maintenances",
    "schedule": "schedules",
    "playbook-run": "playbook-runs",
}


def in_command(tx: Tx, record: Record) -> str:
    """Return the word for the target of a task's event; another cluster may have its VMID too."""
    order = order_store.find(tx, record["detail"].get("operation_id", ""))
    return status_update.guest_in_command(tx, order) or str(record["object"]).partition("/")[2]


def subject(tx: Tx, record: Record) -> str:
    """Return the name of an event's object, with its node."""
    order_id = record["detail"].get("operation_id")
    guest = report_store.guest_of(tx, order_id) if order_id else ""
    noun, _, key = record["object"].partition("/")
    if noun == "maintenance" and record["node"]:  # its name lists all its nodes
        return str(record["node"])
    name: str = record["name"] or guest or (key[: len(noun) + 9] if key.startswith(noun) else record["object"])
    name = f"{about} ({name})" if (about := record["detail"].get("about_name")) else name
    return f"{name} on {record['node']}" if record["node"] not in {"", name} else name


def path(record: Record) -> str:
    """Return the page of an event's object."""
    noun = record["object"].partition("/")[0]
    if order_id := record["detail"].get("operation_id"):
        return f"/console/{'investigations' if record['kind'] == 'investigation.ended' else 'orders'}/{order_id}"
    if noun in _PAGES and record["id"] and not record["kind"].endswith(".deleted"):
        return f"/console/{_PAGES[noun]}/{record['id']}"
    return {"node": "/console/nodes", "cluster": "/console/nodes", "storage": "/console/storage"}.get(
        noun, "/console/events"
    )


def details(record: Record) -> list[tuple[str, str]]:
    """Return the label and the text of each detail that the rest of a message does not show."""
    facts = {"cluster": record["cluster_name"], **record["detail"], "time": record["at"]}
    if facts.pop("recovered", False):
        facts["time"] = facts.pop("finished_at")
    return [
        (words(name.removesuffix("_mb").removesuffix("_at")).capitalize(), _value(name, value))
        for name, value in facts.items()
        if value and name not in _OMITTED and not name.endswith("_id")
    ]


def title_suffix(record: Record) -> str:
    """Return the end of a title for an event that was expected, or that a restore of the control plane delayed."""
    planned = ", as planned" if record["detail"].get("planned") else ""
    return planned + (", before the control plane was restored" if record["detail"].get("recovered") else "")


def words(keyword: str) -> str:
    """Return a keyword as words."""
    return keyword.replace(".", " ").replace("_", " ")


def _value(name: str, value: object) -> str:
    if isinstance(value, Mapping) and value.keys() == {"from", "to"}:
        return f"{_value(name, value['from'])} to {_value(name, value['to'])}"
    if isinstance(value, Mapping):
        return ", ".join(f"{number} {words(key)}" for key, number in value.items())
    if isinstance(value, list):
        return ", ".join(map(str, value))
    if isinstance(value, int) and name.endswith("_mb"):
        return units.size(value * 2**20)
    if isinstance(value, str) and STAMP.fullmatch(value) and (at := parse_reported(value)):
        return moment(at)
    return "yes" if value is True else str(value)
