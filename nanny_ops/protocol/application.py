"""Applications: the Docker Compose projects of a guest, their images, and the updates of those."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Annotated, NamedTuple

from annotated_types import MaxLen

from nanny_ops.protocol import image_label, image_name

Word = Annotated[str, MaxLen(64)]
Name = Annotated[str, MaxLen(255)]
Sentence = Annotated[str, MaxLen(1024)]
#: ``sha256:`` and 64 hex digits, or empty.
Digest = Annotated[str, MaxLen(71)]

#: Maximum number of services of a guest, and of entries in the other lists.
MAX_SERVICES, MAX_ITEMS = 256, 32

#: Why the image of a service is left as it is, in words.
WHY_LEFT = {
    "current": "up to date",
    "pinned": "pinned to a digest",
    "built": "built locally, or Docker has not recorded its pull",
    "portainer": "managed by Portainer",
    "docker_run": "started by docker run",
    "swarm": "managed by Swarm",
    "compose_1": "started by Compose 1",
    "no_compose": "Docker Compose 2 is not installed",
    "files_missing": "its Compose files are missing",
    "files_differ": "its Compose files differ from what runs",
    "files_unread": "Compose cannot read its files",
    "stopped": "not running",
    "label": "its label nanny-ops.update says so",
    "watchtower_label": "its label com.centurylinklabs.watchtower.enable says so",
    "monitor_only": "its label com.centurylinklabs.watchtower.monitor-only says so",
    "outside_data": "it has data outside the snapshot",
    "unprotected": "the guest has no snapshot or backup",
    "exception": "held",
    "suspect": "held after a failure or rollback",
    "untested": "no canary runs this image",
    "newer_than_tested": "newer than the image that it may get",
    "too_new": "younger than the minimum age",
    "age_unknown": "its age is unknown, since registries are not asked",
    "not_approved": "not in the approved plan",
    "major_version": "a new major version of a database",
    "no_room": "not enough disk space",
    "not_pulled": "the pull failed",
    "not_kept": "a recreation would change more than the image",
    "not_reached": "the task ended before its turn",
    "failed": "the container could not be recreated",
    "damaged": "the containers could not be recreated, for a reason unrelated to the image",
}


@dataclass(frozen=True, kw_only=True)
class OutsideData:
    """A writable mount of a service that the guest's snapshot does not cover."""

    service: Name = ""
    #: The path in the guest, or the name of a volume.
    path: Sentence
    #: Such as nfs4, cifs or virtiofs; ``bind`` for a bind mount of the node; ``unknown`` if it could not be read.
    kind: Word = ""

    def describe(self) -> str:
        """Return the path with its kind."""
        return f"{self.path} ({self.kind})"


@dataclass(frozen=True, kw_only=True)
class Service:
    """A service of a project, or a container that belongs to none, and the image that it runs."""

    name: Name
    #: As :mod:`nanny_ops.protocol.image_name` spells it, such as ``nginx:latest``.
    image: Name
    #: The image of the container, which the local tag may no longer name.
    image_id: Digest = ""
    #: The digests under which that image was pulled from this repository.
    digests: Annotated[list[Digest], MaxLen(MAX_ITEMS)] = field(default_factory=list)
    running: bool = True
    #: ``pinned`` or ``built`` if no registry has a newer image under this name; else empty.
    why: Word = ""
    #: If the guest has asked the registry itself: the newest digest for its platform, which is among ``digests`` if
    #: the container runs it; or why it got none.
    newest: Digest = ""
    problem: Sentence = ""
    #: The platform of its image, such as ``linux/amd64``; empty if it is unknown.
    platform: Word = ""
    #: The version of its image and the link to the release notes, if the image's labels have them.
    version: Word = ""
    notes_url: Name = ""
    #: A key of :data:`WHY_LEFT` if a label of the container keeps patches from updating it; else empty.
    opt_out: Word = ""


@dataclass(frozen=True, kw_only=True)
class Project:
    """A Compose project or a Swarm stack; the containers of ``docker run`` make one without a name."""

    name: Name
    directory: Sentence = ""
    #: A key of :data:`WHY_LEFT` if nanny-ops cannot update it, with details; else empty.
    why: Word = ""
    reason: Sentence = ""
    services: Annotated[list[Service], MaxLen(MAX_SERVICES)] = field(default_factory=list)
    outside: Annotated[list[OutsideData], MaxLen(MAX_ITEMS)] = field(default_factory=list)
    #: Whether Portainer has started it; false if unknown.
    in_portainer: bool = False


