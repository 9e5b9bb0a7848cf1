"""A real nginx on loopback that runs one of the shipped examples."""

import os
import re
import shutil
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from nanny_ops.control.admin.certificate import issue, make_authority
from nanny_ops.protocol.text.clock import now
from tests.support.ports import free_port
from tests.support.processes import TIME_LIMIT

PROXY = Path(__file__).parents[2] / "packaging/control/nginx.conf"
BALANCER = PROXY.with_name("nginx-balancer.conf")
#: Debian's nginx is in /usr/sbin, which is not on everybody's path.
PROGRAM = shutil.which("nginx", path=f"{os.environ.get('PATH', '')}:/usr/sbin")
#: The name for which the example expects the certificates of the control planes.
NAME = "ops.example.com"


@dataclass(frozen=True)
class Nginx:
    """A running nginx; its logs are in ``home``."""

    home: Path
    port: int
    pid: int

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}"

    @property
    def ca_file(self) -> Path:
        return self.home / "authority.pem"

    @property
    def trust(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.ca_file)


def certify(home: Path) -> dict[str, str]:
    """Write an authority and a certificate, once; return the settings of a control plane behind the balancer."""
    if not (home / "authority.pem").exists():
        authority = make_authority(now())
        made = issue(authority, ["127.0.0.1", NAME], now())
        (home / "authority.pem").write_bytes(authority.certificate)
        (home / "fullchain.pem").write_bytes(made.certificate)
        (home / "key.pem").write_bytes(made.key)
    files = {"NANNY_TLS_CERT": str(home / "fullchain.pem"), "NANNY_TLS_KEY": str(home / "key.pem")}
    return files | {"NANNY_TRUSTED_PROXIES": "127.0.0.1"}


@contextmanager
def running(
    example: Path, home: Path, behind: Sequence[int], port: int = 0, connections: int = 512, workers: int = 1
) -> Iterator[Nginx]:
    """Run an example in front of the control planes on these ports. Skips without nginx; with CI=true that fails."""
    if PROGRAM is None:
        why = "no nginx; ./run setup installs one"
        pytest.skip(why)
    port = port or free_port()
    command = [
        PROGRAM,
        "-e",
        str(home / "error.log"),
        "-c",
        str(_configure(example, home, port, behind, connections, workers)),
    ]
    process = subprocess.Popen(command)
    try:
        deadline = time.monotonic() + TIME_LIMIT
        while not _listens(port):
            assert process.poll() is None, (home / "error.log").read_text()
            assert time.monotonic() < deadline
            time.sleep(0.05)
        yield Nginx(home, port, process.pid)
    finally:
        process.terminate()
        process.wait(TIME_LIMIT)


def _listens(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=5):
        return True
    return False


def _configure(example: Path, home: Path, port: int, behind: Sequence[int], connections: int, workers: int) -> Path:
    """Write the example with addresses on loopback, and what Debian's own configuration has around it."""
    certify(home)
    text = example.read_text()
    for server, local in zip(sorted(set(re.findall(r"server [\d.]+:8443", text))), behind, strict=True):
        text = text.replace(server, f"server 127.0.0.1:{local}")
    text = text.replace("listen 443", f"listen 127.0.0.1:{port}{' reuseport' if workers > 1 else ''}")
    text = re.sub(r"listen \[::\].*", "", text).replace("/etc/ssl/nanny-ops", str(home))
    (home / "site.conf").write_text(text.replace("/var/log/nginx", str(home)))
    temporary = "".join(
        f"{kind}_temp_path {home}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    user = "user root;" if os.geteuid() == 0 else ""  # nobody else may enter the directories of root's tests
    limits = f"worker_rlimit_nofile {connections + 64}; events {{ worker_connections {connections}; }}"
    around = (
        f"daemon off; {user} worker_processes {workers}; pid {home}/pid; {limits} http {{ access_log off; {temporary}"
    )
    around += "proxy_ssl_conf_command Groups prime256v1;"  # a machine may prefer P-384, which is slow
    main = home / "nginx.conf"
    main.write_text(f"{around} include {home}/site.conf; }}")
    return main
