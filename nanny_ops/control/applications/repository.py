"""What the stored answers of a registry say about the images in the repository of one service."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from nanny_ops.control.applications import newer_tags, question
from nanny_ops.control.applications.store import Answer, Tag
from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import Service

#: The platform whose image is read for a service of an agent that names none.
USUAL_PLATFORM = "linux/amd64"


@dataclass(frozen=True)
class Repository:
    """The answers for a service. A tag's digest changes with the image of any platform; only the own one counts."""

    service: Service
    tags: Mapping[str, Tag]

    @property
    def tagged(self) -> Answer | None:
        """Return the answer on the service's tag; None while the registry was not asked."""
        return self.tags.get(self.service.image, Tag()).answer

    @property
    def newer(self) -> Answer:
        """Return the answer on the tags of newer versions."""
        return self.tags.get(self._on_newer(), Tag()).answer or Answer()

    def questions(self) -> Iterator[str]:
        """Yield what is to be asked beside the tag; an answer may lead to a further question."""
        if newer := self._on_newer():
            yield newer
        newest = self.tagged.digest if self.tagged else ""
        if not newest or newest in self.service.digests or self.service.why or not self.service.running:
            return
        digests = [*self.service.digests, newest, self.manifest_of(newest)]
        yield from (question.on_content(self.service.image, one) for one in digests if image_name.DIGEST.fullmatch(one))

    def earlier(self) -> Iterator[str]:
        """Yield the questions on the digests that the tag had; their stored answers are read, but none is asked."""
        if self.tagged and self.tagged.digest not in self.service.digests:
            yield from (question.on_content(self.service.image, digest) for digest in self._seen())

    def aliases(self, digest: str) -> set[str]:
        """Return a digest, and those of the tag that are known to have the same image for the service's platform."""
        if not (self.service.platform and (manifest := self.manifest_of(digest))):
            return {digest}
        return {digest, manifest, *(other for other in self._seen() if self.manifest_of(other) == manifest)}

    def content(self, digest: str) -> Answer:
        """Return what a digest names, as far as it is known."""
        return self.tags.get(question.on_content(self.service.image, digest), Tag()).answer or Answer()

    def manifest_of(self, digest: str) -> str:
        """Return the manifest that a digest has for the service's platform; empty if that is not known."""
        content = self.content(digest)
        if not content.is_index:
            return content.digest
        fitting = self._fitting(content)
        return fitting[0] if len(fitting) == 1 else ""

    def lacks_platform(self, digest: str) -> bool:
        """Return whether an index has no image for the service's platform, as while they are pushed one by one."""
        content = self.content(digest)
        return bool(self.service.platform and content.manifests) and not self._fitting(content)

    def image_of(self, digest: str) -> Answer:
        """Return the image that a digest has for the service's platform."""
        return self.content(self.manifest_of(digest))

    def runs(self, digest: str) -> bool:
        """Return whether a digest is known to name the image that the service runs."""
        service, manifest = self.service, self.manifest_of(digest)
        if digest in service.digests or not manifest:
            return digest in service.digests
        if manifest in service.digests or (service.image_id and self.content(manifest).config == service.image_id):
            return True
        return bool(service.platform) and manifest in map(self.manifest_of, service.digests)

    def is_for_guest(self) -> bool:
        """Return whether the guest has to ask; one that has pulled by its platform's digest never has an index's."""
        answer = self.tagged
        if answer is None or not answer.is_index:
            return answer is not None and answer.is_for_guests
        if self.runs(answer.digest) or (self.service.platform and self.manifest_of(answer.digest)):
            return False
        return all(own.digest and not own.is_index for own in map(self.content, self.service.digests))

    def _seen(self) -> list[str]:
        return list(self.tags.get(self.service.image, Tag()).seen)

    def _fitting(self, index: Answer) -> list[str]:
        """Return the manifests for the service's platform; an image and its index need not both name the variant."""
        own = self.service.platform or USUAL_PLATFORM
        if own in index.manifests:
            return [index.manifests[own]]
        return [one for key, one in index.manifests.items() if key.startswith(f"{own}/") or own.startswith(f"{key}/")]

    def _on_newer(self) -> str:
        name = image_name.parse(self.service.image)
        if name is None or not self.service.running or self.service.why == "built":
            return ""
        return question.on_newer(name) if newer_tags.is_version(name.tag) else ""
