"""What a registry is asked. The text of a question is the key under which its answer is stored."""

from dataclasses import dataclass, replace
from enum import IntEnum

from nanny_ops.protocol import image_name
from nanny_ops.protocol.image_name import ImageName

#: No name of an image has a space.
_NEWER = "newer "


class Kind(IntEnum):
    """The kinds of questions, the most important first."""

    #: The digest of a tag: ``nginx:latest``.
    TAG = 0
    #: What a digest names: ``nginx@sha256:...``.
    CONTENT = 1
    #: The tags of newer versions: ``newer nginx:1.27.0``.
    NEWER = 2


@dataclass(frozen=True)
class Question:
    """One question."""

    kind: Kind
    name: ImageName


def on_content(image: str, digest: str) -> str:
    """Return the question on a digest in the repository of a tag."""
    return f"{image.rpartition(':')[0]}@{digest}"


def on_newer(name: ImageName) -> str:
    """Return the question on the versions after that of a tag."""
    return f"{_NEWER}{replace(name, digest='')}"


def parse(text: str) -> Question | None:
    """Return the question of a text; None if it is none."""
    # With its digest, a name may be longer than those that guests report.
    image, _, digest = text.removeprefix(_NEWER).partition("@")
    if (name := image_name.parse(image)) is None:
        return None
    if digest:
        return Question(Kind.CONTENT, replace(name, tag="", digest=digest))
    return Question(Kind.NEWER if text.startswith(_NEWER) else Kind.TAG, name)
