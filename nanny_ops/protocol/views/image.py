"""The container images of guests, and whether they have updates."""

from dataclasses import dataclass, field
from typing import Literal

from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import WHY_LEFT

#: ``unchecked``: no registry was asked; ``unknown``: the registry or Docker gave no answer; ``pinned``: a digest, or a
#: tag that names one release; ``built``: from no registry.
ImageState = Literal["pending", "unknown", "unchecked", "up_to_date", "pinned", "built", "stopped"]


@dataclass(frozen=True, kw_only=True)
class ImageCounts:
    """The distinct images that run in a guest, and how many of them are in the states of these names."""

    total: int = 0
    pending: int = 0
    unknown: int = 0
    unchecked: int = 0

    def describe(self) -> str:
        """Return a sentence on the images that are not known to be current; empty if there are none."""
        named = ((self.pending, "with an update"), (self.unknown, "unknown"), (self.unchecked, "not checked"))
        parts = [f"{number} {words}" for number, words in named if number]
        return f"Images: {', '.join(parts)}." if parts else ""


@dataclass(frozen=True, kw_only=True)
class ImageStatus:
    """The image of a service; for a guest whose Docker cannot be read, only ``state`` and ``reason`` are set."""

    #: Empty for a container of ``docker run``.
    project: str = ""
    service: str = ""
    image: str = ""
    state: ImageState
    #: Why a patch leaves it, such as ``portainer`` or ``files_differ``; empty if it does not.
    why: str = ""
    #: Details on that, and why the state is unknown.
    reason: str = ""
    #: The digest that runs, and the newest of its tag with the time when that was first seen; empty if unknown.
    digest: str = ""
    newest: str = ""
    first_seen_at: str | None = None
    #: The project's data that no snapshot covers.
    outside_data: list[str] = field(default_factory=list)
    #: The version that runs, that of a pending image, and the link to the release notes, if labels have them.
    version: str = ""
    newest_version: str = ""
    notes_url: str = ""
    #: For a tag that is a version: the newest tag of the same form and major version, and that of a higher major
    #: version; or why the tags could not be read. A patch installs neither.
    newer_tag: str = ""
    newer_major_tag: str = ""
    newer_tags_problem: str = ""

    @property
    def may_have_update(self) -> bool:
        """Return whether it has an update, or only a pull would tell."""
        return bool(self.image) and self.state in ("pending", "unknown", "unchecked")

    def versions(self) -> str:
        """Return the version that runs and that of a pending image, such as ``1.2 -> 1.3``."""
        if not self.newest_version:
            return self.version
        if self.newest_version == self.version:
            return f"{self.version} -> a new build"
        return f"{self.version or image_name.short(self.digest)} -> {self.newest_version}"

    def newer_tags(self) -> str:
        """Return the tags of newer versions, or that they are unknown."""
        if self.newer_tags_problem:
            return "unknown"
        major = f"{self.newer_major_tag} (new major version)" if self.newer_major_tag else ""
        return ", ".join(filter(None, (self.newer_tag, major)))

    def remark(self) -> str:
        """Return sentences on why it is left or unknown, and on data outside the snapshot."""
        words = [f"Left: {WHY_LEFT.get(self.why, self.why)}."] if self.why else []
        words.append(self.reason)
        if self.newer_tags_problem and self.newer_tags_problem not in self.reason:
            words.append(f"Newer tags are unknown: {self.newer_tags_problem}")
        if self.outside_data:
            words.append(f"Outside the snapshot: {', '.join(self.outside_data)}.")
        return " ".join(filter(None, words))


@dataclass(frozen=True, kw_only=True)
class ImageRow(ImageStatus):
    """The image of a service, with its guest."""

    guest_id: str
    name: str
    vmid: int
    node: str
    #: When a check has last listed the guest's containers.
    looked_at: str
