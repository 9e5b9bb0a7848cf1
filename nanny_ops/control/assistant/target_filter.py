"""Arguments that tools share, and the hosts and guests that they select."""

from collections.abc import Callable, Collection
from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field, field_validator

from nanny_ops.control.assistant.fleet_view import FleetView, Target, missing
from nanny_ops.errors import NotFound
from nanny_ops.protocol.logic import nested_pool

Name = Annotated[str, Field(min_length=1, max_length=255, pattern=r"^[^\x00-\x1f]*$")]
Names = Annotated[list[Name], Field(max_length=100)]
Days = Annotated[int, Field(ge=1, le=90, description="Days to look back")]
Amount = Annotated[float, Field(ge=0, le=10**9)]
MAX_ROWS, MAX_TARGETS = 1000, 10_000
#: Patterns among them; each is compared with every name, while a reader of the database is held.
MAX_PATTERNS = 100
KINDS = {"all": ("host", "lxc", "qemu"), "guest": ("lxc", "qemu")}
_LABELS: dict[str, Callable[[Target], Collection[str]]] = {
    "node": lambda target: (target.node.lower(),),
    "cluster": lambda target: (target.cluster.lower(),),
    "tag": lambda target: target.tags,
    "pool": lambda target: nested_pool.with_parents(str(target.body.get("pool") or "").lower()),
}


class Arguments(BaseModel):
    """The arguments of a tool."""

    model_config = ConfigDict(extra="forbid", allow_inf_nan=False, frozen=True, defer_build=True)
    limit: int = Field(default=20, ge=1, le=MAX_ROWS, description="Rows to return")


class Filter(Arguments):
    """Selects the hosts and guests that match every given field; a list matches if one of its values does."""

    targets: list[Name] = Field(default=[], max_length=MAX_TARGETS, description="Names, VMIDs or patterns like web*")
    exclude: list[Name] = Field(default=[], max_length=MAX_TARGETS)
    kind: Literal["all", "host", "guest", "lxc", "qemu"] = "all"
    status: Literal["any", "running", "stopped", "unknown", "template"] = "any"
    nodes: Names = []
    clusters: Names = []
    tags: Names = []
    pools: Names = []
    os: Names = []

    @field_validator("targets", "exclude")
    @classmethod
    def _few_patterns(cls, names: list[str]) -> list[str]:
        if sum(not set(name).isdisjoint("*?[") for name in set(names)) > MAX_PATTERNS:
            raise ValueError(f"give at most {MAX_PATTERNS} patterns")
        return names

    def matching(self, view: FleetView) -> list[Target]:
        """Return the selected hosts and guests. Raises NotFound and ValidationFailed for names."""
        return self._narrow(view, self._named(view), self.kind)

    def machines(self, view: FleetView) -> list[Target]:
        """Return the same, and raise NotFound if there are none."""
        return _require(self.matching(view), view, "host or guest")

    def guests(self, view: FleetView) -> list[Target]:
        """Return the selected guests; if only hosts are named, the guests on them. Raises NotFound."""
        named = self._named(view)
        if not any(target.vmid for target in named):
            places = {(host.scope, host.node) for host in named}
            named = [target for target in view.targets if (target.scope, target.node) in places]
        kind = self.kind if self.kind in KINDS["guest"] else "guest"
        return _require(self._narrow(view, named, kind), view, "guest")

    def hosts(self, view: FleetView, *, only_nodes: bool = True) -> list[Target]:
        """Return the selected hosts; a guest stands for its node. Raises NotFound."""
        places = {(target.scope, target.node) for target in self._narrow(view, self._named(view), "all")}
        excluded = {target for name in self.exclude for target in view.find(name)}
        found = [host for host in view.targets if host.kind == "host" and (host.scope, host.node) in places]
        found = [host for host in found if host not in excluded and (host.is_node or not only_nodes)]
        return _require(found, view, "Proxmox VE node")

    def _named(self, view: FleetView) -> list[Target]:
        named = [target for name in dict.fromkeys(self.targets) for target in view.find(name)]
        return list(dict.fromkeys(named)) or view.targets

    def _narrow(self, view: FleetView, found: list[Target], kind: str) -> list[Target]:
        for noun, labels in _LABELS.items():
            if wanted := {name.lower() for name in getattr(self, f"{noun}s")}:
                if unknown := wanted - (known := labels_of(view, noun)):
                    raise missing(noun, min(unknown), known)
                found = [target for target in found if not wanted.isdisjoint(labels(target))]
        if self.os:
            found = [item for item in found if any(name.lower() in system_of(view, item).lower() for name in self.os)]
        excluded, kinds = {item for name in set(self.exclude) for item in view.find(name)}, KINDS.get(kind, (kind,))
        return [item for item in found if item.kind in kinds and item not in excluded and self._has_status(item)]

    def _has_status(self, target: Target) -> bool:
        if self.status == "any":
            return target.status != "template" or target.ref in self.targets
        if self.status == "stopped":
            return not target.is_up and target.status not in {"unknown", "template"}
        return target.is_up if self.status == "running" else target.status == self.status


class Check(Filter):
    """Selects the targets to test for a condition."""

    invert: bool = Field(default=False, description="List the targets for which the condition does not hold")


def labels_of(view: FleetView, noun: str) -> set[str]:
    """Return the lower-case names of all nodes, clusters, tags or pools."""
    return {label for target in view.targets for label in _LABELS[noun](target)} - {""}


def system_of(view: FleetView, target: Target) -> str:
    """Return the operating system as a dry run, the guest agent or the configuration names it."""
    if target in view.update_status and (system := view.update_status[target].kept.body.get("system")):
        return f"{system['id']} {system['version']}".strip()
    inside, configured = target.body.get("guest_agent") or {}, str(target.body.get("ostype") or "")
    if inside.get("os_id"):
        return f"{inside['os_id']} {inside.get('os_version', '')}".strip()
    return f"windows ({configured})" if configured.startswith("w") else configured.replace("l26", "linux")


def _require(found: list[Target], view: FleetView, noun: str) -> list[Target]:
    if not found:
        raise NotFound(f"No {noun} matches." if view.targets else "No agent has reported yet; enroll one first.")
    return found
