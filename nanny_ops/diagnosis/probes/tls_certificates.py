"""Certificates that the target serves or has on disk."""

import re
import shlex
import ssl
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources.counters import extract, now
from nanny_ops.diagnosis.sources.process_table import identify, processes
from nanny_ops.diagnosis.sources.socket_table import Socket, endpoint, listening, named_ports, owners
from nanny_ops.diagnosis.survey import Output, Survey, optional

MAX_PORTS = 8
MAX_FILES = 12
_TLS_PORTS = {443, 465, 636, 993, 995, 4443, 6443, 8006, 8007, 8443, 9443}
_PLAIN_PORTS = {22, 25, 53, 80, 111, 3306, 5432}
#: With these words in the question, other ports are tried as well and files are read.
_WORDS = ("cert", "tls", "ssl", "https", "browser", "expire", "secur", "handshake", "x509")
#: A command line that suggests TLS. A handshake can disturb programs that expect another protocol.
_TLS_PROGRAM = re.compile(r"(?i)nginx|apache2|httpd|haproxy|caddy|traefik|envoy|stunnel|cert|tls|ssl|\.(?:pem|crt)\b")
_HOST_NAME = re.compile(r"(?:^|[\s(\"']|//)((?:[a-z0-9][a-z0-9-]{0,62}\.){1,6}[a-z]{2,24})(?![\w-]|\.\w)")
_FILE_NAME = re.compile(r"\.(?:pem|crt|cer|key|csr|conf|cfg|log|js|py|php|sh|html|service|timer|yml|yaml|json|txt)$")
_FIELDS = "-noout -dates -subject"
_FILES = (
    "find /etc /opt /srv /usr/local/etc -xdev -maxdepth 5 -type f | grep -E '[.](crt|pem|cer)$'"
    " | grep -v -E 'key|ca-cert|ca-trust|cacert|bundle|snakeoil|dhparam|/chain' | head -n 100"
)


@dataclass(kw_only=True)
class Certificate:
    """A certificate on a port or in a file; ``renewed_file`` holds a valid one for the same subject."""

    subject: str
    location: str
    not_before: str
    not_after: str
    remaining: Seconds
    premature: bool
    served: bool = False
    port: int | None = None
    process: str = ""
    unit: str = ""
    file: str = ""
    renewed_file: str | None = ""


@dataclass(kw_only=True)
class CertificateName:
    """Whether any port with TLS has a certificate for a host name in the question; ``names`` are those served."""

    name: str
    names: str
    port: int
    matches: bool | None


def certificate_names(survey: Survey) -> Iterator[CertificateName]:
    """Request each name from the target's own ports, as a browser would."""
    sockets = {socket.port: socket for socket in listening(survey) if socket.port in _TLS_PORTS | named_ports(survey)}
    wanted = [name for name in _HOST_NAME.findall(survey.question) if not _FILE_NAME.search(name)][:2]
    outputs = {
        (name, port): survey.run(
            f"openssl s_client -connect {_address(socket)} -servername {name} | openssl x509 -noout -text"
        )
        for name in wanted
        for port, socket in list(sockets.items())[:MAX_PORTS]
    }
    for name in wanted:
        served = {port: _names(output) for (queried, port), output in outputs.items() if queried == name}
        for port in [port for port in served if served[port]][:1]:
            matches = any({name, f"*.{name.partition('.')[2]}"} & set(names) for names in served.values())
            is_known = matches or all(outputs[name, other].ran for other in served)
            yield CertificateName(
                name=name, names=", ".join(served[port]), port=port, matches=matches if is_known else None
            )


def _names(output: Output) -> list[str]:
    names = output.findall(r"DNS:([^\s,]+)") or output.findall(r"^ *Subject:.*CN ?= ?([^,\n]+)")
    return [name.lower() for name in names]


