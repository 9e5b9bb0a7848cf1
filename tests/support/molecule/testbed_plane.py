"""The control plane of a testbed: served on this host with TLS, with an administrator and a token of theirs."""

import contextlib
import os
import secrets
import ssl
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import httpx
import trustme

from nanny_ops.lab.child_process import Child, nursery
from nanny_ops.lab.isolation import isolated
from tests.support.processes import TIME_LIMIT

EMAIL = "admin@example.com"
#: What the token of a testbed may do: everything that the collection asks for.
SCOPES = ("read", "patch", "enrol", "admin")
#: Seconds for each step; two are enough on idle cores.
TIMEOUT = 120.0
#: The name by which machines know this host.
HOST_NAME = "host"


@dataclass(frozen=True)
class TestbedPlane:
    """A control plane that serves: its address, the authority's certificate, files with the token and the password."""

    url: str
    ca_file: Path
    token_file: Path
    password_file: Path
    child: Child


@contextlib.contextmanager
def serve_plane(home: Path, address: str, *, checks: bool = False) -> Iterator[TestbedPlane]:
    """Serve on an address of this host until the block ends; everything it writes is in ``home``.

    It hands out the packages in ``home/packages``. Without ``checks`` it places no orders by itself.
    Raises MachineError, httpx.HTTPError.
    """
    home.mkdir(mode=0o700)
    ca_file = _certify(home, address)
    program = str(Path(sys.executable).parent / "nanny-ops")
    environ = isolated(os.environ, home) | {"NANNY_DATA_DIR": str(home / "data"), "NANNY_RATE_LIMITS": "off"}
    environ |= {"NANNY_PACKAGE_DIR": str(home / "packages"), "NANNY_SURVEY_HOURS": "24" if checks else "0"}
    with nursery(home) as children:
        password_file = _secret(home / "password", secrets.token_urlsafe(12))
        add = [program, "user", "add", "--email", EMAIL, "--role", "admin", "--password-stdin"]
        made = children.start("user-add", add, environ, password_file)
        made.await_end(TIMEOUT)
        children.forget(made)
        serve = [program, "serve", "--host", address, "--port", "0", "--tls-cert", str(home / "tls.pem")]
        # A supervisor that is killed cannot end it.
        mortal = ["setpriv", "--pdeathsig=TERM", *serve, "--tls-key", str(home / "tls.key")]
        child = children.start("control-plane", mortal, environ)
        port = int(child.await_line("nanny-ops listens on", TIMEOUT).split()[-1])
        child.await_line("ready", TIMEOUT)
        url = f"https://{address}:{port}"
        token_file = _secret(home / "token", _token(url, ca_file, password_file.read_text().strip()))
        yield TestbedPlane(url, ca_file, token_file, password_file, child)


def _certify(home: Path, address: str) -> Path:
    """Write a certificate for an address and for the name that machines know; return the authority's file."""
    authority = trustme.CA()
    own = authority.issue_cert(address, HOST_NAME)
    (home / "tls.pem").write_bytes(own.cert_chain_pems[0].bytes() + authority.cert_pem.bytes())
    _secret(home / "tls.key", own.private_key_pem.bytes().decode().strip())
    authority.cert_pem.write_to_path(home / "ca.pem")
    return home / "ca.pem"


def _token(url: str, ca_file: Path, password: str) -> str:
    """Return the secret of a token that the administrator makes."""
    verify = ssl.create_default_context(cafile=str(ca_file))
    with httpx.Client(base_url=url, verify=verify, timeout=TIME_LIMIT) as http:
        answer = http.post("/api/auth/login", json={"email": EMAIL, "password": password}).raise_for_status().json()
        headers = {"Authorization": f"Bearer {answer['access_token']}"}
        body = {"name": "testbed", "scopes": list(SCOPES)}
        created = http.post("/api/tokens", json=body, headers=headers).raise_for_status().json()
    secret: str = created["token"]
    return secret


def _secret(path: Path, text: str) -> Path:
    path.touch(mode=0o600)
    path.write_text(f"{text}\n")
    return path
