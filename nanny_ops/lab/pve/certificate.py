"""The cluster's own CA and one certificate per node, with the extensions that pve-cluster gives them.

The CA has no keyUsage, as all those that were made before pve-cluster 9.1.2 (April 2026): Python 3.13 refuses it unless
configured otherwise. Keys are elliptic-curve keys, since an RSA key of 4096 bits takes a second.
"""

import ipaddress
import ssl
import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

_PARTS = {"CN": NameOID.COMMON_NAME, "OU": NameOID.ORGANIZATIONAL_UNIT_NAME, "O": NameOID.ORGANIZATION_NAME}
#: What a node's certificate and key are called, and those that somebody uploaded or that ACME made.
OWN, CUSTOM = "pve-ssl", "pveproxy-ssl"


@dataclass(frozen=True)
class _Pair:
    """A certificate and its key."""

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @property
    def pem(self) -> bytes:
        return self.certificate.public_bytes(Encoding.PEM)

    @property
    def key_pem(self) -> bytes:
        return self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


@dataclass
class Authority:
    """A throw-away CA; its files are stored where Proxmox VE keeps them below ``directory``."""

    directory: Path
    _root: _Pair = field(default_factory=lambda: _make_ca("PVE Cluster Manager CA"), repr=False)

    @property
    def file(self) -> Path:
        """Return the file with the CA's certificate."""
        return self.directory / "pve-root-ca.pem"

    @property
    def root_pem(self) -> bytes:
        """Return the CA's certificate."""
        return self._root.pem

    def write(self) -> None:
        """Write the CA's certificate."""
        self.directory.mkdir(parents=True, exist_ok=True)
        self.file.write_bytes(self.root_pem)

    def renew(self) -> None:
        """Regenerate the CA, as 'pvecm updatecerts' does after its files were removed; nodes need new certificates."""
        self._root = _make_ca("PVE Cluster Manager CA")
        self.write()

    def issue(self, node: str, *names: str) -> tuple[ssl.SSLContext, bytes]:
        """Return what a node's server needs, and its certificate in PEM, also written to its directory.

        ``names`` are further names and addresses of the node.
        """
        known = ("127.0.0.1", "::1", "localhost", *names, node)
        return self._keep(node, OWN, _sign(self._root, known, OU="PVE Cluster Node", O="Proxmox Virtual Environment"))

    def upload(self, node: str, *names: str) -> tuple[ssl.SSLContext, bytes]:
        """Like :meth:`issue`, with a certificate from another CA for only ``names``, as by ACME, and its issuer."""
        issuer = _make_ca("Some public CA")
        return self._keep(node, CUSTOM, _sign(issuer, names), issuer.pem)

    def shown(self, node: str) -> str:
        """Return the base name of the certificate files that a node serves: the uploaded ones if they exist."""
        return CUSTOM if (self.directory / "nodes" / node / f"{CUSTOM}.pem").exists() else OWN

    def load(self, context: ssl.SSLContext, node: str) -> None:
        """Reload a node's certificate into its server, for new connections."""
        file = self.directory / "nodes" / node / self.shown(node)
        context.load_cert_chain(file.with_suffix(".pem"), file.with_suffix(".key"))

    def described(self, node: str) -> list[dict[str, Any]]:
        """Return the answer of /nodes/NODE/certificates/info."""
        files = [self.file, *(self.directory / "nodes" / node / f"{name}.pem" for name in (OWN, CUSTOM))]
        return [describe(file.name, file.read_bytes()) for file in files if file.exists()]

    def _keep(self, node: str, name: str, pair: _Pair, chain: bytes = b"") -> tuple[ssl.SSLContext, bytes]:
        place = self.directory / "nodes" / node
        place.mkdir(parents=True, exist_ok=True)
        (place / f"{name}.pem").write_bytes(pair.pem + chain)
        (place / f"{name}.key").touch(mode=0o600)
        (place / f"{name}.key").write_bytes(pair.key_pem)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.load(context, node)
        return context, pair.pem


def _make_ca(organization: str) -> _Pair:
    key = ec.generate_private_key(ec.SECP256R1())
    name = _named(CN="Proxmox Virtual Environment", OU=str(uuid.uuid4()), O=organization)
    built = _builder(name, name, key.public_key(), key.public_key(), days=3650)
    built = built.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    return _Pair(built.sign(key, hashes.SHA256()), key)


def _sign(issuer: _Pair, names: tuple[str, ...], **subject: str) -> _Pair:
    key = ec.generate_private_key(ec.SECP256R1())
    name = _named(**subject, CN=names[-1])
    built = _builder(name, issuer.certificate.subject, key.public_key(), issuer.key.public_key(), days=730)
    built = built.add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=False)
    built = built.add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
    built = built.add_extension(x509.SubjectAlternativeName([_general(name) for name in names]), critical=False)
    return _Pair(built.sign(issuer.key, hashes.SHA256()), key)


def _builder(
    subject: x509.Name, issuer: x509.Name, own: ec.EllipticCurvePublicKey, by: ec.EllipticCurvePublicKey, *, days: int
) -> x509.CertificateBuilder:
    """Begin a certificate that is valid since yesterday, with the identifiers that OpenSSL 3 adds by itself."""
    since = datetime.now(UTC) - timedelta(days=1)
    return (
        x509.CertificateBuilder(subject_name=subject, issuer_name=issuer, public_key=own)
        .serial_number(x509.random_serial_number())
        .not_valid_before(since)
        .not_valid_after(since + timedelta(days=days))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(own), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(by), critical=False)
    )


def _named(**parts: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(_PARTS[part], value) for part, value in parts.items()])


def _general(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def fingerprint(pem: bytes) -> str:
    """Return the SHA-256 of a certificate, upper-case hex with colons."""
    return x509.load_pem_x509_certificate(pem).fingerprint(hashes.SHA256()).hex(":").upper()


def describe(filename: str, pem: bytes) -> dict[str, Any]:
    """Return one entry of /nodes/NODE/certificates/info."""
    certificate = x509.load_pem_x509_certificate(pem)
    kind, bits = _key(certificate)
    return {
        "filename": filename,
        "fingerprint": fingerprint(pem),
        "subject": _name(certificate.subject),
        "issuer": _name(certificate.issuer),
        "notbefore": int(certificate.not_valid_before_utc.timestamp()),
        "notafter": int(certificate.not_valid_after_utc.timestamp()),
        "public-key-type": kind,
        "public-key-bits": bits,
        "san": _names(certificate),
        "pem": certificate.public_bytes(Encoding.PEM).decode(),
    }


def _name(name: x509.Name) -> str:
    return "".join(f"/{part.rfc4514_attribute_name}={part.value!s}" for part in name)


def _key(certificate: x509.Certificate) -> tuple[str, int]:
    key = certificate.public_key()
    if isinstance(key, rsa.RSAPublicKey):
        return "rsaEncryption", key.key_size
    return "id-ecPublicKey", key.key_size if isinstance(key, ec.EllipticCurvePublicKey) else 0


def _names(certificate: x509.Certificate) -> list[str]:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return [str(name.value) for name in names]