@dataclass(frozen=True, kw_only=True)
class Applications:
    """What Docker runs in a guest."""

    projects: Annotated[list[Project], MaxLen(MAX_SERVICES)] = field(default_factory=list)
    #: Why the projects are unknown or incomplete; else empty.
    problem: Sentence = ""


@dataclass(frozen=True, kw_only=True)
class ImageUpdate:
    """What a patch did with the image of a service; it stays in the report after a rollback."""

    project: Name
    service: Name
    image: Name
    #: Empty if the service was recreated with the new image; else a key of :data:`WHY_LEFT`, with details.
    why: Word = ""
    reason: Sentence = ""
    #: The new image, by which it can be pulled; with ``current`` the one that it runs. Empty if it is unknown.
    digest: Digest = ""
    image_id: Digest = ""
    old_image_id: Digest = ""
    #: The digest by which the image that ran can be pulled again; empty if unknown.
    old_digest: Digest = ""
    #: The versions of the image that ran and of the new one, and the link to the release notes, if labels have them.
    old_version: Word = ""
    version: Word = ""
    notes_url: Name = ""

    @property
    def link(self) -> str:
        """Return the link to the release notes, unless an agent has sent something else in its place."""
        return image_label.link(self.notes_url)

    def change(self) -> str:
        """Return the old and the new version, such as ``1.2 to 1.3``; empty if the new one has no label."""
        old, new = image_label.version(self.old_version), image_label.version(self.version)
        if old and new:
            return f"a new build of {new}" if old == new else f"{old} to {new}"
        return new

    def headline(self) -> str:
        """Return the name of the image, with its versions if they are known."""
        return f"{self.image} ({change})" if (change := self.change()) else self.image

    def describe(self, *, rolled_back: bool | None, is_downgrade: bool = False) -> str:
        """Return what happened, in a few words."""
        if self.why:
            return WHY_LEFT["current"] if self.why == "current" else f"left: {WHY_LEFT.get(self.why, self.why)}"
        old, new = image_label.version(self.old_version), image_label.version(self.version)
        if old and old == new:
            old, new = "", f"the previous build of {new}" if is_downgrade else f"a new build of {new}"
        new = new or image_name.short(self.digest)
        if rolled_back:
            return f"rolled back from {new} to {old}" if old else f"rolled back from {new}"
        verb = "downgraded" if is_downgrade else "updated"
        return f"{verb} from {old} to {new}" if old else f"{verb} to {new}"


@dataclass(frozen=True, kw_only=True)
class ImageDigest:
    """One version of an image."""

    image: Name
    digest: Digest


class Choice(NamedTuple):
    """The reason to leave a service; or else the digest to pull, which is empty for the newest of its tag."""

    why: str = ""
    digest: str = ""


@dataclass(frozen=True, kw_only=True)
class ImagePlan:
    """What an order does about images, beyond listing them."""

    #: Images whose registry the guest asks itself, with its own logins, since the control plane cannot.
    ask: list[str] = field(default_factory=list)
    #: The only digest that each of these images may get; an empty one stands for the newest.
    digests: list[ImageDigest] = field(default_factory=list)
    #: Why other images are left, such as ``untested``; if empty, they get the newest digest of their tag.
    others: str = ""
    #: Digests that have broken a guest.
    suspects: list[ImageDigest] = field(default_factory=list)
    #: IDs of images that earlier orders have replaced, and that no snapshot waits for.
    remove: list[str] = field(default_factory=list)
    #: The agent fills these in from the order: whether it applies ``update_images``, the patterns of images among
    #: its exclusions, ``accept_outside_data`` and ``portainer_stacks``.
    update: bool = False
    held: list[str] = field(default_factory=list)
    accepted: list[str] = field(default_factory=list)
    portainer_stacks: bool = False

    def choose(self, project: Project, service: Service) -> Choice:
        """Return what happens to a service."""
        if why := service.opt_out or project.why or service.why:
            return Choice(why)
        if project.in_portainer and not self.portainer_stacks:
            return Choice("portainer")
        if not service.running:
            return Choice("stopped")
        if any(image_name.matches(service.image, pattern) for pattern in self.held):
            return Choice("exception")
        if project.outside and project.name not in self.accepted:
            return Choice("outside_data")
        digest = next((item.digest for item in self.digests if item.image == service.image), None)
        if digest is None:
            return Choice(self.others)
        if digest in service.digests:
            return Choice("current", digest)
        return Choice("suspect" if self.is_suspect(service.image, [digest]) else "", digest)

    def is_suspect(self, image: str, digests: Collection[str]) -> bool:
        """Return whether an image with one of these digests has broken a guest."""
        return any(item.image == image and item.digest in digests for item in self.suspects)
