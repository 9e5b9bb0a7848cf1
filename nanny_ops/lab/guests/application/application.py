"""Put the application into a guest's files, and offer it releases."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

#: What the next ``update`` meets. The first six begin to install; the others change nothing. Of those, ``no_script``
#: and ``rate_limit`` end with the exit code 0, as the real ones do.
Release = Literal[
    "good",
    "breaks",
    "loses_data",
    "build_fails",
    "no_download",
    "hangs",
    "no_script",
    "rate_limit",
    "too_small",
    "disk_full",
    "wrong_system",
    "disabled",
    "question",
]
NOTES = "Buy milk."
_FOLDER = Path(__file__).parent
_SCRIPTS = "https://raw.githubusercontent.com/community-scripts/ProxmoxVE/main/ct"


@dataclass(frozen=True)
class Application:
    """The application of the guest whose files are below ``rootfs``; a guest has one, since it has one ``update``."""

    rootfs: Path
    name: str = "demo-notes"
    port: int = 3000

    @property
    def start_command(self) -> str:
        """Return the shell line that starts it in the guest; without systemd, the guest's init needs that line too."""
        return f"sh /{self._host}/service.sh start"

    def install(self, version: str = "1.0.0") -> None:
        """Write its code, data, unit, version file and ``update``. It is not started, and has no newer release."""
        server = (_FOLDER / "server.pl").read_text()
        self._write(f"opt/{self.name}/server.pl", server)
        self._write(f"opt/{self.name}/data/notes", NOTES)
        self._write(f"root/.{self.name}", f"{version}\n")
        command = f"/usr/bin/perl /opt/{self.name}/server.pl /opt/{self.name} {self.port}"
        unit = f"[Service]\nExecStart={command}\n\n[Install]\nWantedBy=multi-user.target\n"
        self._write(f"etc/systemd/system/{self.name}.service", unit)
        self._write(f"{self._host}/server.pl", server)
        for script in ("fetch.sh", "service.sh", "updater.sh"):
            text = (_FOLDER / script).read_text("utf-8")
            self._write(f"{self._host}/{script}", f"name={self.name} port={self.port}\n{text}")
        fetch = f'sh "${{NANNY_ROOT:-}}/{self._host}/fetch.sh" {_SCRIPTS}/{self.name}.sh'
        self._write("usr/bin/update", f'bash -c "$({fetch})"\n', mode=0o755)
        self.offer(version)

    def offer(self, version: str, release: Release = "good") -> None:
        """Make a version the newest. The offer is a file of the guest, so a rollback returns to the earlier one."""
        self._write(f"{self._host}/version", f"{version}\n")
        self._write(f"{self._host}/release", f"{release}\n")

    def version(self) -> str:
        """Return what its version file says."""
        return (self.rootfs / f"root/.{self.name}").read_text().strip()

    def has_data(self) -> bool:
        """Return whether its notes are in their place."""
        return (self.rootfs / f"opt/{self.name}/data/notes").exists()

    @property
    def _host(self) -> str:
        """Return the folder that stands for the code host."""
        return f"srv/{self.name}-releases"

    def _write(self, name: str, text: str, mode: int = 0o644) -> None:
        """Write a file, which gets the owner of the guest's files, as do its new folders."""
        path = self.rootfs / name
        folders = [folder for folder in reversed(path.parents) if not folder.exists()]
        for folder in folders:
            folder.mkdir(mode=0o755)
        path.write_text(text, "utf-8")
        path.chmod(mode)
        owner = self.rootfs.stat()
        for made in (*folders, path):
            os.chown(made, owner.st_uid, owner.st_gid)
