"""The agent's TLS trust: the system's CAs, a given CA, or one pinned certificate."""

import hashlib
import hmac
import ssl

from nanny_ops.machine import ca_file as authorities


def make_context(ca_file: str = "", pin_sha256: str = "") -> ssl.SSLContext:
    """Return a client context; with a pin alone the certificate needs no authority. Raises OSError for a bad file."""
    context = authorities.make_context(ca_file)
    # Python 3.13 refuses private CAs without keyUsage, and a node that is upgraded to Debian 13 must not be cut off.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if pin_sha256:
        context.sslobject_class = _pinned(pin_sha256.replace(":", "").lower())
        if not ca_file:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
    return context


def _pinned(pin: str) -> type[ssl.SSLObject]:
    class PinnedObject(ssl.SSLObject):
        """Fails the handshake unless the peer presents the pinned certificate."""

        def do_handshake(self) -> None:
            super().do_handshake()
            shown = hashlib.sha256(self.getpeercert(binary_form=True) or b"").hexdigest()
            if not hmac.compare_digest(shown, pin):
                raise ssl.SSLCertVerificationError(f"the certificate's SHA-256 is {shown}, which is not the pinned one")

    return PinnedObject