def certificates(survey: Survey) -> Iterator[Certificate]:
    """Measure the served certificates; files alone count only if none is served."""
    requested = survey.mentions(_WORDS) > 0
    candidates = {socket.port: socket for socket in listening(survey) if socket.port not in _PLAIN_PORTS}
    sockets = {port: s for port, s in candidates.items() if requested or port in _TLS_PORTS or _suggests_tls(survey, s)}
    ports = sorted(sockets, key=lambda port: (port not in named_ports(survey), port not in _TLS_PORTS, port))
    outputs = {port: _handshake(survey, sockets[port]) for port in ports[:MAX_PORTS]}
    served = []
    for port, output in outputs.items():
        if port not in _TLS_PORTS:
            survey.excuse(output)  # a server of another protocol may never answer
        if certificate := _parse(survey, output, f"port {port}"):
            certificate.served, certificate.port = True, port
            certificate.process, certificate.unit = identify(survey, owners(survey).get(sockets[port].inode))
            served.append(certificate)
        elif port in _TLS_PORTS or output.missing:
            survey.skip(f"port {port}: {output.failure}")
    serves_none = not served and not any(outputs[port].timed_out for port in outputs.keys() & _TLS_PORTS)
    wants_files = any(c.remaining < 0 for c in served) or (requested and serves_none)
    files, is_lost = _files(survey) if wants_files else ([], False)
    for certificate in served or files:
        same = [file for file in files if file.subject == certificate.subject]
        certificate.file = next((file.location for file in same if file.not_after == certificate.not_after), "")
        certificate.renewed_file = next((file.location for file in same if file.remaining > 0), "")
        if is_lost and certificate.remaining < 0 and not certificate.renewed_file:
            certificate.renewed_file = None
            survey.skip(f"that of {certificate.location} has expired, and whether it was renewed is unknown")
        yield certificate


def _suggests_tls(survey: Survey, socket: Socket) -> bool:
    process = (optional(processes, survey) or {}).get(owners(survey).get(socket.inode, 0))
    return bool(process and _TLS_PROGRAM.search(process.command))


def _address(socket: Socket) -> str:
    address = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(socket.address, socket.address)  # noqa: S104 - nothing is bound
    return shlex.quote(endpoint(address, socket.port))


def _handshake(survey: Survey, socket: Socket) -> Output:
    return survey.run(f"openssl s_client -connect {_address(socket)} | openssl x509 {_FIELDS}")


def _files(survey: Survey) -> tuple[list[Certificate], bool]:
    """Return the certificates in files, and whether a reading for them was lost."""
    # Renewals are numbered, so the highest number comes first.
    paths = sorted(
        survey.run(_FILES).findall(r"^/[\w@+./-]+$"), key=lambda p: (-int(extract(r"(\d+)\.\w+$", p) or 0), p)
    )
    outputs = {path: survey.run(f"openssl x509 -in {path} {_FIELDS}") for path in paths[:MAX_FILES]}
    for output in outputs.values():
        if not output.ran:
            survey.skip(output.failure)
    found = [certificate for path, output in outputs.items() if (certificate := _parse(survey, output, path))]
    return found, any(map(survey.is_lost, (survey.run(_FILES), *outputs.values())))


def _parse(survey: Survey, output: Output, location: str) -> Certificate | None:
    fields = dict(output.findall(r"^(notBefore|notAfter|subject)=(.*)$"))
    if len(fields) < 3:
        return None
    return Certificate(
        subject=extract(r"CN ?= ?([^,]+)", fields["subject"]) or fields["subject"],
        location=location,
        not_before=fields["notBefore"],
        not_after=fields["notAfter"],
        remaining=ssl.cert_time_to_seconds(fields["notAfter"]) - now(survey),
        premature=ssl.cert_time_to_seconds(fields["notBefore"]) > now(survey),
    )


PROBES = (
    Probe("certificate", "certificates", Certificate, certificates, normal="{location} until {not_after}"),
    Probe("certificate_name", "certificates", CertificateName, certificate_names),
)
