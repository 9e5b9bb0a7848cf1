"""Images and applications have names among packages, so that one kind of hold, exclusion and suspect serves all."""

from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.updater import is_application


def is_for_package_manager(name: str) -> bool:
    """Return whether a name or pattern is that of a real package."""
    return not (is_image(name) or is_application(name))
