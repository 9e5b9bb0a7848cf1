"""The exclusion of a guest: an admin has said that nanny-ops is to leave it alone."""

from dataclasses import dataclass
from typing import Annotated

from annotated_types import MaxLen

from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.local_times import moment

#: The tag in Proxmox VE that excludes a guest; its case does not matter.
TAG = "no-patch"


@dataclass(frozen=True, kw_only=True)
class ExclusionRequest:
    """Leave a guest alone; ``expires_at`` is in ISO 8601, in UTC unless it has an offset, and empty for no end."""

    reason: Annotated[str, MaxLen(500)] = ""
    expires_at: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class Exclusion:
    """Why and until when a guest is excluded. One that only the tag has made has no ``created_at``."""

    reason: str = ""
    expires_at: str | None = None
    created_by: str = ""
    created_at: str | None = None
    #: Whether the guest has the tag, which counts until it is removed in Proxmox VE.
    has_tag: bool = False

    def describe(self) -> str:
        """Return what follows the guest's name, such as ``is excluded until 2027-01-07 00:00 UTC: a migration``."""
        reasons = [self.reason.rstrip(".")] if self.reason else []
        text = "is excluded"
        if self.has_tag:
            reasons.append(f"it has the tag {TAG}")
        elif self.expires_at:
            text += f" until {moment(parse_stamp(self.expires_at))}"
        return f"{text}: {'; '.join(reasons)}" if reasons else text

    def how_to_end(self, vmid: int) -> Advice:
        """Return a sentence on how the guest gets its updates again."""
        include = Advice.of("run ", Action.INCLUDE_GUEST(str(vmid))) if self.created_at else ""
        untag = f"remove the tag {TAG} in Proxmox VE" if self.has_tag else ""
        return Advice.of("To include the guest again, ", include, " and " if include and untag else "", untag, ".")


@dataclass(frozen=True, kw_only=True)
class GuestExclusion:
    """A guest after a change of its exclusion, which is null if it has none now."""

    guest_id: str
    vmid: int
    name: str
    exclusion: Exclusion | None
    #: The schedules that install its updates whenever it is not left alone.
    schedules: list[str]
    #: The ids of its patches that have begun; they are not interrupted.
    running: list[str]
    #: After an exclusion: sentences on the apt pins that are being removed, and on those that stay.
    pins: str = ""
