"""Images and applications have names among packages, so that one kind of hold, exclusion and suspect serves all."""

import re
from collections.abc import Iterable

from nanny_ops.protocol import image_name, updater
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.updater import is_application

#: The architecture that apt appends after a colon, and rpm after a dot; ``patch_scripts/architectures.sh`` has a copy.
ARCHITECTURE = re.compile(r":[^:]*$|\.(noarch|i[3-6]86|x86_64(_v[0-9])?|aarch64|armv7hl|ppc64le|s390x)$")


def is_for_package_manager(name: str) -> bool:
    """Return whether a name or pattern is that of a real package."""
    return not (is_image(name) or is_application(name))


def namesakes(patterns: Iterable[str]) -> list[str]:
    """Return the patterns of the applications and images that lists show under the names of holds or exclusions.

    Lists omit the prefix, and an image's registry and owner. A pattern with a wildcard has no namesakes, or ``lib*``
    would hold the application librespeed.
    """
    found = []
    for pattern in patterns:
        if "*" in pattern or "?" in pattern:
            continue
        if is_for_package_manager(pattern):
            found.append(updater.as_package(pattern))
        found.append(image_name.as_package("*/" + pattern.removeprefix(image_name.PREFIX)))
    return found


def stands_for(pattern: str, name: str) -> bool:
    """Return whether the pattern of a hold covers an application or an image, such as ``app:notes``."""
    patterns = [pattern, *namesakes([pattern])]
    if is_image(name):
        return any(image_name.matches(name.removeprefix(image_name.PREFIX), one) for one in patterns)
    return is_application(name) and any(updater.matches(name.removeprefix(updater.PREFIX), one) for one in patterns)
