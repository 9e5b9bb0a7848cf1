"""Recognise released programs that need another answer than all other callers.

Up to 0.4.0 they named no version, so those releases cannot be told apart. The header grants no rights.
"""

from fastapi import Request


def is_old_collection(request: Request) -> bool:
    """Return whether the Ansible collection of a release up to 0.4.0 asks; later ones add ``/`` and a number."""
    return request.headers.get("user-agent") == "nanny.ops"


def may_be_old_client(request: Request) -> bool:
    """Return whether ``nanny_ops.client`` of a release up to 0.4.0 may be asking; it sent the default of httpx."""
    return request.headers.get("user-agent", "").startswith("python-httpx/")
