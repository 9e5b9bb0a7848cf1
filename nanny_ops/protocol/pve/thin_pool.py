"""When LVM refuses a new volume in a thin pool: the rule of the job, its forecast and a finding.

A snapshot is a new volume, and so is the result of a rollback. The rule is that of ``thin_pool_below_threshold`` in
LVM's ``lib/metadata/thin_manip.c``.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from annotated_types import MaxLen

MIB = 1024**2
#: LVM wants this much metadata free, or a quarter of it if that is less.
METADATA_KEPT_FREE = 4 * MIB
#: The most metadata that a thin pool can have, 15.81 GiB.
MAX_METADATA = 16_192 * MIB


@dataclass(frozen=True, kw_only=True)
class ThinPool:
    """The pool of an LVM-thin storage on one node; sizes in bytes."""

    storage: Annotated[str, MaxLen(255)]
    #: As LVM's commands take it, such as ``pve/data``.
    name: Annotated[str, MaxLen(255)]
    size: int = 0
    used: int = 0
    metadata_size: int = 0
    metadata_used: int = 0

    @property
    def volume_group(self) -> str:
        """Return the name of its volume group."""
        return self.name.partition("/")[0]

    @property
    def metadata_limit(self) -> int:
        """Return the used metadata from which LVM refuses new volumes: 75 % of 16 MiB, but 99.6 % of 1 GiB."""
        return self.metadata_size - self._kept_free

    @property
    def has_metadata_for_rollback(self) -> bool:
        """Return whether the metadata stays below LVM's limit while a guest is stopped and its volumes are removed."""
        rounding = self.metadata_size // 10_000  # LVM reports hundredths of a percent
        return self.metadata_used + self._kept_free // 4 + rounding < self.metadata_limit

    @property
    def has_metadata_for_patch(self) -> bool:
        """Return whether a rollback would still be safe after a snapshot and an update; the margin is an estimate."""
        return self.metadata_used + self._kept_free // 2 + self.metadata_size // 100 < self.metadata_limit

    def metadata_stops_patch(self, *, is_written: bool, has_snapshot: bool) -> bool:
        """Return whether a guest with a disk here is not patched; the arguments are those of ``room_for_patch``."""
        if has_snapshot:
            return not self.has_metadata_for_patch
        # Beyond LVM's limit little is left, and a pool without free metadata turns read-only.
        return is_written and self.metadata_used >= self.metadata_limit

    @property
    def metadata_level(self) -> str:
        """Return a sentence on how full the metadata is."""
        used = self.metadata_used / self.metadata_size
        limit = self.metadata_limit / self.metadata_size
        return (
            f"The metadata of thin pool {self.name} (storage {self.storage}) is {used * 100:.1f} % full, "
            f"and from {limit * 100:.1f} % LVM refuses new volumes."
        )

    @property
    def metadata_remedy(self) -> str:
        """Return a sentence on how the pool gets more metadata."""
        more = min(max(self.metadata_size, 128 * MIB), MAX_METADATA - self.metadata_size) // MIB
        if more <= 0:
            return "The metadata cannot grow any more; remove snapshots or volumes from the pool."
        return f"Enlarge it with 'lvextend --poolmetadatasize +{more}M {self.name}', or remove old snapshots."

    @property
    def data_remedy(self) -> str:
        """Return a sentence on how the pool gets more room for data."""
        return f"Enlarge it with 'lvextend -L +10G {self.name}', remove old snapshots, or run fstrim in its guests."

    @property
    def _kept_free(self) -> int:
        return min(METADATA_KEPT_FREE, self.metadata_size // 4)


def pool_name(storage: Mapping[str, Any]) -> str:
    """Return the thin pool of a row of ``/storage``, such as ``pve/data``; empty for other types of storage."""
    if storage.get("type") != "lvmthin":
        return ""
    return f"{storage.get('vgname')}/{storage.get('thinpool')}"
