"""The names and versions of a target's software, which masking keeps: many guests are named after their application."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec import json

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import package_set_store, patch_status_store, proxmox_store
from nanny_ops.control.investigations.transcripts import RULES
from nanny_ops.control.llm.placeholder import IPV4
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.investigation import InvestigationStep

#: A unit, a program by its path, a process in /proc/PID/stat, a service of OpenRC, and the system.
_NAMED = tuple(
    re.compile(pattern, re.MULTILINE)
    for pattern in (
        r"(?<![\w@.-])([\w.-]{1,64})(?:@[\w.-]{0,64})?\.service\b",
        r"/s?bin/([\w.+-]{1,64})",
        r"^\d+ \(([\w.+-]{1,16})\) [A-Z] ",
        r"^ (\S{1,64}) +\[ +(?:started|stopped|crashed)",
        r'(?:^ID="?|"ostype":"|\bOS: )(\w+)',
    )
)
#: What the name of a program or unit often adds to that of its application.
_SUFFIX = re.compile(r"(?:-server|-daemon|d|[\d.]+(?:-fpm)?)$")


@dataclass(frozen=True)
class Software:
    """Names in lower case, and those versions that look like addresses."""

    names: frozenset[str]
    versions: frozenset[str]


def of_target(tx: Tx, order: StoredOrder, evidence: Mapping[str, Any], steps: Sequence[InvestigationStep]) -> Software:
    """Return the packages that the target has reported, and the units and programs that were seen on it.

    Only the steps of the rules count, so that a name has the same form in each request of an investigation.
    """
    results = [step.results for step in steps if step.provider == RULES and step.results]
    texts = [result.output for step in results for result in step.command_results if result.on == "target"]
    seen = json.encode({name: part for name, part in evidence.items() if name != "question"}).decode()
    texts.append(seen.replace("\\n", "\n"))
    programs = {name.lower() for pattern in _NAMED for text in texts for name in pattern.findall(text)}
    packages = _packages(tx, order)
    names = programs | {_SUFFIX.sub("", name) for name in programs}
    for package in packages:
        names |= {package.name.lower(), re.split(r"[-.]", package.name.lower())[0]}
    versions = {version for package in packages for version in IPV4.findall(package.version)}
    return Software(frozenset(names), frozenset(versions))


def _packages(tx: Tx, order: StoredOrder) -> Sequence[InstalledPackage]:
    scope = proxmox_store.cluster_of(tx, order.agent_id) or order.agent_id
    status = patch_status_store.find(tx, scope, patch_status_store.target_key(order.agent_id, order.target))
    installed = fleet_installed.of(status)
    package_set = package_set_store.get(tx, installed.set_id) if installed else None
    return package_set.packages if package_set else ()
