"""The rehearsal of a patch or a release upgrade on a clone of its container: its result, and how a clone is known."""

import re
from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.protocol.pve.pve_access import CLONE_POOL
from nanny_ops.protocol.text.plural import counted, first_of

#: The pool of Proxmox VE that holds the clones, and their tag.
POOL = TAG = CLONE_POOL
#: Seconds for which a rehearsal waits for another one of its node, for which its copy may take, and for all other steps
#: but its two scripts.
TURN, COPY, STEPS = 4 * 3600, 4 * 3600, 3 * 3600
#: Entries of its lists, and names in a sentence.
MAX_NAMES, MAX_VERSIONS, NAMED = 256, 10_000, 10

Name = Annotated[str, MaxLen(512)]


@dataclass(frozen=True, kw_only=True)
class Rehearsal:
    """What a clone has shown before its original was changed."""

    #: passed; broken (the original was left as it was); or none (no clone was judged).
    result: Literal["passed", "broken", "none"] = "none"
    #: What broke on the clone.
    reason: Annotated[str, MaxLen(4096)] = ""
    #: The names of the services, ports, pages and probes that the clone lost.
    lost: Annotated[list[Name], MaxLen(MAX_NAMES)] = field(default_factory=list)
    #: The ID that the clone had; 0 if none was made.
    vmid: Annotated[int, Ge(0), Le(999_999_999)] = 0
    #: What the clone installed, as ``name=version``.
    versions: Annotated[list[Name], MaxLen(MAX_VERSIONS)] = field(default_factory=list)
    #: Services, ports, pages, probes and hooks about which it proves nothing, mostly because they need the network.
    unproven: Annotated[list[Name], MaxLen(MAX_NAMES)] = field(default_factory=list)
    #: Why the clone or its snapshot could not be removed; empty if nothing is left.
    left: Annotated[str, MaxLen(4096)] = ""

    def summary(self) -> str:
        """Return what a rehearsal that has passed is worth."""
        but = f", but {first_of(self.unproven, NAMED)} could not be tested there" if self.unproven else ""
        return f"The patch was rehearsed on a clone{but}."

    def facts(self) -> dict[str, str]:
        """Return what the CLI and the console show of it, by label; an empty text is left out there."""
        tried = f"on clone {self.vmid}, with {counted(len(self.versions), 'package')}"
        return {
            "rehearsal": "" if self.result == "none" else f"{self.result} {tried}",
            "proves nothing about": ", ".join(self.unproven),
            "clone left": self.left,
        }


def first_name(original: int) -> str:
    """Return the name that a clone has until it has its tag, and with that its original's host name."""
    return f"{TAG}-{original}"


def is_clone(*, name: str, tags: str, pool: str) -> bool:
    """Return whether a container is the clone of a rehearsal; a guest that was only put into the pool is none."""
    # Proxmox VE lists a new guest without its name for some seconds.
    return bool(re.fullmatch(rf"{TAG}-\d+", name)) or (pool == POOL and (not name or TAG in tags.split(";")))


def seconds(script_seconds: int) -> int:
    """Return the longest time that a rehearsal adds to its job."""
    return TURN + COPY + STEPS + 2 * script_seconds
