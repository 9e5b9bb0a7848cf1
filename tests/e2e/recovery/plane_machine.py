"""A directory that stands for the machine of a control plane, with the files that the installer leaves there."""

import os
import ssl
from dataclasses import dataclass
from pathlib import Path

import httpx

from nanny_ops.cli.operator.server.certificate import CertificateDirectory
from nanny_ops.cli.operator.support import credential, trusted_ca
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import ANSWER, PASSWORD, Server, email, make_server
from tests.support import forked_program
from tests.support.ports import free_port
from tests.support.processes import TIME_LIMIT


@dataclass
class PlaneMachine:
    """``name`` is the host of its URL; it listens on the loopback address."""

    root: Path
    name: str = "127.0.0.1"

    def __post_init__(self) -> None:
        self.etc, self.data, self.backups = self.root / "etc/nanny-ops", self.root / "data", self.root / "backups"
        self.tls, self.settings_file, port = self.etc / "tls", self.etc / "control.toml", free_port()
        self.environ = {"NANNY_CONFIG": str(self.settings_file), "HOME": str(self.root / "root"), "PATH": os.defpath}
        self.url = f"https://{self.name}:{port}"
        CertificateDirectory(self.tls, "root").renew([self.name, "127.0.0.1"], now())
        self.settings_file.write_text(
            f'port = {port}\npublic_url = "{self.url}"\ndata_dir = "{self.data}"\nbackup_dir = "{self.backups}"\n'
            f'tls_cert = "{self.tls}/cert.pem"\ntls_key = "{self.tls}/key.pem"\n'
        )
        self.server: Server = make_server(self.data, NANNY_CONFIG=str(self.settings_file))

    def start(self) -> None:
        self.server.port = self.server.settings.port
        self.server.authorities = ssl.create_default_context(cafile=self.tls / "ca.pem")
        self.server.start()

    def sign_in(self, role: str = "admin") -> httpx.Client:
        """Sign root in with the file that releases up to 0.5.0 write, and return a client with that session."""
        assert self.server.authorities
        client = httpx.Client(base_url=self.server.url, verify=self.server.authorities, timeout=ANSWER)
        tokens = client.post("/api/auth/login", json={"email": email(role), "password": PASSWORD}).json()
        trusted_ca.remember(self.environ, self.url, (self.tls / "ca.pem").read_text())
        credential.store(
            self.environ, credential.Credential(self.url, tokens["access_token"], "", tokens["refresh_token"])
        )
        client.headers["Authorization"] = f"Bearer {tokens['access_token']}"
        return client

    def run(self, *words: str, fails: bool = False, **environ: str) -> str:
        """Return all that a command of root's prints."""
        log = self.root / "command.log"
        log.unlink(missing_ok=True)
        code = forked_program.start(["nanny-ops", *words], self.environ | environ, log).wait(TIME_LIMIT)
        assert bool(code) == fails, log.read_text()
        return log.read_text()

    def back_up(self) -> Path:
        assert "lacks" not in self.run("db", "backup")
        return max(self.backups.iterdir())
