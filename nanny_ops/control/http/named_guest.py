"""The field ``guest`` of a request, and a ``vmid`` without its agent.

Both are replaced by ids before the body is parsed. So the records keep their required ``agent_id``, and no code behind
a route can take an unresolved name for the host.
"""

from collections.abc import Iterator
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_lookup
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.orders import target as order_target
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.operation import parse_vmid

Json = dict[str, Any]
HOLDS = "/api/package-exceptions"
#: The routes whose POST takes ``guest``, each with the field that it replaces.
REPLACED = {
    "/api/orders": "vmid",
    "/api/patches": "vmid",
    "/api/reboots": "vmid",
    "/api/downgrades": "vmid",
    "/api/downgrades/plan": "vmid",
    "/api/release-upgrades": "vmid",
    "/api/investigations": "vmid",
    "/api/prunes": "guest_id",
    HOLDS: "guest_id",
    "/api/cve-acceptances": "target_id",
}
MAX_LENGTH = 255


def needs_lookup(path: str, body: object) -> bool:
    """Return whether a body names a guest without its ids; the turn of an investigation names none."""
    if path not in REPLACED or not isinstance(body, dict) or body.get("investigation_id"):
        return False
    if REPLACED[path] != "vmid":
        return "guest" in body
    if "agent_id" in body:
        return bool(body.get("guest"))
    return "guest" in body or bool(body.get("vmid"))


def with_ids(tx: Tx, person: Person, path: str, body: Json) -> Json:
    """Return a body that needs a lookup with the ids of its guest. Raises NotFound, Conflict, ValidationFailed."""
    person.allow("read")  # the errors name guests
    if "guest" not in body:
        guest = guest_lookup.by_vmid(tx, person.teams, parse_vmid(_word(body, "vmid")) or 0)
        return body | {"agent_id": _agent_id(tx, guest)}
    field = REPLACED[path]
    for other in ("agent_id", "lxc_id", field):
        if body.get(other):
            raise ValidationFailed(f"guest: leave {other} out, or name the guest in the field {field}.", field="guest")
    guest = guest_lookup.find(tx, person.teams, _word(body, "guest"))
    rest = {name: value for name, value in body.items() if name != "guest"}
    if field == "vmid":
        return rest | {"agent_id": _agent_id(tx, guest), "vmid": guest.vmid}
    if path == HOLDS:
        rest.setdefault("scope", "guest")
    return rest | {field: guest.id}


def document(openapi: Json) -> None:
    """Add ``guest`` to the requests of an OpenAPI document."""
    for path in REPLACED.keys() & openapi["paths"].keys():
        operation = openapi["paths"][path]["post"]
        operation["responses"].setdefault("404", {"description": "No such guest"})
        operation["responses"].setdefault("409", {"description": "Several guests match, or the guest is gone"})
        body = operation["requestBody"]["content"]["application/json"]["schema"]
        for record in _records(body, openapi["components"]["schemas"]):
            if REPLACED[path] not in record["properties"]:
                continue
            record["properties"]["guest"] = {
                "anyOf": [{"type": "string", "minLength": 1, "maxLength": MAX_LENGTH}, {"type": "integer"}],
                "title": "Guest",
                "description": f"The name, VMID or id of a guest; it needs neither agent_id nor {REPLACED[path]}.",
            }
            if required := [name for name in record.pop("required", ()) if name not in ("agent_id", "vmid")]:
                record["required"] = required


def _records(schema: Json, schemas: dict[str, Json]) -> Iterator[Json]:
    for choice in schema.get("oneOf") or schema.get("anyOf") or [schema]:
        if "$ref" in choice:
            yield schemas[choice["$ref"].rpartition("/")[2]]


def _word(body: Json, field: str) -> str:
    word = str(body[field]) if type(body[field]) in (str, int) else ""
    if not (0 < len(word) <= MAX_LENGTH and word.isprintable()):
        raise ValidationFailed(f"{field}: must name one guest, as a text or a number.", field=field)
    return word


def _agent_id(tx: Tx, guest: Guest) -> str:
    """Return the agent on a guest's node, or else the one that has reported it, as the list of guests does."""
    agent = order_target.agent_on(tx, guest.team_id, guest.scope, guest.node)
    return agent.id if agent else guest.reported_by
