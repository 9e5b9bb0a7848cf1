"""Names of container images, and the patterns by which holds and exclusions name them."""

import re
from dataclasses import dataclass
from fnmatch import fnmatchcase

#: The registry of a name that has none.
DEFAULT_REGISTRY = "docker.io"
#: Marks an image among the names of packages, as in a hold on ``image:postgres``.
PREFIX = "image:"
DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_HOST = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?")
_PATH = re.compile(r"[a-z0-9]+((\.|__?|-+|/)[a-z0-9]+)*")
_TAG = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
_FULL_VERSION = re.compile(r"v?[0-9]+\.[0-9]+\.[0-9]+([._-].*)?")
_ID = re.compile(r"(sha256:)?[0-9a-f]{12,64}")
MAX_LENGTH = 249


@dataclass(frozen=True)
class ImageName:
    """The parts of a name; ``tag`` is empty if there is only a digest."""

    registry: str
    path: str
    tag: str
    digest: str = ""

    @property
    def repository(self) -> str:
        """Return the name without tag and digest, as short as Docker shows it."""
        if self.registry != DEFAULT_REGISTRY:
            return f"{self.registry}/{self.path}"
        return self.path.removeprefix("library/") if self.path.count("/") == 1 else self.path

    @property
    def has_full_version(self) -> bool:
        """Return whether the tag names one release, as ``1.2.3`` does; newer releases then get other tags."""
        return _FULL_VERSION.fullmatch(self.tag) is not None

    def __str__(self) -> str:
        """Return the one spelling under which the image is stored and compared, such as ``nginx:latest``."""
        return self.repository + (f":{self.tag}" if self.tag else "") + (f"@{self.digest}" if self.digest else "")


def parse(text: str) -> ImageName | None:
    """Return the parts of a name; None for an image ID and for anything else that is no name."""
    if len(text) > MAX_LENGTH or _ID.fullmatch(text):
        return None
    rest, at, digest = text.partition("@")
    first, slash, others = rest.partition("/")
    has_host = bool(slash) and ("." in first or ":" in first or first == "localhost")
    registry, rest = (first, others) if has_host else (DEFAULT_REGISTRY, rest)
    path, colon, tag = rest.partition(":")
    if not (_HOST.fullmatch(registry) and _PATH.fullmatch(path)):
        return None
    if (colon and not _TAG.fullmatch(tag)) or (at and not DIGEST.fullmatch(digest)):
        return None
    if registry in (DEFAULT_REGISTRY, f"index.{DEFAULT_REGISTRY}"):
        registry, path = DEFAULT_REGISTRY, path if "/" in path else f"library/{path}"
    return ImageName(registry, path, tag or ("" if digest else "latest"), digest)


def as_package(image: str) -> str:
    """Return the name that an image has among packages."""
    return PREFIX + image


def short(version: str) -> str:
    """Return a digest by its first 12 digits, as Docker shows it; any other version as it is."""
    return version.removeprefix("sha256:")[:12] if DIGEST.fullmatch(version) else version


def is_image(name: str) -> bool:
    """Return whether the name or pattern of a hold, an exclusion or a suspect is that of an image."""
    return name.startswith(PREFIX)


def names_one_image(name: str) -> bool:
    """Return whether a name is exactly that of an image, and so has nothing that a shell would interpret."""
    return is_image(name) and parse(name.removeprefix(PREFIX)) is not None


def matches(image: str, pattern: str) -> bool:
    """Return whether a pattern such as ``image:postgres``, ``image:postgres:16`` or ``image:*`` names an image."""
    name = parse(image)
    if name is None or not is_image(pattern):
        return False
    spellings = {name.repository, f"{name.registry}/{name.repository}", f"{name.registry}/{name.path}"}
    wanted = pattern.removeprefix(PREFIX)
    return any(fnmatchcase(text, wanted) or fnmatchcase(f"{text}:{name.tag}", wanted) for text in spellings)
