"""The certificate authorities of the system, loaded once."""

import ssl
from functools import cache


@cache
def system_trust() -> ssl.SSLContext:
    """Return a TLS context that trusts the CAs of the system."""
    return ssl.create_default_context()
