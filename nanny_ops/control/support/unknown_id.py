"""The answer to a request for an object of Proxmox VE whose id is not known."""

from nanny_ops.errors import NotFound


def not_found(noun: str, key: str) -> NotFound:
    """Return the error; for what may be the number or name of a guest, it says that only an id is taken."""
    message = f"There is no {noun} '{key[:64]}'."
    if noun == "guest" and not key.startswith("guest-"):
        message = (
            f"There is no guest with the id '{key[:64]}'. An id begins with 'guest-', and is neither the number nor "
            "the name; GET /api/proxmox/guests lists the ids."
        )
    return NotFound(message)
